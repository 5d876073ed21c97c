package history_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/history"
)

func TestApprovers(t *testing.T) {
	t.Parallel()
	settings := version(t, nil, "slack_usergroup: $usergroup}", "slack_usergroup: $usergroup, enroll: true}\n  - {name: duty, pagerduty: {schedule: P123ABC}}",
		"\nrules:", "\npagerduty: {token: env:TOKEN}\nrules:", "to: [dee]", `to: [duty, "requester:manager"]`, "$glass", "[bo]")
	list := func(recorded map[string]audit.GroupMembers, at time.Time) (out []string) {
		rows, err := history.Approvers(settings, recorded, at)
		require.NoError(t, err)
		for _, a := range rows {
			out = append(out, strings.Join([]string{a.Rule, a.Stage, a.Needs, a.Person, a.Group, a.Note}, "|"))
		}
		return out
	}
	away := time.Date(2029, 1, 1, 0, 0, 0, 0, time.UTC)
	require.Equal(t, []string{
		"small|||||the rule allows calls without approval, within a budget",
		"refund|first|1 of finance|ana|finance|",
		"refund|first|1 of finance|cy|finance|in place of bo, who was away",
		"refund|first|1 of finance|cy|finance|",
		"refund|first|after 1h, as well||duty|the people on call in the PagerDuty schedule P123ABC",
		"refund|first|after 1h, as well|||the requester's manager",
		"refund|second|1 of support||support|the members of the Slack user group S0ONE, which were not known yet",
		"refund|(break glass)|1 alone|bo||",
		"deploy|s|1 of dee|dee||",
	}, list(map[string]audit.GroupMembers{"support": {UserGroup: "S0EARLIER", People: []string{"ana"}}}, away))

	later := list(map[string]audit.GroupMembers{
		"support":           {UserGroup: "S0ONE", People: []string{"ana", "dee", "removed", "slack:U0SAM"}},
		audit.InactiveGroup: {People: []string{"dee"}},
	}, away.AddDate(2, 0, 0))
	require.Contains(t, later, "refund|first|1 of finance|bo|finance|")
	require.Equal(t, []string{
		"refund|second|1 of support|ana|support|", "refund|second|1 of support|slack:U0SAM|support|",
		"refund|(break glass)|1 alone|bo||", "deploy|s|1 of dee|||no one: dee was inactive or away",
	}, later[6:])
}
