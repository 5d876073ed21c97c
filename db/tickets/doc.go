// Package tickets opens, changes and reads tickets. rows.go has the only SQL that inserts or updates one.
//
// [Store.Submit] (submit.go) opens a ticket. It commits the idempotency key, the ticket, the call,
// the first events and the first jobs in one transaction.
//
// [Store.Advance] (advance.go) changes a ticket. It locks the row, calls a pure function of the
// domain, and commits the new state, the audit events and the jobs together. Other stores join that
// transaction with a [Hook], which they pass to [Commit] or [AddHooks].
//
// Concurrent submits share a transaction, and so do concurrent changes. A shared transaction skips locked tickets, so
// that one ticket cannot stall the others. A change that must wait, or whose transaction fails, runs again alone.
//
// A [PlanChooser] can change a new ticket's plan in the submit transaction, as [ChooseByBudget] does. A ticket under a
// grant opens with a copy of that grant, so its send intent reads no other ticket.
//
// The store applies Ticket.AfterRestore to every change, so a ticket from a backup never claims that its call was not
// sent.
//
// A read of a cached ticket first compares its version and its last event's hash with the database. Only CachedTicket
// does not, so it only prepares work.
package tickets
