// Package jobs runs the background work of tickets: notifications, timers, the upstream call,
// callbacks and re-encryption. It is the only package that imports River.
//
// Job arguments are ids. A worker reads the ticket, picks a transition from package approvals and
// commits it with db.Store.Advance. A duplicate or late job therefore does nothing. The ticket's row,
// not River's attempt count, prevents a second execution, and a periodic sweep replaces lost jobs.
//
// Package internal/execute sends the upstream calls. execute.go connects it to River.
//
// Start reading at runner.go. workers.go lists the jobs, and loops.go the background loops.
//
// This package is not meant for reuse. Its released names stay.
package jobs
