package simulation_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"countersign/client"
)

// checkOnce checks that each intent took effect at most once. It counts by intent, because each ticket of a doubled intent is
// right by itself.
func (o *oracle) checkOnce() {
	for i, payments := range o.ledger.payments {
		o.checkPayments(i, payments)
	}
	for _, arrivals := range o.arrivals {
		o.checkAttempts(arrivals)
	}
	for _, i := range o.intents {
		if i.toldSuccess && len(o.ledger.payments[i]) == 0 {
			o.violation("a false success", i, "the client got a success, and nothing was paid")
		}
		o.checkKeptTicket(i)
	}
}

// limit is a case in which the manual says that a client's retry makes a second call. applies gets the first call, and when the
// retry's ticket was opened.
type limit struct {
	page    string
	applies func(o *oracle, i *intent, first *arrival, retriedAt time.Time) bool
}

var limits = []limit{
	{"docs/reference/repeats.md: the gate cannot know that a response was lost on its way", (*oracle).missedTheResponse},
	{"docs/reference/repeats.md: an asynchronous request needs a key to find its ticket again", (*oracle).missedTheTicket},
	{"CHANGELOG.md: the checks hold once every process is upgraded", func(o *oracle, i *intent, _ *arrival, _ time.Time) bool { return o.predatesUpgrade(i) }},
}

// checkPayments checks that each payment replaces one that has bounced. A retry that a limit excuses replaces none. It can still
// wait when the first payment bounces, and then pays beside the replacement.
func (o *oracle) checkPayments(i *intent, payments []*payment) {
	payments = slices.SortedFunc(slices.Values(payments), func(a, b *payment) int { return o.openedAt(a).Compare(o.openedAt(b)) })
	unprotected := !i.team.unique && i.hasNoKey()
	intended := payments[0]
	for n, next := range payments[1:] {
		bouncedBefore := func(t time.Time) bool { return !intended.stands() && intended.bouncedAt.Before(t) }
		at := slices.IndexFunc(limits, func(l limit) bool { return unprotected && l.applies(o, i, payments[n].by, o.openedAt(next)) })
		switch {
		case at >= 0 && !bouncedBefore(o.openedAt(next)):
			o.counts["a limit applies: "+limits[at].page]++
		case bouncedBefore(next.by.at):
			intended = next
		default:
			o.violation("paid twice", i, "both %s and %s have paid", intended.by.ticket, next.by.ticket)
		}
	}
}

// hasNoKey reports whether the gate can know a retry only by its content.
func (i *intent) hasNoKey() bool {
	switch i.way {
	case byProxy, byRun:
		return i.key == noKey
	case byTool:
		return i.key != ownKey
	case byREST, byForm:
	}
	return false
}

// openedAt returns when the ticket of a payment was opened. For a ticket that a restore has lost, the payment's time must do.
func (o *oracle) openedAt(p *payment) time.Time {
	if t, kept := o.tickets[p.by.ticket]; kept {
		return t.CreatedAt
	}
	return p.by.at
}

// missedTheResponse reports whether the gate cannot know that a request lost the response of the first call: its process died,
// or its client gave up just as the response came.
func (o *oracle) missedTheResponse(i *intent, first *arrival, retriedAt time.Time) bool {
	return slices.ContainsFunc(i.requests, func(r request) bool {
		unseenFrom := first.at
		if r.timedOut {
			unseenFrom = first.answered
		}
		return !r.answered && r.end.After(unseenFrom.Add(-tolerance)) && r.end.Before(retriedAt)
	})
}

// missedTheTicket reports whether people approved a ticket whose 202 did not reach its client.
func (o *oracle) missedTheTicket(i *intent, first *arrival, _ time.Time) bool {
	return i.async && len(o.actsOn(first.ticket).votes) > 0
}

// checkAttempts checks that one ticket's call was sent again only as docs/reference/sending.md#further-attempts says. The
// ledger's replay would hide any other attempt.
func (o *oracle) checkAttempts(arrivals []*arrival) {
	i := arrivals[0].intent
	var listed []int
	json.Unmarshal([]byte(encode(i.team.upstream["retry_on"])), &listed)
	for n, a := range arrivals[:len(arrivals)-1] {
		next := arrivals[n+1]
		forgotten := o.overlaps(lostTime, "", a.at, a.answered.Add(tolerance))
		if next.key != a.key {
			o.violation("a changed key", i, "the attempts of %s have different keys", a.ticket)
		}
		if !i.team.idempotent() && !slices.Contains(listed, a.status) && !forgotten {
			o.violation("sent again", i, "%s was sent again after the status %d", a.ticket, a.status)
		}
	}
}

// checkKeptTicket checks that a client with a key keeps a ticket for which it was told to wait, once that call may have taken
// effect (docs/reference/repeats.md#what-a-repeat-gets).
func (o *oracle) checkKeptTicket(i *intent) {
	if i.key == noKey || o.predatesUpgrade(i) {
		return
	}
	for n, t := range o.ofIntent[i] {
		toldToWait := slices.ContainsFunc(i.requests, func(r request) bool { return r.waiting == t.ID })
		mayHaveActed := slices.ContainsFunc(o.arrivals[t.ID], func(a *arrival) bool { return a.status >= http.StatusInternalServerError })
		retried := slices.ContainsFunc(o.ofIntent[i][n+1:], func(next ticket) bool {
			return next.Callback.URL != o.receiver.url && next.State != client.Denied // only a deliberate submit names a callback
		})
		if toldToWait && mayHaveActed && retried {
			o.violation("a delayed call is sent again", i, "a repeat did not get %s", t.ID)
		}
	}
}
