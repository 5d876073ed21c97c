package checks_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
)

func TestObstacleSaysWhyNoOneCanApprove(t *testing.T) {
	t.Parallel()
	bound := func(body string, plan approvals.Plan) approvals.Ticket {
		ticket := approvals.Ticket{Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds", Body: []byte(body)}, Plan: plan}
		ticket.Digest = ticket.Binding(plan.UpstreamDigest).Digest()
		return ticket
	}
	redacts := approvals.Plan{Redact: []string{"body.ssn"}}
	sound := bound(`{"ssn":"1"}`, redacts)
	require.Empty(t, checks.Obstacle(describe.Subject{Ticket: sound}))

	erased, changed := sound, sound
	erased.ShreddedAt, changed.Call.Path = time.Unix(1, 0), "/payouts"
	for name, c := range map[string]struct {
		subject describe.Subject
		want    string
	}{
		"erased":       {describe.Subject{Ticket: erased}, "erased"},
		"changed":      {describe.Subject{Ticket: changed, Unconfirmed: true}, "does not match the fingerprint"},
		"moved":        {describe.Subject{Ticket: sound, Moved: true}, "changed after the call was submitted"},
		"unconfirmed":  {describe.Subject{Ticket: sound, Unconfirmed: true}, checks.Unconfirmed},
		"broken body":  {describe.Subject{Ticket: bound(`{"ssn":`, redacts), Unconfirmed: true}, "could not be located"},
		"unknown rule": {describe.Subject{Ticket: bound("", approvals.Plan{Redact: []string{"everything.ssn"}})}, "could not be located"},
		"broken run":   {describe.Subject{Ticket: bound("[", approvals.Plan{Run: &approvals.RunScope{}})}, "could not be located"},
	} {
		require.Contains(t, checks.Obstacle(c.subject), c.want, name)
	}
}
