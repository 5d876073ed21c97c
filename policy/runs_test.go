package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func runsConfig(rule, run string) (*policy.Config, error) {
	return policy.Parse("config.yaml", []byte(`
callers:
  - {name: ci, key_sha256: `+strings.Repeat("ab", 32)+`, upstreams: [cluster]}
  - {name: bot, key_sha256: `+strings.Repeat("cd", 32)+`, upstreams: [billing]}
people: [{name: ana, email: ana@example.com}, {name: bo, email: bo@example.com}, {name: chen, email: chen@example.com}, {name: dee, email: dee@example.com}, {name: eva, email: eva@example.com}]
groups: [{name: team, members: [ana, bo, chen]}, {name: leads, members: [ana, bo]}, {name: security, members: [dee, eva]}]
upstreams: [{name: cluster, base_url: "https://cluster.internal"}, {name: billing, base_url: "https://billing.internal"}]
rules:
  - {name: reads, match: {methods: [GET]}, action: allow}
  - {name: never, match: {methods: [PATCH]}, action: deny}
  - {name: writes, match: {upstream: cluster, methods: [POST, PUT], path: "/api/{name}"}, `+rule+`}
runs:
  - {`+run+`}
`), nil)
}

func TestRunMustNeedAsMuchAsItsRules(t *testing.T) {
	t.Parallel()
	stage := func(name, need, more string) string { return "{name: " + name + ", need: [" + need + "]" + more + "}" }
	one := func(need, more string) string { return "stages: [" + stage("a", need, more) + "]" }
	two := func(a, b string) string { return "stages: [" + stage("a", a, "") + ", " + stage("b", b, "") + "]" }
	const team1, team2, lead1, security1 = "{from: [team], approvals: 1}", "{from: [team], approvals: 2}", "{from: [leads], approvals: 1}", "{from: [security], approvals: 1}"
	const escalates = ", escalate: [{after: 1h, to: [security], mode: add}]"
	for name, c := range map[string]struct{ rule, run, want string }{
		"the same":            {one(team2, escalates), one(team2, escalates), ""},
		"more approvals":      {one(team1, ""), one(team2, ""), ""},
		"a smaller group":     {one(team1, ""), one(lead1, ""), ""},
		"one stage for two":   {two(team1, security1), one(security1+", "+team1, ""), ""},
		"sets that overlap":   {one(team1+", "+lead1, ""), one(lead1+", "+team1, ""), ""},
		"no escalation":       {one(team1, escalates), one(team1, ""), ""},
		"fewer approvals":     {one(team2, ""), one(team1, ""), "the rule needs 2 approvals from team"},
		"a larger group":      {one(lead1, ""), one(team1, ""), "the rule needs 1 approval from leads"},
		"either group":        {one(team1, ""), one("{from: [team, security], approvals: 2}", ""), "from team"},
		"a missing stage":     {two(team1, security1), one(team2, ""), "from security"},
		"one person for two":  {two(team1, lead1), one(lead1, ""), "besides its others"},
		"a person each stage": {one(team2, ""), "distinct: stage, " + two(team1, team1), "2 approvals from team"},
		"a wider escalation":  {one(team1, ""), one(team1, escalates), "after an escalation"},
		"no passkey":          {"assurance: passkey, " + one(team1, ""), one(team2, ""), "needs a passkey"},
		"a lighter confirm":   {"confirm: code, " + one(team1, ""), "confirm: modal, " + one(team1, ""), "stricter confirmation"},
		"no confirm":          {one(team1, ""), "confirm: none, " + one(team1, ""), "stricter confirmation"},
		"no comment":          {one(team1, ", comment: approve"), one(team2, ""), "needs a comment"},
		"more denials":        {one(team1, ""), one(team1, ", denials: 2"), "1 denial ends a call"},
	} {
		_, err := runsConfig(c.rule, "name: deploy, callers: [ci], covers: [writes], "+c.run)
		if c.want == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, c.want, name)
		}
	}
}

const runStages = "stages: [{name: a, need: [{from: [team], approvals: 1}]}]"

func TestRunMistakes(t *testing.T) {
	t.Parallel()
	for run, want := range map[string]string{
		"name: deploy, callers: [ci], covers: [write]":            `unknown rule "write"`,
		"name: deploy, callers: [ci], covers: [never]":            "a run cannot change that",
		"name: deploy, callers: [ci], covers: [reads]":            "needs no approval",
		"name: deploy, callers: [bot], covers: [writes]":          `no call of caller "bot"`,
		"name: deploy, callers: [cy]":                             `unknown caller "cy"`,
		"name: deploy, callers: []":                               "callers",
		"name: deploy":                                            "callers",
		"name: writes, callers: [ci]":                             "already defined",
		"name: deploy, callers: [ci], max_calls: 5":               "max_calls has no effect",
		"name: deploy, callers: [ci], break_glass: {from: [ana]}": "break_glass",
	} {
		_, err := runsConfig(runStages, run+", "+runStages)
		require.ErrorContains(t, err, want, run)
	}
	for _, stages := range []string{"[]", "[{name: a, need: [{from: [leads], approvals: 3}]}]"} {
		_, err := runsConfig(runStages, "name: deploy, callers: [ci], covers: [writes], stages: "+stages)
		require.Error(t, err, stages)
	}
}

func TestRunPlanShowsWhatItCovers(t *testing.T) {
	t.Parallel()
	c, err := runsConfig(runStages, "name: deploy, callers: [ci], covers: [writes], max_duration: 30m, "+runStages)
	require.NoError(t, err)
	scope := c.PlanRun("ci", "", "deploy", time.Time{}).Run
	require.Equal(t, []any{"POST, PUT on cluster, path /api/{name}", 30 * time.Minute, 100}, []any{scope.Covers[0].String(), scope.MaxDuration, scope.MaxCalls})
	require.Equal(t, approvals.ActionDeny, c.PlanRun("bot", "", "deploy", time.Time{}).Action)
	ci, _ := c.Caller("ci")
	require.Equal(t, []string{"deploy"}, c.Explain(ci, "", approvals.Call{Upstream: "cluster", Method: "PUT", Path: "/api/x"}, time.Time{}).Runs)
}
