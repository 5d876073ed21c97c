package api

import (
	"context"
	"fmt"
	"regexp"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/actions"
	"countersign/internal/web/problem"
)

var recoveryID = regexp.MustCompile(`^rec_[0-9a-hjkmnp-tv-z]{26}$`)

// recoveryPause is the Retry-After of a running recovery, in seconds.
const recoveryPause = 2

// RecoverCallbackEndpoint starts a background job that resends an endpoint's missed deliveries.
func (o operations) RecoverCallbackEndpoint(ctx context.Context, r RecoverCallbackEndpointRequestObject) (RecoverCallbackEndpointResponseObject, error) {
	x := exchange.Of(ctx)
	s, err := o.parseRange(r.Body.Since, r.Body.Until, r.Body.States)
	if err != nil {
		return nil, err
	}
	e, err := o.managedEndpoint(ctx, x, r.ID)
	if err != nil {
		return nil, err
	}
	if err := actions.CheckRedelivery(x.Config, e); err != nil {
		return nil, err
	}
	if err := o.limitEndpoint(e); err != nil {
		return nil, err
	}
	begun, err := o.store.BeginRecovery(ctx, db.Recovery{EndpointID: e.ID, Since: s.since, Until: s.until, States: s.states, Actor: x.Actor()})
	if err != nil {
		return nil, fmt.Errorf("recover endpoint %s: %w", e.ID, err)
	}
	a := acceptedResponse(o.showRecovery(begun))
	a.setRetryAfter(recoveryPause)
	a.header.Set("Location", "/v1/recoveries/"+begun.ID)
	return a, nil
}

// GetRecovery returns the progress of a recovery.
func (o operations) GetRecovery(ctx context.Context, r GetRecoveryRequestObject) (GetRecoveryResponseObject, error) {
	none := problem.New(problem.NotFound, "there is no such recovery")
	if !recoveryID.MatchString(r.ID) {
		return nil, none
	}
	found, err := o.store.Recovery(ctx, r.ID)
	if approvals.ErrorCode(err) == approvals.CodeNotFound {
		return nil, none
	}
	if err != nil {
		return nil, fmt.Errorf("read recovery %s: %w", r.ID, err)
	}
	if _, err := o.endpoint(ctx, exchange.Of(ctx), found.EndpointID); err != nil {
		if problem.Of(err).Code == problem.NotFound {
			return nil, none
		}
		return nil, err
	}
	a := privateResponse(o.showRecovery(found))
	if found.FinishedAt.IsZero() {
		a.setRetryAfter(recoveryPause)
	}
	return a, nil
}

func (o operations) showRecovery(r db.Recovery) Recovery {
	out := Recovery{
		ID: r.ID, Endpoint: r.EndpointID, State: "running", Since: Timestamp{r.Since}, Until: Timestamp{r.Until}, States: r.States,
		Total: r.Total, Redelivered: r.Redelivered, Refused: r.Refused, Reason: r.Stopped,
		CreatedAt: Timestamp{r.CreatedAt}, FinishedAt: Timestamp{r.FinishedAt},
	}
	out.Links.Self = o.publicURL + "/v1/recoveries/" + r.ID
	out.Links.Endpoint = o.publicURL + "/v1/callback-endpoints/" + r.EndpointID
	switch {
	case r.Stopped != "":
		out.State = "stopped"
	case !r.FinishedAt.IsZero():
		out.State = "done"
	}
	return out
}
