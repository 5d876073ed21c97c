package console_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestEnrolledPeopleAreShownByTheirSlackNames(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "members: [ana, bo, chen]}", "slack_usergroup: S0SEC, enroll: true}", 1)+
		"slack: {bot_token: env:T, signing_secrets: [env:S], team_ids: [T0], app_id: A0, channel: C0X}\n")
	enrolled := h.policy().With(policy.Facts{
		Groups: map[string]policy.SlackGroup{"S0SEC": {ID: "S0SEC", Members: []string{"U0KIM", "U0LEE"}}},
		Users: map[string]policy.SlackUser{
			"U0KIM": {ID: "U0KIM", TeamID: "T0", Name: "Kim <b>", Email: "kim@example.com"},
			"U0LEE": {ID: "U0LEE", TeamID: "T0", Name: "Lee", Email: "lee@example.com"},
		},
	})
	h.mu.Lock()
	h.config = enrolled
	h.mu.Unlock()
	id := h.submit(t, "/refunds", "").ID
	h.vote(t, id, "slack:U0KIM", approvals.Approve)
	page := h.as(t, "vera").get("/console/t/" + id).body
	require.Contains(t, page, "<b>Kim &lt;b&gt; (Slack)</b> approved")
	require.NotContains(t, page, "slack:U0")
	require.Contains(t, h.as(t, "vera").get("/console/tickets.csv").body, "Kim <b> (Slack)", "Tickets and Current access have the same rows")
}
