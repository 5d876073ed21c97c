// Package directory caches Slack's data about users, user groups and channels, called facts. Facts are stored in the
// database, so processes share them and start with a warm cache. One process at a time refreshes them in the
// background, at a low rate.
//
// [Source.Policy] returns the current configuration with the last known facts, which is enough for display. Decisions
// use [Source.Fresh] or [Source.FreshFor]. These return facts at most [MaxAge] old, or [ErrStale], in which case
// nothing may be decided.
//
// PagerDuty schedules are cached like user groups. [Source.FreshOnCall] refreshes them for a decision.
//
// The age of a fact is measured on the database's clock, from before the Slack call. A fact therefore never appears
// newer than it is.
package directory
