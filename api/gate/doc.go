// Package gate takes a call from a client to its outcome. It checks and plans the call, opens a ticket or joins an
// earlier one, holds the request while the ticket waits, and records that the client has the result. The REST API, the
// proxy and MCP are adapters over it.
//
// submit.go and hold.go have that flow, in order. state.go says who sends the call, and when its outcome counts as
// handed over. Repeats add join.go, lease.go and handover.go.
//
// # Joining
//
// [Gate.Submit] opens a ticket. In that transaction, the pure repeat.Decide says whether the request joins an earlier
// ticket instead (db/tickets/join.go). If a run covers the call, closeForRun cancels a joined ticket that
// still waits, and the request is submitted again.
//
// Requests that may need approval take an advisory lock on their digest. Allowed ones do not wait for each other.
//
// If the response to the submit's commit is lost, the request looks for its ticket in submitOrFind. If it finds none,
// unconfirmed.go chooses its error.
//
// # Who sends the call
//
// A row in held_requests makes the execute job leave the call to the request, for up to 5 s. The request's sender only
// says who tries. The claim decides who sends, so a wrong value cannot send a call twice.
//
// Only its request sends a write that has neither a key nor a card (keyless.go).
//
// # Who gets the outcome
//
// A ticket has one waiter, and a join replaces it. Each second, the gate checks that ticket_joins still names each of its
// requests as the waiter. Only the waiter gets the outcome as its own, so joined requests never report one call as two
// successes. The waiter records the handover before the response starts. For a call that was not delayed,
// [Request.Close] records it afterwards.
package gate
