// Package feed tells waiters and subscribers when a ticket changes, in this process or in another.
// It also reads the event stream of a caller.
//
// The feed merges notifications, because a NOTIFY takes a lock that is global to Postgres. It resyncs every 5 s.
package feed
