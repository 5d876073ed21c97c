package notify

import (
	"context"
	"log/slog"
	"slices"

	"countersign/approvals"
	"countersign/internal/incident"
	"countersign/internal/slack/render"
)

// incidentPost renders the message about the beginning or the end of an incident. Such a post has no ticket.
func (p *Planner) incidentPost(ctx context.Context, id string, ended bool) (Outgoing, error) {
	i, err := p.store.TrackedIncident(ctx, id)
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		return Outgoing{}, ErrOver
	case err != nil:
		return Outgoing{}, err
	case ended:
		return Outgoing{Message: render.IncidentEnded(i)}, nil
	}
	tickets, err := p.store.TicketsByID(ctx, incident.Named(i.Incident))
	if err != nil { // the message matters more than its titles
		p.log.WarnContext(ctx, "cannot read the tickets of an incident", slog.Any("error", err))
	}
	return Outgoing{Message: render.IncidentBegan(i.Incident, p.c.PublicURL, slices.DeleteFunc(tickets, p.confidential)...)}, nil
}

// confidential reports whether the alert channel must not see a ticket's title: its rule is sensitive, or asks its
// approvers in another place than the default channel.
func (p *Planner) confidential(t approvals.Ticket) bool {
	slack := p.c.Policy().Slack
	return t.Plan.Sensitive || slices.ContainsFunc(t.Plan.Stages, func(s approvals.Stage) bool {
		return s.Channel == "" || s.Channel != slack.Channel && s.Channel != slack.AlertChannel
	})
}
