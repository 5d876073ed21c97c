// Package render lays out tickets as Block Kit for Slack. The renderers are pure functions of a [View]. Package describe
// has the words that all screens share, and package checks says what may be approved.
//
// For approvers there are [Card], [Review] (the paged full view), [Modal], and the thread notes [Reminder],
// [Escalation], [Asked], [Answered], [Stalled], [AskedAgain] and [GlassBroken]. For requesters there are
// [AnswerRequest] and [OutcomeNotice]. [Home] and [Listing] list one person's requests. One renderer produces every
// copy of a card, so copies cannot disagree. [Lint], [LintModal] and [LintHome] check Block Kit's limits.
//
// Text from callers and approvers appears only in rich text or plain text objects, never in mrkdwn, and invisible
// characters are escaped. The fingerprint identifies a request. It is computed elsewhere, with a key that this package
// never has. A request that does not fit its card must be approved from the full view ([NeedsReview]). If even that
// cannot show it, it cannot be approved in Slack ([Review.Obstacle]).
package render
