package notify

import (
	"context"
	"log/slog"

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
	titled := p.titledIn(p.c.Policy().Slack.AlertChannel, tickets)
	return Outgoing{Message: render.IncidentBegan(i.Incident, p.c.PublicURL, titled...)}, nil
}
