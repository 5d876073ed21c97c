package story

import "countersign/approvals"

// CallbackOf returns the state of a ticket's callback for every output. A callback stays delivered if its repeat fails. The
// stored state says exhausted then, because it must equal the replay of stored events.
func CallbackOf(t approvals.Ticket) approvals.CallbackState {
	if t.CallbackRepeated && t.CallbackState == approvals.CallbackExhausted {
		return approvals.CallbackDelivered
	}
	return t.CallbackState
}
