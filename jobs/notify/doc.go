// Package notify sends messages about tickets to Slack. A [Planner] decides who gets which message, and a [Sender]
// delivers it, avoiding duplicates as far as Slack allows.
//
// The two communicate through the database. The planner queues posts in an outbox and records the ticket version that
// each card must show. Posts have deterministic names, so planning is idempotent. The sender claims a post, asks the
// planner to render it from the current state, and calls Slack outside any transaction. A crash or a Slack outage
// therefore loses nothing, and messages that became obsolete in the meantime are dropped.
//
// A message either belongs to a card and is updated, or says only what stays true.
package notify
