package main

import (
	"context"
	"fmt"
	"net/http"
)

// finishedCall is a call that the workload takes to a final state.
type finishedCall struct {
	call
	state string
	// clicks are the Slack users who click Approve, in order.
	clicks []string
}

var finishedCalls = []finishedCall{
	{call{"allowed", "GET"}, "succeeded", nil},
	{call{"binary", "GET"}, "succeeded", nil},
	{call{"approved", "POST"}, "succeeded", []string{owner, firstApprover}}, // the first click is refused
	{call{"failed", "POST"}, "failed", []string{firstApprover}},
	{call{"unknown", "POST"}, "outcome_unknown", []string{firstApprover}},
	{call{"denied", "PATCH"}, "denied", nil},
	{call{"cancelled", "POST"}, "cancelled", nil},
}

// hasResult reports whether the upstream responds to the call.
func (c finishedCall) hasResult() bool { return c.state == "succeeded" || c.state == "failed" }

// finishCalls takes finishedCalls to their ends and returns their ticket ids by name.
func (in *installation) finishCalls(ctx context.Context) (map[string]string, error) {
	ids := map[string]string{}
	for _, c := range finishedCalls {
		id, err := in.finish(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("call %q on %s: %w", c.name, in.server.Name, err)
		}
		ids[c.name] = id
	}
	return ids, nil
}

func (in *installation) finish(ctx context.Context, c finishedCall) (string, error) {
	id, err := in.submit(ctx, c.call)
	if err != nil {
		return "", err
	}
	for _, user := range c.clicks {
		if err := in.approve(ctx, id, user); err != nil {
			return "", err
		}
		if user == owner {
			// A refused click is recorded after Slack has its response.
			if err := in.waitForEvent(ctx, id, "ticket.refused"); err != nil {
				return "", err
			}
		}
	}
	if c.state == "cancelled" {
		// Otherwise, the card's event could follow the ticket's end at any time.
		if err := in.waitForEvent(ctx, id, "ticket.notified"); err != nil {
			return "", err
		}
		if _, err := in.request(ctx, http.MethodPost, "/v1/tickets/"+id+"/cancel", "", `{"reason": "a duplicate"}`, http.StatusOK); err != nil {
			return "", err
		}
	}
	return id, in.waitForEnd(ctx, id, c.state)
}
