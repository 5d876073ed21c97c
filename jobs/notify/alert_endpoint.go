package notify

import (
	"context"
	"fmt"
	"strings"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// endpointPrefix begins the name of an alert about a callback endpoint. Such a post has no ticket. The format is
// endpoint/<id>/<failing, disabled or dead_letter>/<since>/<destination>.
const endpointPrefix = "endpoint/"

const (
	endpointDisabled = "disabled"
	endpointFailing  = "failing"
	// endpointDeadLetter marks the alert about a delivery that will not be retried.
	endpointDeadLetter = "dead_letter"
)

// EndpointTrouble queues an alert that an endpoint is failing, has a dead letter, or was disabled. The alert goes to
// the caller's alert channel, or to each of its owners if it has none. Each incident is reported once.
func (p *Planner) EndpointTrouble(ctx context.Context, e callbacks.Endpoint) error {
	what, since := endpointFailing, e.FailingSince.Unix()
	switch {
	case e.Disabled():
		what, since = endpointDisabled, e.DisabledAt.Unix()
	case !e.DeadLetterAt.IsZero():
		what, since = endpointDeadLetter, e.DeadLetterAt.UnixMicro() // a burst has several in one second
	}
	var posts []slackstate.Post
	for _, to := range p.endpointRecipients(e.Caller) {
		posts = append(posts, slackstate.Post{
			Name: fmt.Sprintf("%s%s/%s/%d/%s", endpointPrefix, e.ID, what, since, to),
			Kind: slackstate.PostAnnouncement, Destination: to, Priority: priorityProgress,
		})
	}
	if err := p.store.QueuePosts(ctx, posts); err != nil {
		return fmt.Errorf("queue messages about endpoint %s: %w", e.ID, err)
	}
	p.c.Wake()
	return nil
}

// endpointRecipients returns the destinations for alerts about a caller's endpoints.
func (p *Planner) endpointRecipients(caller string) []string {
	config := p.c.Policy()
	c, ok := config.Caller(caller)
	if !ok {
		return nil
	}
	if c.AlertChannel != "" {
		return []string{c.AlertChannel}
	}
	dir := config.Directory().At(p.c.Now())
	return snapshot{dir: dir}.slackIDs(dir.Owners[caller])
}

// endpointPost renders an alert from the endpoint's current state. The alert is obsolete if the endpoint has recovered
// or was enabled, or if its dead letters were redelivered.
func (p *Planner) endpointPost(ctx context.Context, post slackstate.Post) (Outgoing, error) {
	parts := strings.SplitN(strings.TrimPrefix(post.Name, endpointPrefix), "/", 3)
	e, err := p.store.EndpointByID(ctx, parts[0])
	if approvals.ErrorCode(err) == approvals.CodeNotFound {
		return Outgoing{}, ErrOver
	}
	if err != nil {
		return Outgoing{}, err
	}
	givenUp, err := p.latestDeadLetter(ctx, e)
	if err != nil {
		return Outgoing{}, err
	}
	if stale := map[string]bool{
		endpointDisabled: !e.Disabled(), endpointDeadLetter: e.Disabled() || givenUp == "", endpointFailing: e.Disabled() || e.Failures == 0,
	}; stale[parts[1]] {
		return Outgoing{}, ErrOver
	}
	m := render.EndpointTrouble{
		ID: e.ID, Caller: e.Caller, Origin: e.Origin, Disabled: e.Disabled(), Why: e.DisabledWhy, Failures: e.Failures, Since: e.FailingSince,
		GivenUp: givenUp, DeadLetter: parts[1] == endpointDeadLetter,
	}
	if !strings.HasPrefix(e.DisabledBy, "worker_") {
		m.By = e.DisabledBy
	}
	return Outgoing{Message: m.Message(), Priority: post.Priority}, nil
}

// latestDeadLetter describes the endpoint's latest exhausted delivery. It returns "" if there is none.
func (p *Planner) latestDeadLetter(ctx context.Context, e callbacks.Endpoint) (string, error) {
	found, err := p.store.Deliveries(ctx, callbacks.DeliveryFilter{EndpointID: e.ID, State: approvals.CallbackExhausted, Limit: 1})
	if err != nil || len(found) == 0 {
		return "", err
	}
	return fmt.Sprintf("%s of %s", found[0].EventType, found[0].TicketID), nil
}
