// Package execute sends the calls of approved tickets.
//
// A job (job.go) or a waiting request (direct.go) calls [Execution.run], which makes at most one attempt. Read that
// function first. The send intent is committed before the first byte is sent. After the attempt,
// [approvals.Attempts.Next] says whether the ticket ends or gets another execution.
//
// If the upstream or the caller has limits, the call also needs room in their lanes, which all processes share. A call
// without room is queued in the database. The worker that frees a slot starts the next call, and the sweep starts any
// that are left (queue.go).
//
// # The send intent
//
// Execution.decide returns a decision: the transition, the claim, and whether it has the send intent. It changes
// nothing, because its transaction may run several times. Execution.adopt takes the decision over after the commit, and
// only then is the call sent. The recheck uses Config.AtSend, so a freeze that began after the approval holds.
//
// A call may first have to run a credential program, fetch a token, reconnect or list tools. Then commit runs twice:
// first for the claim, and then for the intent, which Sender.Send triggers through BeforeSend.
//
// If the database goes away during the commit of the intent, the process waits for it. sendLate then prepares the call
// again, and RecheckIntent runs Execution.decide without its writes (late_intent.go). That recheck also runs before any
// try whose checks are over a second old.
//
// # Allowed calls
//
// An allowed call takes two commits. [Executor.SubmitDirect] commits the ticket with its claim and its send intent, and
// sends nothing (submit.go, db/tickets/sequel.go). The proxy's relay then calls [Executor.Direct] in a
// goroutine of its own. That continues the same execution: it connects, sends the call and commits the outcome. Any
// call that must wait takes the separate steps.
//
// If the response to the first commit is lost, runWithoutClient finds out whether the send intent was stored, and sends
// the call if so.
//
// # Access records
//
// A read under "record: access" has no ticket. access.go applies the limits, commits the record and calls Sender.Send.
// Only these reads reuse connections to an upstream, and each ticket gets a new one. Such a read is repeated once if
// its reused connection was closed (internal/egress/execute.go).
package execute
