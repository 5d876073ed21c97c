// Package invariants checks every invariant of a Countersign database. It works from the rows and
// signed events, and trusts neither the service nor the schema's constraints. countersign doctor
// --deep runs it on live databases, and make crash runs it after injecting process failures.
//
// It reads one page of tickets at a time, each in a short read-only transaction. It can therefore
// run alongside the service, and uses little memory however large the database is.
package invariants

import "countersign/audit"

// Promise identifies an invariant by its violation, such as "lost"; see [Promises].
type Promise = audit.Promise

// The invariants of rows. Package audit has those of events.
const (
	Lost       Promise = "lost"
	Edited     Promise = "edited"
	Unrecorded Promise = "unrecorded"
	Untold     Promise = "untold"
	Leaked     Promise = "leaked"
	Forged     Promise = "forged"
	Unguarded  Promise = "unguarded"
	Duplicated Promise = "duplicated"
)

// Promises describes each invariant, the most important first.
func Promises() []struct {
	Promise Promise
	Kept    string
} {
	return []struct {
		Promise Promise
		Kept    string
	}{
		{Lost, "no ticket is lost: every unfinished ticket has work scheduled"},
		{audit.Doubled, "no call is made twice, unless its upstream is idempotent"},
		{audit.Unapproved, "no call is made without the approvals that its rule requires"},
		{audit.Altered, "what is sent is what was approved"},
		{Edited, "every ticket matches the replay of its events"},
		{Unrecorded, "every action is recorded before it happens"},
		{audit.Reopened, "a final ticket stays final"},
		{Untold, "every callback is delivered, pending or recorded as exhausted"},
		{audit.Guessed, "an outcome comes from the upstream's response, or is unknown"},
		{Leaked, "no configured secret appears in the database's events or jobs"},
		{audit.Redecided, "every ticket is decided once, and each person counts once"},
		{audit.Late, "nothing is decided or sent outside its time window"},
		{Forged, "every event is signed, in order, and in the signed log"},
		{Unguarded, "the database's own constraints and triggers are in place"},
		{Duplicated, "each Idempotency-Key belongs to one ticket"},
	}
}
