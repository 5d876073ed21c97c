package api

import (
	"fmt"
	"regexp"

	"github.com/labstack/echo/v4"

	"countersign/api/actions"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/callbacks"
)

var recoveryID = regexp.MustCompile(`^rec_[0-9a-hjkmnp-tv-z]{26}$`)

// recoveryPause is the Retry-After of a running recovery, in seconds.
const recoveryPause = 2

// RecoverCallbackEndpoint starts a background job that resends an endpoint's missed deliveries.
func (o operations) RecoverCallbackEndpoint(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	var body RecoverRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	s, err := o.parseRange(body.Since, body.Until, body.States)
	if err != nil {
		return err
	}
	e, err := o.managedEndpoint(ctx, x, id)
	if err != nil {
		return err
	}
	if err := actions.CheckRedelivery(x.Config, e); err != nil {
		return err
	}
	if err := o.limitEndpoint(e); err != nil {
		return err
	}
	begun, err := o.store.BeginRecovery(ctx, callbacks.Recovery{EndpointID: e.ID, Since: s.since, Until: s.until, States: s.states, Actor: x.Actor()})
	if err != nil {
		return fmt.Errorf("recover endpoint %s: %w", e.ID, err)
	}
	a := acceptedResponse(o.showRecovery(begun))
	a.setRetryAfter(recoveryPause)
	a.header.Set("Location", "/v1/recoveries/"+begun.ID)
	return a.write(c.Response())
}

// GetRecovery returns the progress of a recovery.
func (o operations) GetRecovery(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	none := problem.New(problem.NotFound, "there is no such recovery")
	if !recoveryID.MatchString(id) {
		return none
	}
	found, err := o.store.Recovery(ctx, id)
	if approvals.ErrorCode(err) == approvals.CodeNotFound {
		return none
	}
	if err != nil {
		return fmt.Errorf("read recovery %s: %w", id, err)
	}
	if _, err := o.endpoint(ctx, x, found.EndpointID); err != nil {
		if problem.Of(err).Code == problem.NotFound {
			return none
		}
		return err
	}
	a := privateResponse(o.showRecovery(found))
	if found.FinishedAt.IsZero() {
		a.setRetryAfter(recoveryPause)
	}
	return a.write(c.Response())
}

func (o operations) showRecovery(r callbacks.Recovery) Recovery {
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
