// Package model is a model checker for one ticket. It explores every interleaving, breadth first and within the bounds
// of a [Config], of:
//   - two worker processes that may die or stall at any point, and a sweeper that takes their claims;
//   - timers that fire late or twice;
//   - approvers who decide or leave, a caller who cancels, and a policy that becomes stricter.
//
// The real methods of package approvals change the ticket. The model supplies the rest: db.Store.Advance as one atomic
// step whose commit result can be lost, the steps of a worker in package jobs, and a clock with a few ticks.
//
// In every state it checks that:
//   - a call to an upstream that is not idempotent is sent at most once;
//   - a call is sent only in time, under the sender's own recorded claim, and with approvals that are valid under both
//     the original and the current policy;
//   - nothing is sent under a standing approval or a run that has expired, was revoked or is invalid;
//   - an approval from the list of a batch counts only for the stage that the list showed;
//   - a ticket that ended as cancelled, expired, denied or failed was never sent and never will be;
//   - a final state never changes, except when an unknown outcome is resolved;
//   - the events of a ticket are numbered without a gap;
//   - the service can always finish the ticket without a person's help.
//
// [Mutants] lists injected bugs, which show that the checker can find violations.
package model
