// Package jobs runs the background work of tickets: notifications, timers, the upstream call,
// callbacks and re-encryption. It is the only package that imports River.
//
// Job arguments are ids. A worker reads the ticket, picks a transition from package approvals and
// commits it with db.Store.Advance. A duplicate or late job therefore does nothing. The ticket's row,
// not River's attempt count, prevents a second execution, and a periodic sweep replaces lost jobs.
//
// Package execute sends the upstream calls. execute.go connects it to River.
//
// Start reading at runner.go. workers.go lists the jobs, and loops.go the background loops.
//
// # Loops
//
// Store.PendingWork tells the loops whether they have work, so an idle worker skips them. The main ones are:
//
//   - timers inserts jobs for due timers.
//   - sweep takes over the work of silent workers, and replaces lost jobs.
//   - reassess rechecks open and approved tickets after approvers or upstreams change. It also queues the cards that a
//     stage never had. A process with an outdated configuration skips it.
//   - restore redraws open cards after a restore, and ends the tickets that were approved before it (Ticket.Doubt).
//   - incidents compares the list of incidents with those that were announced, with the pure incident.Track. An
//     upstream's incident comes from its incident.Record, which db/faults stores.
//
// Every process, with or without workers, also reloads the configuration and refreshes the directory. It reads the kill
// switch and restore stops each second.
package jobs
