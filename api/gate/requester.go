package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/policy"
)

// requester is the person on whose behalf a call is made. The zero value is no one.
type requester struct {
	name  string
	proof *approvals.RequesterProof
	// refusal says what is wrong with on_behalf_of, or is "".
	refusal string
}

// findRequester resolves on_behalf_of. A token's claim decides who the requester is, also for the calls of its run. The
// person of any other run is only the default. findRequester may add an account's facts to c.Config.
func (g *Gate) findRequester(ctx context.Context, c *Client, caller policy.Caller, stated string) (requester, error) {
	var given requester
	switch {
	case caller.Person != "":
		given = requester{name: caller.Person, proof: approvals.OwnRequest(caller.Person, "")}
	case c.Requester != nil && c.Requester.Refusal != "":
		if err := c.Config.CheckUnknown(c.Requester.Proof.Issuer + " " + c.Requester.Proof.ID); err != nil {
			return requester{}, err
		}
		return requester{}, problem.New(problem.ValidationFailed, "%s", c.Requester.Refusal)
	case c.Requester != nil:
		given = requester{name: c.Requester.Person, proof: &c.Requester.Proof}
	case c.Run != nil:
		given = requester{name: c.Run.OnBehalfOf, proof: c.Run.Plan.RequesterProof}
	}
	who := cmp.Or(stated, given.name)
	if err := g.lookUpRequester(ctx, c, caller, who); err != nil {
		return requester{}, err
	}
	name, err := c.Config.RequesterOf(caller, who)
	switch {
	case given.proof != nil && caller.Person == "" && stated != "" && name != given.name:
		return requester{refusal: fmt.Sprintf("is not a known name of the token's person; its %s names %s as the requester, so leave this out", given.proof.Claim, given.name)}, nil
	case err != nil:
		return requester{refusal: err.Error()}, c.Config.CheckUnknown(who) // a refusal is reported with the other fields
	}
	return requester{name: name, proof: given.proof}, nil
}

// slackError is an error of Slack's client, which this package does not import.
type slackError interface {
	error
	SlackCode() string
	SlackRetryAfter() time.Duration
}

// lookUpRequester asks Slack about a requester whom the configuration does not know.
func (g *Gate) lookUpRequester(ctx context.Context, c *Client, caller policy.Caller, who string) error {
	if caller.Requesters != policy.RequestersSlack || g.WithRequester == nil || len(who) > approvals.MaxName {
		return nil
	}
	if _, known := policy.PersonOf(c.Config.Directory(), who); known {
		return nil
	}
	config, err := g.WithRequester(ctx, c.Config, who)
	failure, fromSlack := errors.AsType[slackError](err)
	if fromSlack && failure.SlackCode() == "missing_scope" {
		return problem.List(problem.ValidationFailed, []problem.Item{{
			Pointer: "#/on_behalf_of", Detail: "cannot be looked up; an operator must give the Slack app the scope users:read.email",
		}})
	}
	if err != nil {
		wait := 5 * time.Second
		if fromSlack {
			wait = max(wait, failure.SlackRetryAfter())
		}
		return problem.New(problem.Unavailable, "the person in on_behalf_of cannot be looked up in Slack now, so nothing was submitted; try again").
			RetryAfter(wait).Because(err)
	}
	c.Config = config
	return nil
}
