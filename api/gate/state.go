package gate

import (
	"countersign/approvals"
)

// This file is the state machine of one request. Every function is pure. The other files observe events, pass them to
// [state.next], and do what the resulting state says.

// state is where a request stands.
type state struct {
	sender   sender
	handover handover
}

// sender says who sends a call once it is approved.
type sender int

const (
	// byWorker: a job sends the call, and the request reads the stored response.
	byWorker sender = iota
	// byOpener: the ticket has no job. The request that opened it sends the call, even if its client has left.
	// Under on_repeat, it becomes byWaiterOnly when the ticket is read.
	byOpener
	// byWaiter: the job leaves the call to the request for as long as that waits. After that, the job sends it.
	byWaiter
	// byWaiterOnly: late_approval is on_repeat. The request sends the call, and no job does so after it has left.
	byWaiterOnly
	// byRequestedWorker is byWaiterOnly, but this process has no workers. The request asks one while it waits.
	byRequestedWorker
)

// handover says whether the outcome has reached the request's client.
type handover int

const (
	// untracked: the request is not its ticket's waiter, so it has nothing to record.
	untracked handover = iota
	// waiting: the request is the waiter, and its client has nothing yet.
	waiting
	// relayed: the client got the response of a call that this request sent, and the store has no record of that.
	relayed
	// handedOver: the store has recorded that the client gets the outcome.
	handedOver
	// streaming is handedOver for a response of unknown length. Its client may leave once it has what it wants.
	streaming

	// takenOver: a newer request is the waiter.
	takenOver
	// toldToRepeat: the client is told that the call is still waiting.
	toldToRepeat
	// served: the client got the outcome of a call that was not delayed, so no repeat can join the ticket.
	served
	// left: the client got no outcome, or only a part of it, so a repeat can still join the ticket.
	left
)

// event is something that happens to a request. It is one of the types below.
type event interface{ event() }

type (
	// submitted: the store has opened a ticket for the request, or found an earlier one.
	submitted struct {
		joined   bool // an earlier request opened the ticket
		isWaiter bool
	}
	// ticketRead: the request is about to act on its ticket. A plan can differ from the one that the request was given,
	// because the ticket is older, or because a budget or a grant covers it.
	ticketRead struct {
		onRepeat   bool // the call needs a waiting request
		sensitive  bool
		hasWorkers bool // this process can send the call
	}
	// replaced: the store names a newer request as the waiter.
	replaced struct{}
	// leaseLost is replaced, but the request may have got its outcome since the store said so.
	leaseLost struct{}
	// disconnected: the client has left.
	disconnected struct{}
	// handoverRecorded: the store has recorded the handover.
	handoverRecorded struct{ stream bool }
	// responseRelayed: the client is getting the response of a call that this request sent, or its ticket.
	responseRelayed struct{}
	// holdExpired: the client is about to be told that the call is still waiting.
	holdExpired struct{}
	// closed: the request ends.
	closed struct {
		broken     bool // the client did not get the whole response
		clientLeft bool
		delayed    bool // a repeat can join the ticket although its call has a response
		settled    bool // the ticket has ended with a known outcome
	}
)

func (submitted) event()        {}
func (ticketRead) event()       {}
func (replaced) event()         {}
func (leaseLost) event()        {}
func (disconnected) event()     {}
func (handoverRecorded) event() {}
func (responseRelayed) event()  {}
func (holdExpired) event()      {}
func (closed) event()           {}

// firstState returns the state of a request before it is submitted. canStream is false in a process without workers.
// joinable means that the store will track the request, which is how a job learns that it waits.
func firstState(r SubmitParams, canStream, joinable bool) state {
	plan := r.Submit.Plan
	// Budgets decide in the store whether they cover the call. A held request sends it in either case, as byWaiter.
	budgeted := len(r.Submit.Candidates) > 0 && !r.Held
	atOnce := plan.Action == approvals.ActionAllow || budgeted
	switch {
	case !canStream || plan.Sensitive: // reading a sensitive result must be audited first
		return state{sender: byWorker}
	case atOnce && !AnyPlan(r.Submit, func(p approvals.Plan) bool { return p.Sensitive }):
		return state{sender: byOpener}
	case joinable && r.StreamsAfter > 0:
		return state{sender: byWaiter}
	}
	return state{sender: byWorker}
}

// next is the transition table.
func (s state) next(e event) state {
	return state{sender: s.sender.next(e), handover: s.handover.next(e)}
}

func (s sender) next(e event) sender {
	switch e := e.(type) {
	case submitted:
		if e.joined && s == byOpener {
			return byWorker
		}
	case ticketRead:
		switch {
		case e.onRepeat && e.hasWorkers:
			return byWaiterOnly
		case e.onRepeat:
			return byRequestedWorker
		case e.sensitive:
			return byWorker
		}
	}
	return s
}

func (h handover) next(e event) handover {
	if e, ok := e.(submitted); ok && e.isWaiter {
		return waiting
	}
	if h == untracked {
		return untracked
	}
	switch e := e.(type) {
	case replaced:
		return takenOver
	case leaseLost:
		if h == waiting {
			return takenOver
		}
	case disconnected:
		if h == waiting {
			return left
		}
	case handoverRecorded:
		if e.stream {
			return streaming
		}
		return handedOver
	case responseRelayed:
		if h == waiting {
			return relayed
		}
	case holdExpired:
		return toldToRepeat
	case closed:
		return h.afterClose(e)
	}
	return h
}

// afterClose decides whether the outcome counts as handed over, and so whether a repeat is sent again.
func (h handover) afterClose(e closed) handover {
	switch h {
	case streaming:
		// A client that leaves a stream has read what it wanted. Only a stream that breaks off by itself is taken back.
		if e.broken && !e.clientLeft {
			return left
		}
	case handedOver:
		if e.broken {
			return left
		}
	case waiting, relayed:
		gotOutcome := h == relayed || e.settled
		if gotOutcome && !e.broken && !e.delayed {
			return served
		}
		return left
	case untracked, takenOver, toldToRepeat, served, left: // nothing is left to record
	}
	return h
}
