// Package jobs runs the background work of tickets: notifications, timers, the upstream call,
// callbacks and re-encryption. It is the only package that imports River.
//
// Job arguments are ids. A worker reads the ticket, picks a transition from package approvals and
// commits it with db.Store.Advance. A duplicate or late job therefore does nothing. The ticket's row,
// not River's attempt count, prevents a second execution, and a periodic sweep replaces lost jobs.
//
// An upstream call is made at most once per claim, by a job or by [Runner.Direct]. The send intent is
// committed before the first byte is sent. Any response ends the call. Even a 429 or 503 is not
// retried, because only the caller or an approver can decide that.
//
// If the upstream or the caller has limits, the call also needs room in their lanes, which all
// processes share. A call without room is queued in the database. The worker that frees a slot
// starts the next call, and the sweep starts any that are left.
//
// Start reading at runner.go. workers.go lists the jobs, and loops.go the background loops.
//
// This package is not meant for reuse. Its released names stay, and it gets no new ones.
package jobs
