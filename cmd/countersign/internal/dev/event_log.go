package dev

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/cmd/countersign/internal/term"
	"countersign/db"
	"countersign/db/history"
	"countersign/db/tickets"
	"countersign/internal/text/termtext"
)

// printer writes one line per event. It is safe for concurrent use.
type printer struct {
	mu   sync.Mutex
	w    io.Writer
	json bool
}

func newPrinter(w io.Writer, asJSON bool) *printer { return &printer{w: w, json: asJSON} }

func (p *printer) event(e approvals.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.json {
		_ = json.NewEncoder(termtext.NewWriter(p.w)).Encode(e) // it ends with a newline, so nothing is held back
		return
	}
	line := fmt.Sprintf("%s  %s  %-26s %s", e.At.Local().Format(time.TimeOnly), approvals.ShortenID(e.TicketID), e.Type, term.Line(describe(e)))
	_, _ = fmt.Fprintln(p.w, strings.TrimRight(line, " "))
}

func (p *printer) callback(c demoCallback, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.json {
		return
	}
	verdict := "signature verified"
	if !c.Verified {
		verdict = "SIGNATURE WRONG"
	}
	_, _ = fmt.Fprintf(p.w, "%s  %s  %-26s the demo receiver got %s, %s\n", at.Local().Format(time.TimeOnly), approvals.ShortenID(c.TicketID), "(callback)", c.Type, verdict)
}

// policy reports a reload of the demo policy.
func (p *printer) policy(c history.Summary) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.json {
		return
	}
	_, _ = fmt.Fprintf(p.w, "%s  policy reloaded: %s\n", time.Now().Format(time.TimeOnly), c) //nolint:forbidigo // display only
}

// rejections returns the function that prints the problems of an edit, as check does. With JSON, they stay in the log.
func (p *printer) rejections() func(problems error) {
	if p.json {
		return nil
	}
	return func(problems error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		at := time.Now().Format(time.TimeOnly) //nolint:forbidigo // display only
		_, _ = fmt.Fprintf(p.w, "%s  policy not reloaded; the old one stays in effect:\n%s\n", at, termtext.Escape(problems.Error()))
	}
}

// describe returns a short description of an event.
func describe(e approvals.Event) string {
	e = e.Shown()
	d := e.Data
	switch e.Type { //nolint:exhaustive // the event type is enough for the others
	case approvals.EventCreated:
		c := d.Created
		rule := "no rule"
		if c.Plan.Rule != "" {
			rule = fmt.Sprintf("rule %q", c.Plan.Rule)
		}
		return fmt.Sprintf("%s asks for %s %s%s, %s", c.Caller, c.Method, c.Upstream, c.Path, rule)
	case approvals.EventNotified:
		return fmt.Sprintf("card for stage %d is in Slack", d.Card.Stage+1)
	case approvals.EventViewed:
		return e.Actor.Name + " was shown the whole call"
	case approvals.EventDecided:
		return describeDecision(d)
	case approvals.EventGlassBroken:
		return fmt.Sprintf("%s broke the glass: %s", d.Decision.Person, quoted(d.Decision.Comment))
	case approvals.EventQuestionAsked:
		return fmt.Sprintf("%s asks: %s", d.Question.Person, quoted(d.Question.Text))
	case approvals.EventAnswered:
		return fmt.Sprintf("answered: %s", quoted(d.Question.Answer))
	case approvals.EventReleased:
		return "the scheduled time has come"
	case approvals.EventStageCompleted:
		return fmt.Sprintf("stage %d is complete", *d.Stage+1)
	case approvals.EventEscalated:
		if len(d.Asked) == 0 {
			return story.ReachedNoOne
		}
		too := " too"
		if d.Tier.Mode == approvals.ModeReplace {
			too = " instead"
		}
		return fmt.Sprintf("%s: %s may decide%s", d.Reason, strings.Join(d.Asked, ", "), too)
	case approvals.EventReminded:
		return fmt.Sprintf("reminder %d", d.Number)
	case approvals.EventRefused:
		return fmt.Sprintf("%s tried to %s: %s", e.Actor.Name, d.Refusal.Tried, d.Refusal.Message)
	case approvals.EventUnstalled:
		return cmp.Or(d.Reason, "enough approvers are available again")
	case approvals.EventRedeliveryRequested:
		return e.Actor.Name + " requested a redelivery of the callback"
	case approvals.EventClaimed:
		return "a worker claimed it; nothing is sent yet"
	case approvals.EventExecuting:
		return "calling the upstream now, once"
	case approvals.EventCallbackDelivered, approvals.EventCallbackFailed, approvals.EventCallbackExhausted:
		if d.Delivery.Status == 0 {
			return fmt.Sprintf("attempt %d: %s", d.Delivery.Number, d.Delivery.Error)
		}
		return fmt.Sprintf("attempt %d, status %d %s", d.Delivery.Number, d.Delivery.Status, d.Delivery.Error)
	}
	return describeOutcome(d)
}

func describeDecision(d approvals.Data) string {
	have, needed := d.Tally.Have, d.Tally.Needed
	if d.Decision.Verdict == approvals.Deny {
		have, needed = d.Tally.Denials, d.Tally.DenialsNeeded
	}
	return fmt.Sprintf("%s: %s (stage %d, %d of %d) %s",
		d.Decision.Person, d.Decision.Verdict, d.Decision.Stage+1, have, needed, quoted(d.Decision.Comment))
}

func describeOutcome(d approvals.Data) string {
	switch {
	case d.Result != nil && d.Result.Truncated:
		return fmt.Sprintf("the upstream returned %d in %d ms, response truncated", d.Result.Status, d.Result.DurationMS)
	case d.Result != nil:
		return fmt.Sprintf("the upstream returned %d in %d ms", d.Result.Status, d.Result.DurationMS)
	case d.Problem != nil:
		return d.Problem.Detail
	}
	return d.Reason
}

func quoted(s string) string {
	if s == "" {
		return ""
	}
	return fmt.Sprintf("%q", s)
}

// follower prints events as they happen.
type follower struct {
	store   *db.Store
	printer *printer
	seen    map[string]int64
	since   time.Time // an earlier run printed older events
}

// follow prints every event from now on until ctx ends.
func follow(ctx context.Context, store *db.Store, p *printer, since time.Time) *follower {
	l := &follower{store: store, printer: p, seen: make(map[string]int64), since: since}
	changes := store.Changes(ctx)
	go func() {
		for id := range changes {
			l.print(ctx, id)
		}
	}()
	return l
}

func (l *follower) print(ctx context.Context, id string) {
	if _, known := l.seen[id]; !known && len(l.seen) > 100_000 {
		clear(l.seen) // bounds memory; at worst a line is repeated
	}
	events, err := l.store.Events(ctx, tickets.Ref{ID: id}, l.seen[id], 1000)
	if err != nil {
		return
	}
	for _, e := range events {
		if !e.At.Before(l.since) {
			l.printer.event(e)
		}
		l.seen[id] = e.Seq
	}
}

func (l *follower) received(c demoCallback) { l.printer.callback(c, time.Now()) } //nolint:forbidigo // display only
