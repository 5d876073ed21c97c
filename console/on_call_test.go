package console_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/console"
	"countersign/policy"
)

func TestDecisionChecksWhoIsOnCall(t *testing.T) {
	t.Parallel()
	var fresh atomic.Pointer[policy.Config] // nil: PagerDuty fails
	h := setup(t, func(_ *house, c *console.Config) {
		c.OnCall = func(context.Context, approvals.Ticket, string) (*policy.Config, error) {
			if config := fresh.Load(); config != nil {
				return config, nil
			}
			return nil, errors.New("status 500")
		}
	})
	h.reload(t, strings.Replace(configuration, "members: [ana, bo, chen]}", "pagerduty: {schedule: P1}}\npagerduty: {token: env:T}", 1))
	onCall := func(emails ...string) *policy.Config {
		return h.policy().With(policy.Facts{Groups: map[string]policy.SlackGroup{"pagerduty:P1": {ID: "pagerduty:P1", Members: emails}}})
	}
	cached := onCall("bo@example.com")
	h.mu.Lock()
	h.config = cached
	h.mu.Unlock()
	id, bo := h.submit(t, "/transfers", "").ID, h.as(t, "bo")
	deny := func() string {
		return bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "deny", "comment", "not needed")).body
	}

	require.Contains(t, deny(), "PagerDuty did not say who is on call")
	fresh.Store(onCall("chen@example.com"))
	require.Contains(t, deny(), "bo@example.com is not on call")
	require.Empty(t, h.ticket(t, id).Decisions)
	fresh.Store(cached)
	deny()
	require.Equal(t, approvals.Denied, h.ticket(t, id).State)
}
