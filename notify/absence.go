package notify

import (
	"context"

	"countersign/db"
	"countersign/internal/slack/render"
	"countersign/internal/text/extid"
)

// absencePost renders the message about a change of an absence. Such a post has no ticket.
func (p *Planner) absencePost(ctx context.Context, post db.Post, account string, seq int64) (Outgoing, error) {
	event, err := p.store.AbsenceEvent(ctx, account, seq)
	if err != nil {
		return Outgoing{}, err
	}
	dir := p.c.Policy().Directory()
	forPerson := extid.Person(post.Destination) == account
	return Outgoing{Message: render.AbsenceChanged(event, dir.CurrentName(account), dir, forPerson), Priority: post.Priority}, nil
}
