package model

import (
	"fmt"

	"countersign/approvals"
)

// next lists every step out of a state.
func (e *explorer) next(w world) []edge {
	e.out = e.out[:0]
	for i := range w.workers {
		e.work(w, i)
	}
	e.sweep(w)
	e.timers(w)
	e.people(w)
	e.revocation(w)
	e.list(w)
	if int(w.clock) < e.machine.config.Ticks {
		to := w
		to.clock++
		e.automatic("the clock ticks", to)
	}
	return e.out
}

func (e *explorer) automatic(label string, to world) {
	e.step(edge{label: label, to: to, automatic: true})
}

// step checks the state that a step leads to, and adds the step.
func (e *explorer) step(s edge) {
	switch t := e.tickets[s.to.ticket]; {
	case s.violation != "":
	case s.to.sends > 0 && (t.State == approvals.Cancelled || t.State == approvals.Expired || t.State == approvals.Denied || t.State == approvals.Failed):
		s.violation = fmt.Sprintf("the ticket is %s, and the call was sent", t.State)
	case s.to.sends > 1 && !e.machine.config.Idempotent:
		s.violation = "the call was sent twice"
	}
	e.out = append(e.out, s)
}

// after adds the step of a verb, unless it changes nothing.
func (e *explorer) after(label string, w world, got result, automatic bool) {
	if got.changed {
		w.ticket = got.ticket
		e.step(edge{label: label, to: w, automatic: automatic, violation: got.violation})
	}
}

// work adds the next steps of a worker process, including a crash.
func (e *explorer) work(w world, i int) {
	p := w.workers[i]
	switch p.at {
	case idle:
		e.claim(w, i)
	case claimed:
		e.commitIntent(w, i)
	case begun:
		e.send(w, i)
	case responded, noResponse, unsent:
		e.record(w, i)
	case dead:
		to := w
		to.workers[i] = process{restarts: p.restarts + 1}
		e.automatic(p.name(i)+" is restarted", to)
		return
	}
	if w.crashes > 0 && p.at != idle {
		to := w
		to.workers[i], to.crashes = process{at: dead, restarts: p.restarts}, w.crashes-1
		e.step(edge{label: p.name(i) + " dies", to: to})
	}
}

// claim delivers the ticket's job to an idle worker, for the first time or again.
func (e *explorer) claim(w world, i int) {
	p, t := w.workers[i], e.tickets[w.ticket]
	if e.machine.reusesClaim && t.State == approvals.Approved && t.Worker != "" {
		to := w
		to.workers[i] = process{at: claimed, restarts: p.restarts, epoch: int8(t.Epoch)} //nolint:gosec // small
		e.automatic(p.name(i)+" continues under an existing claim", to)
	}
	got := e.advance(w, "claim", p.name(i), 0, func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return e.machine.claim(t, p.name(i), s)
	})
	if !got.changed {
		return
	}
	to := w
	to.ticket = got.ticket
	if got.refused {
		e.step(edge{label: p.name(i) + " may not claim", to: to, automatic: true, violation: got.violation})
		return
	}
	if w.claims == 0 {
		return
	}
	to.claims--
	if w.faults > 0 {
		unseen := to
		unseen.faults--
		e.step(edge{label: p.name(i) + " claims, and does not learn of it", to: unseen, violation: got.violation})
	}
	to.workers[i] = process{at: claimed, restarts: p.restarts, epoch: int8(e.tickets[got.ticket].Epoch)} //nolint:gosec // small
	e.step(edge{label: p.name(i) + " claims", to: to, automatic: true, violation: got.violation})
}

// commitIntent makes one attempt to commit the send intent.
func (e *explorer) commitIntent(w world, i int) {
	p, m := w.workers[i], e.machine
	if m.sendsEarly && !p.sent {
		e.call(w, i, p.name(i)+" sends before the send intent", claimed, true)
		return
	}
	if p.tried && e.seesOwnIntent(w, i) {
		to := w
		to.workers[i].at = begun
		e.automatic(p.name(i)+" finds that its send intent was committed", to)
		return
	}
	got := e.advance(w, "begin", p.name(i), p.epoch, func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return m.begin(t, int64(p.epoch), p.name(i), s)
	})
	to := w
	to.ticket = got.ticket
	if got.refused || !got.changed {
		to.workers[i] = process{restarts: p.restarts}
		e.step(edge{label: p.name(i) + " is refused the send intent", to: to, automatic: true, violation: got.violation})
		return
	}
	if w.faults > 0 {
		e.unknownCommit(w, to, i)
	}
	to.workers[i].at, to.workers[i].committed = begun, true
	e.step(edge{label: p.name(i) + " commits the send intent", to: to, automatic: true, violation: got.violation})
}

// unknownCommit adds the steps in which the send intent is rolled back or committed, and the process does not learn
// which.
func (e *explorer) unknownCommit(w, kept world, i int) {
	for _, to := range []world{w, kept} {
		p := &to.workers[i]
		p.tried, p.committed = true, to == kept || p.committed
		if e.machine.assumesCommit {
			p.at = begun
		}
		to.faults--
		label := " fails to commit the send intent, and does not learn of it"
		if p.committed {
			label = " commits the send intent, and does not learn of it"
		}
		e.step(edge{label: p.name(i) + label, to: to})
	}
}

