package notify

import (
	"context"

	"countersign/approvals"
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
	return Outgoing{Message: render.IncidentBegan(i.Incident, p.c.PublicURL)}, nil
}
