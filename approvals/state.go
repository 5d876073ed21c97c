package approvals

// State is a ticket's position in its lifecycle.
type State string

const (
	// Pending waits for approvers. Reminders and escalation tiers are running.
	Pending State = "pending"
	// NeedsInfo waits for the requester to answer a question. Reminders and escalation pause; the deadline does not.
	// Decisions are still accepted.
	NeedsInfo State = "needs_info"
	// Approved has its quorum, or an allow rule, and waits for a worker. A worker may have claimed it, but has not sent
	// it.
	Approved State = "approved"
	// Executing means that the intent to send is committed. From here on the call may have been sent, and it is sent
	// again only as [Attempts.Next] says. The ticket keeps this state between attempts.
	Executing State = "executing"
	// Succeeded is final: the upstream responded with a success status.
	Succeeded State = "succeeded"
	// Failed is final: the upstream responded with another status, or provably was never reached.
	Failed State = "failed"
	// OutcomeUnknown is final until a late response or an operator resolves it: the call may have been sent, and no
	// response was recorded.
	OutcomeUnknown State = "outcome_unknown"
	// Denied is final: an approver or a rule refused.
	Denied State = "denied"
	// Expired is final: no decision was made in time, or the approval expired unused.
	Expired State = "expired"
	// Cancelled is final: its caller or a person stopped it before anything was sent.
	Cancelled State = "cancelled"
)

// States lists every state in the order of a ticket's life. The database's CHECK
// constraint and the API document are compared with it in tests.
func States() []State {
	return []State{
		Pending, NeedsInfo, Approved, Executing,
		Succeeded, Failed, OutcomeUnknown, Denied, Expired, Cancelled,
	}
}

// Final reports whether the ticket is done. Only [OutcomeUnknown] may still change,
// and only to [Succeeded] or [Failed].
func (s State) Final() bool {
	switch s {
	case Succeeded, Failed, OutcomeUnknown, Denied, Expired, Cancelled:
		return true
	case Pending, NeedsInfo, Approved, Executing:
		return false
	}
	return false
}

// Open reports whether approvers may still decide.
func (s State) Open() bool { return s == Pending || s == NeedsInfo }

// legal lists all transitions. Staying in a state, as after a reminder or a vote short of the quorum, is always legal.
var legal = map[State][]State{
	Pending:        {NeedsInfo, Approved, Denied, Expired, Cancelled},
	NeedsInfo:      {Pending, Approved, Denied, Expired, Cancelled},
	Approved:       {Pending, Executing, Failed, Expired, Cancelled},
	Executing:      {Succeeded, Failed, OutcomeUnknown},
	OutcomeUnknown: {Succeeded, Failed},
}

// Legal reports whether a ticket may go from one state to another in one event.
func Legal(from, to State) bool {
	if from == to {
		return true
	}
	for _, s := range legal[from] {
		if s == to {
			return true
		}
	}
	return false
}

// CallbackState is the delivery state of the latest final event. It is separate from [State] and never changes the
// outcome.
type CallbackState string

const (
	// CallbackNone means that no callback was asked for.
	CallbackNone CallbackState = "none"
	// CallbackPending means that the final event is not due yet or is being retried.
	CallbackPending CallbackState = "pending"
	// CallbackDelivered means that the receiver responded with 2xx.
	CallbackDelivered CallbackState = "delivered"
	// CallbackExhausted means that delivery has stopped: the attempts are used up, or the receiver or the egress policy
	// refused it.
	CallbackExhausted CallbackState = "exhausted"
)

// CallbackStates lists every callback state.
func CallbackStates() []CallbackState {
	return []CallbackState{CallbackNone, CallbackPending, CallbackDelivered, CallbackExhausted}
}