// seesOwnIntent reports whether a process can tell from the ticket that its send intent was committed. For an
// idempotent upstream the intent may be an earlier attempt's, so the process commits it again.
func (e *explorer) seesOwnIntent(w world, i int) bool {
	p, t := w.workers[i], e.tickets[w.ticket]
	mine := t.State == approvals.Executing && t.Epoch == int64(p.epoch) && (t.Worker == p.name(i) || e.machine.reusesClaim)
	return mine && (!e.machine.config.Idempotent || p.epoch == 1)
}

// send adds the outcomes of a call: a response, no response, or provably not sent.
func (e *explorer) send(w world, i int) {
	p := w.workers[i]
	e.call(w, i, p.name(i)+" sends, and gets a response", responded, !p.sent)
	e.call(w, i, p.name(i)+" sends, and gets no response", noResponse, !p.sent)
	if !p.sent {
		to := w
		to.workers[i].at = unsent
		e.automatic(p.name(i)+" cannot reach the upstream", to)
	}
}

func (e *explorer) call(w world, i int, label string, then phase, now bool) {
	p, t, violation := w.workers[i], e.tickets[w.ticket], ""
	to := w
	to.workers[i].at, to.workers[i].sent = then, true
	if now {
		to.sends = min(w.sends+1, 2)
		if !p.committed {
			violation = "the call was sent, and no intent to send it is recorded"
		}
		if t.State == approvals.Cancelled || t.State == approvals.Expired || t.State == approvals.Denied {
			violation = "the call was sent after the ticket was " + string(t.State)
		}
	}
	e.step(edge{label: label, to: to, automatic: true, violation: violation})
}

// record makes one attempt to store the call's outcome.
func (e *explorer) record(w world, i int) {
	p := w.workers[i]
	got := e.advance(w, "finish "+p.at.String(), p.name(i), p.epoch, func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return e.machine.finish(t, int64(p.epoch), p.name(i), outcome(p.at), s)
	})
	to := w
	to.ticket = got.ticket
	if got.changed && w.faults > 0 {
		unseen := to
		unseen.faults--
		e.step(edge{label: p.name(i) + " records that it is " + p.at.String() + ", and does not learn of it", to: unseen, violation: got.violation})
	}
	to.workers[i] = process{restarts: p.restarts}
	e.step(edge{label: p.name(i) + " records that it is " + p.at.String(), to: to, automatic: true, violation: got.violation})
}

// sweep takes claims from workers that seem dead, whether or not they are. Any step may come between its read and its
// write.
func (e *explorer) sweep(w world) {
	t, to := e.tickets[w.ticket], w
	if w.seen == 0 {
		if t.Worker != "" && (!e.machine.skipsExecuting || t.State != approvals.Executing) {
			to.seen = int8(t.Epoch) //nolint:gosec // small
			e.automatic("the sweeper sees a silent claim", to)
		}
		return
	}
	got := e.advance(w, "abandon", "sweeper", w.seen, func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return e.machine.abandon(t, int64(w.seen), s)
	})
	to.seen, to.ticket = 0, got.ticket
	e.step(edge{label: "the sweeper takes the claim away", to: to, automatic: true, violation: got.violation})
}

// timers may fire at any time, late, early and more than once.
func (e *explorer) timers(w world) {
	for _, timer := range []struct {
		name string
		fire verb
	}{
		{"escalation", e.machine.escalate},
		{"expiry", e.machine.expire},
		{"release", func(t approvals.Ticket, s inputs) (approvals.Transition, error) { return t.Release(s.now) }},
		{"reassessment", func(t approvals.Ticket, s inputs) (approvals.Transition, error) { return t.Reassess(s.dir, s.now) }},
	} {
		e.after("timer: "+timer.name, w, e.advance(w, timer.name, "timer", 0, timer.fire), true)
	}
}

// people adds the steps in which approvers decide, the caller cancels, ana leaves and the policy changes.
func (e *explorer) people(w world) {
	for _, who := range []string{"ana", "bo", "fay"} {
		if who != "bo" || !e.machine.losesUpdate {
			e.vote(w, who, approvals.Approve)
		}
	}
	e.vote(w, "bo", approvals.Deny)
	if e.machine.config.Views {
		e.after("ana opens the full view", w, e.advance(w, "view", "ana", 0, view), false)
	}
	if e.machine.losesUpdate {
		e.staleVote(w)
	}
	if w.cancels > 0 {
		to := w
		to.cancels--
		e.after("the caller cancels", to, e.advance(w, "cancel", "bot", 0, e.machine.cancel), false)
	}
	if w.leaves > 0 {
		to := w
		to.gone, to.leaves = true, w.leaves-1
		e.step(edge{label: "ana leaves", to: to})
	}
	if w.reloads > 0 {
		to := w
		to.policy, to.reloads = 1, w.reloads-1
		e.step(edge{label: "the policy becomes stricter", to: to})
	}
}

func (e *explorer) vote(w world, who string, v approvals.Verdict) {
	got := e.advance(w, string(v), who, 0, func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return decide(t, who, v, s)
	})
	if got.changed && !got.refused {
		e.after(who+" says "+string(v), w, got, false)
	}
}

// staleVote computes a decision from an earlier read, and overwrites the current ticket with it.
func (e *explorer) staleVote(w world) {
	to := w
	if w.old < 0 {
		to.old = w.ticket
		e.step(edge{label: "bo's vote reads the ticket", to: to})
		return
	}
	got := e.advance(w, stale, "bo", 0, func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return decide(t, "bo", approvals.Approve, s)
	})
	to.old = -1
	e.after("bo's vote is written", to, got, false)
}
