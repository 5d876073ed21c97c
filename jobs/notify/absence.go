package notify

import (
	"context"

	"countersign/approvals/extid"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// absencePost renders the message about a change of an absence. Such a post has no ticket.
func (p *Planner) absencePost(ctx context.Context, post slackstate.Post, account string, seq int64) (Outgoing, error) {
	event, err := p.store.AbsenceEvent(ctx, account, seq)
	if err != nil {
		return Outgoing{}, err
	}
	config := p.c.Policy()
	dir := config.Directory()
	person := dir.CurrentName(account)
	short := config.ShortWhileAway(person, event.Remaining(event.At))
	forPerson := extid.Person(post.Destination) == account
	return Outgoing{Message: render.AbsenceChanged(event, person, dir, forPerson, short...), Priority: post.Priority}, nil
}
