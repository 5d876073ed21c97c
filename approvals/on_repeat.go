package approvals

// SentOnRepeat reports whether the call is sent only while a request waits for it; see [Plan.OnRepeat]. A call that a
// grant covers was never delayed, so it is sent like an allowed one.
func (t Ticket) SentOnRepeat() bool { return t.Plan.OnRepeat && !t.UsesGrant() }

// AwaitsRequest reports whether the call is approved, and will not be sent unless a request waits for it.
func (t Ticket) AwaitsRequest() bool { return t.State == Approved && t.SentOnRepeat() }
