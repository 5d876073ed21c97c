package console_test

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/console"
	"countersign/approvals"
	"countersign/policy"
)

func TestE2EDecisionChecksWhoIsOnCall(t *testing.T) {
	t.Parallel()
	var fresh atomic.Pointer[policy.Config] // nil: PagerDuty fails
	h := setup(t, func(_ *fixture, c *console.Config) {
		c.OnCall = func(context.Context, approvals.Ticket, string) (*policy.Config, error) {
			if config := fresh.Load(); config != nil {
				return config, nil
			}
			return nil, errors.New("status 500")
		}
	})
	h.reload(t, strings.NewReplacer(
		"members: [ana, bo, chen]}", "pagerduty: {schedule: P1}}\npagerduty: {token: env:T}", "confirm: code", "batch: true",
	).Replace(configuration))
	onCall := func(emails ...string) *policy.Config {
		return h.policy().With(policy.Facts{Groups: map[string]policy.SlackGroup{"pagerduty:P1": {ID: "pagerduty:P1", Members: emails}}})
	}
	cached := onCall("bo@example.com")
	h.mu.Lock()
	h.config = cached
	h.mu.Unlock()
	h.submit(t, "/transfers", "") // a second call, so that the inbox lists a batch
	id, bo := h.submit(t, "/transfers", "").ID, h.as(t, "bo")
	deny := func() string {
		return bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "deny", "comment", "not needed")).body
	}

	row := regexp.MustCompile(`name="row" id="[^"]+" value="([^"]+)"`).FindStringSubmatch(bo.get("/console/").body)
	require.NotNil(t, row, "the inbox lists the call")
	denySelected := func() string {
		return bo.post("/console/", with(bo.form(id), "verdict", "deny", "comment", "not needed", "row", row[1])).body
	}
	require.Contains(t, denySelected(), "PagerDuty did not say who is on call")
	require.Contains(t, deny(), "PagerDuty did not say who is on call")
	fresh.Store(onCall("chen@example.com"))
	require.Contains(t, deny(), "bo@example.com is not on call")
	require.Contains(t, denySelected(), "you are not an approver")
	require.Empty(t, h.ticket(t, id).Decisions)
	fresh.Store(cached)
	deny()
	require.Equal(t, approvals.Denied, h.ticket(t, id).State)
}
