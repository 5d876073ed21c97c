package mail_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/jobs/mail"
	"countersign/policy"
)

func TestNoticeOfARunLeadsWithItsScope(t *testing.T) {
	t.Parallel()
	scope := &approvals.RunScope{
		Name: "deploy", MaxCalls: 200, MaxDuration: 30 * time.Minute, Covers: []approvals.RunCover{{Upstreams: []string{"cluster"}, Methods: []string{"PUT"}}},
	}
	ticket := approvals.Ticket{
		Call: approvals.RunRequest{Command: []string{"login", "s3cr3t"}}.Call("deploy"),
		Plan: approvals.Plan{Run: scope, Stages: []approvals.Stage{{Name: "review"}}},
	}
	render := func() mail.Notice {
		return mail.Render(&policy.Config{}, ticket, approvals.Event{}, approvals.Person{Name: "bo"}, mail.Route{})
	}
	require.Equal(t, "Approval needed: Run deploy", render().Subject)
	require.Regexp(t, "^Run deploy\nRun: deploy\nEnforced: Up to 200 calls within 30 min.*\n  PUT on cluster, any path\n", render().Body)
	require.NotContains(t, render().Body, "s3cr3t")
	scope.Covers = nil
	require.Contains(t, render().Body, "Countersign cannot enforce this run")
}
