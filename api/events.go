package api

import (
	"context"
	"fmt"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/api/stream"
	"countersign/approvals"
)

// ListTicketEvents lists or streams a ticket's events, oldest first.
func (o operations) ListTicketEvents(c echo.Context, id string, p ListTicketEventsParams) error {
	ctx, x := requestOf(c)
	first, stop := context.WithTimeout(ctx, stream.ReadTimeout) // a stream has no deadline of its own
	ref, err := o.gate.FindShown(first, x.Client, id)
	stop()
	if err != nil {
		return err
	}
	if x.Stream {
		if p.After != "" || p.PageSize != "" {
			return problem.BadParameter("after", "after and page_size do not apply to a stream; use Last-Event-ID")
		}
		return o.streamTicket(c, ref, p.LastEventID)
	}
	after, err := parseCount("after", p.After)
	if err != nil {
		return err
	}
	page, err := parsePage(p.PageSize)
	if err != nil {
		return err
	}
	events, err := o.store.Events(ctx, ref, after, page+1)
	if err != nil {
		return fmt.Errorf("read the events of ticket %s: %w", ref.ID, err)
	}
	out := EventList{Items: make([]Event, 0, min(page, len(events))), NextAfter: after, HasMore: len(events) > page}
	for _, e := range events[:min(page, len(events))] {
		out.Items = append(out.Items, renderEvent(e))
		out.NextAfter = e.Seq
	}
	a := privateResponse(out)
	a.header.Set("Vary", "Accept")
	return a.write(c.Response())
}

// renderEvent renders an event for clients. It omits internal details: the worker, the Slack message and people's Slack
// ids.
func renderEvent(e approvals.Event) Event {
	out := Event{
		TicketID: e.TicketID, Sequence: e.Seq, Type: stream.EventName(e.Type), At: Timestamp{e.At}, State: e.State, Done: e.State.Final(),
		Actor: actorOf(e.Actor), Data: renderData(e.Data, e.State),
	}
	if out.Type != e.Type {
		out.Subtype = string(e.Type)
	}
	return out
}

func actorOf(a approvals.Actor) Actor {
	out := Actor{Kind: a.Kind, Via: a.Via}
	switch a.Kind { //nolint:exhaustive // the other kinds have no name to show
	case approvals.ActorCaller, approvals.ActorPerson, approvals.ActorPolicy:
		out.Name = a.Name
	}
	return out
}

func renderData(d approvals.Data, state approvals.State) EventData {
	out := EventData{
		Question: question(d.Question, 0), Number: d.Number, ExecuteBy: optionalTimestamp(d.ExecuteBy), Digest: d.Digest,
		Result: summaryOf(d.Result), Error: ticketError(d.Problem, state), Delivery: deliveryOf(d.Delivery), Reason: d.Reason,
		Asked: d.Asked, SupersededBy: d.SupersededBy, Outcome: string(d.Outcome), Report: d.Report,
	}
	if d.Decision != nil {
		shown := decision(*d.Decision)
		out.Decision = &shown
	}
	if d.Tally != nil {
		out.Progress = &Progress{
			Needed: d.Tally.Needed, Have: d.Tally.Have,
			Denials: d.Tally.Denials, DenialsNeeded: d.Tally.DenialsNeeded,
		}
	}
	if d.Stage != nil {
		out.Stage = *d.Stage + 1
	}
	if d.GrantUse != nil {
		out.UsedBy, out.Number = d.GrantUse.TicketID, d.GrantUse.Number
	}
	if d.GrantEnd != nil {
		out.Reason = d.GrantEnd.String()
	}
	if d.Amendment != nil {
		out.Round = d.Amendment.Round
	}
	if d.Refusal != nil {
		out.Refusal = &Refusal{Tried: d.Refusal.Tried, Code: string(d.Refusal.Code), Message: d.Refusal.Message}
	}
	return out
}

func summaryOf(r *approvals.ResultSummary) *ResultSummary {
	if r == nil {
		return nil
	}
	return &ResultSummary{
		Status: r.Status, Size: r.Size, Digest: r.Digest, Truncated: r.Truncated,
		DurationMs: r.DurationMS, ExecutedAt: Timestamp{r.ExecutedAt},
	}
}

func deliveryOf(a *approvals.DeliveryAttempt) *DeliveryAttempt {
	if a == nil {
		return nil
	}
	out := &DeliveryAttempt{
		Sequence: a.Seq, Number: a.Number, Status: a.Status, DurationMs: a.DurationMS, Error: a.Error,
	}
	if !a.NextAt.IsZero() {
		out.NextAt = optionalTimestamp(&a.NextAt)
	}
	return out
}

func optionalTimestamp(t *time.Time) *Timestamp {
	if t == nil {
		return nil
	}
	return &Timestamp{*t}
}
