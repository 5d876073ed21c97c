// Package slack renders Slack messages, calls Slack's Web API, and parses inbound Slack requests. It never reads the
// database. It holds the released names of three internal packages, one for each of these jobs: internal/slack/render,
// internal/slack/webapi and internal/slack/inbound. The names that other screens share come from internal/call/describe
// and internal/actions/checks.
//
// Handle an inbound request in this order: [Verifier.Verify] on the raw bytes, [ReplayKey] for the replay table, then
// [ParseInteraction], [ParseCommand] or [ParseEvent], and only then check the user. Socket Mode payloads use
// [ParseInteractionJSON] and [ParseCommandJSON]. An [Interaction] identifies its request only by an opaque handle. Read
// the request from the database, never from the message.
//
// To send, pass a [View] of a ticket to a renderer such as [Card], and the result to a [Client]. The renderers are
// pure, and they escape all text from callers and approvers.
//
// This package is not meant for reuse. Its released names stay.
package slack
