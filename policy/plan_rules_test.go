package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

const (
	needsOne   = "stages: [{name: one, need: [{from: [team], approvals: 1}]}]"
	needsTwo   = "stages: [{name: two, need: [{from: [team], approvals: 2}]}]"
	withGrants = "grants: {max_duration: 1h, max_calls: 5}, "
	lastRule   = "{name: rest, match: {}, " + needsTwo + "}"
)

// doubtful loads rules for an API. The run "job" covers the named rules, unless covers is "".
func doubtful(t *testing.T, kind, covers string, rules ...string) *policy.Config {
	t.Helper()
	text := "rules:\n  - " + strings.Join(rules, "\n  - ") + "\n"
	if covers != "" {
		text += "runs: [{name: job, callers: [bot], covers: [" + covers + "], " + needsTwo + "}]\n"
	}
	return parse(t, map[string]string{
		"people":    "people: [{name: ana, slack: U0ANA}, {name: bo, slack: U0BO}, {name: chen, slack: U0CHEN}, {name: dee, slack: U0DEE}]\n",
		"groups":    "groups: [{name: team, members: [bo, chen, dee]}]\n",
		"upstreams": apiUpstream(kind, "https://api.internal"), "rules": text,
	})
}

func stageNames(p approvals.Plan) (out []string) {
	for _, s := range p.Stages {
		out = append(out, s.Name)
	}
	return out
}

func TestRunsAndGrantsSpareOnlyTheirOwnRule(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind, match, covered string
		others               []string
	}{
		{"aws/s3", "operation: s3:PutObject", "PUT /victim/k", []string{
			"DELETE /victim?x=1", "PUT /victim?policy=&x=1", "PUT /victim/k?x=1", "POST /victim/k?uploadId=1", "PUT /victim//", "PUT /victim/k/..",
		}},
		{"aws/s3", "operation: s3:DeleteObject", "DELETE /victim/a//b", []string{"POST /victim?delete", "DELETE /victim//", "DELETE /victim/;k"}},
		{"kubernetes", "operation: delete pods", "DELETE /api/v1/namespaces/prod/pods/web", []string{"DELETE /api/v1/namespaces/prod/pods"}},
		{"generic", "methods: [DELETE], path: /zones/example", "DELETE /zones/example", []string{
			"DELETE /zones/example.com", "DELETE /zones/Example", "DELETE /zones/example/", "DELETE /zones//example",
		}},
		{"generic", `path: "/envs/{env}/deploy", when: 'vars.env == "test"'`, "POST /envs/test/deploy", []string{"POST /envs/TEST/deploy"}},
		{"generic", `path: "/zones/{id}"`, "POST /zones/7", []string{"POST /zones/7%2Fpurge"}},
		{"github", "path: /refs/heads%2Ffix", "POST /refs/heads%2Ffix", []string{"POST /refs/heads/fix"}},
	} {
		config := doubtful(t, c.kind, "narrow",
			"{name: narrow, match: {"+c.match+"}, grants: {max_duration: 1h, max_calls: 5, may_differ: [method, operation]}, "+needsOne+"}", lastRule)
		e := explainWire(config, c.covered)
		require.Equal(t, []string{"job"}, e.Runs, c.covered)
		require.NotNil(t, e.Plan.Grants, c.covered)
		for _, call := range c.others {
			e := explainWire(config, call)
			require.Nil(t, config.InRun(e.Plan, "bot", approvals.RunRef{Name: "job"}).InRun, call)
			require.Nil(t, e.Plan.Grants, call)
			require.Contains(t, e.NoGrant, "covers only its own rule", call)
			require.Len(t, e.Plan.Stages, 1, call)
			require.Equal(t, 2, e.Plan.Stages[0].Need[0].Approvals, call)
		}
	}
}

func TestACallPassesWithoutACardIfEveryReadingDoes(t *testing.T) {
	t.Parallel()
	zone := "{name: zone, match: {path: /zones/example}, " + withGrants + needsOne + "}"
	require.Equal(t, []string{"job"}, explainWire(doubtful(t, "generic", "zone, rest", zone, lastRule), "DELETE /zones/Example").Runs)
	require.Empty(t, explainWire(doubtful(t, "generic", "rest", zone, lastRule), "DELETE /zones/Example").Runs)

	allowed := explainWire(doubtful(t, "generic", "zone", zone, "{name: rest, match: {}, action: allow}"), "DELETE /zones/Example")
	require.Equal(t, []string{"job"}, allowed.Runs)
	require.NotNil(t, allowed.Plan.Grants)
	require.Equal(t, `Rule "zone" was added: it matches except for upper and lower case, which some servers ignore. `+
		`Rule "rest" alone would allow the call.`, allowed.Plan.Reason)

	budgeted := doubtful(t, "generic", "", zone, `{name: few, match: {path: "/zones/{id}"}, action: allow, budget: {calls: 5, per: 1h}}`, lastRule)
	require.Equal(t, approvals.ActionAllow, explainWire(budgeted, "DELETE /zones/other").Plan.Action)
	require.Equal(t, approvals.ActionApprove, explainWire(budgeted, "DELETE /zones/Example").Plan.Action)
}

func TestAGrantPinsThePathIfAServerCouldReadOtherValues(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "aws/s3", "", `{name: put, match: {path: "/docs/{dir}/{key...}"}, grants: {max_duration: 1h, max_calls: 5, same: [vars.dir]}, `+needsOne+"}")
	plain := explainWire(c, "PUT /docs/a/x").Plan.Grants.Pinned()
	require.Equal(t, plain, explainWire(c, "PUT /docs/a/b//x").Plan.Grants.Pinned())
	require.Equal(t, append(plain, approvals.PinnedValue{Field: "path", Value: `"/docs/a/../b/x"`}), explainWire(c, "PUT /docs/a/../b/x").Plan.Grants.Pinned())
}

func TestAGrantPinsNoValueThatAnotherRuleRedacts(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "", "{name: test, match: {path: /users/test}, grants: {max_duration: 1h, max_calls: 5, same: [body.pin]}, "+needsOne+"}",
		"{name: rest, match: {}, redact: [body.pin], action: allow}")
	e := explainWire(c, "PUT /users/Test"+jsonBody+`{"pin":"1234"}`)
	require.Nil(t, e.Plan.Grants)
	require.Contains(t, e.NoGrant, "redacts it")
}

func TestADenialOfAnyReadingHolds(t *testing.T) {
	t.Parallel()
	asks := "{name: zone, match: {methods: [DELETE], path: /zones/example}, " + needsOne + "}"
	c := doubtful(t, "generic", "", asks, "{name: never, match: {methods: [DELETE]}, action: deny}")
	require.Equal(t, approvals.ActionApprove, explainWire(c, "DELETE /zones/example").Plan.Action)
	denied := explainWire(c, "DELETE /zones/example.com").Plan
	require.Equal(t, []any{"never", approvals.ActionDeny}, []any{denied.Rule, denied.Action})

	c = doubtful(t, "generic", "", asks, `{name: zones, match: {path: "/zones/{id}"}, action: deny}`, "{name: rest, match: {}, action: allow}")
	require.Equal(t, "zone", explainWire(c, "DELETE /zones/example/").Plan.Rule, "no reading reaches the denial")
	require.Equal(t, "zones", explainWire(c, "DELETE /zones/example.com/").Plan.Rule)
}

func TestRestrictionsAddUp(t *testing.T) {
	t.Parallel()
	const strict = "assurance: passkey, confirm: code, redact: [body.password], sensitive: true, expires_in: 1h, execute_within: 1m, " +
		"on_stale: end, late_approval: on_repeat, idempotency_key: required, stages: [{name: one, comment: approve, need: [{from: [team], approvals: 1}]}]"
	const plain = "redact: [query.token], confirm: none, break_glass: {from: [dee]}, " + needsTwo
	for _, settings := range [][2]string{{strict, plain}, {plain, strict}} {
		c := doubtful(t, "generic", "", "{name: scratch, match: {path: /dbs/scratch}, "+settings[0]+"}", `{name: dbs, match: {path: "/dbs/{id}"}, `+settings[1]+"}")
		p := explainWire(c, "PUT /dbs/scratch.prod"+jsonBody+`{"password":"x"}`).Plan
		require.Equal(t, []string{"dbs", "scratch"}, p.Rules)
		require.Len(t, p.Stages, 1)
		s := p.Stages[0]
		require.Equal(t, []any{2, approvals.AssurancePasskey, approvals.CommentBoth}, []any{s.Need[0].Approvals, s.Assurance, s.Comment})
		require.Equal(t, []any{approvals.ConfirmCode, true, time.Hour, time.Minute, approvals.StaleEnd}, []any{p.Confirm, p.Sensitive, p.ExpiresIn, p.ExecuteWithin, p.OnStale})
		require.ElementsMatch(t, []string{"body.password", "query.token"}, p.Redact)
		require.Nil(t, p.BreakGlass)
		require.True(t, c.WithLateApproval(p, c.Upstreams[0], policy.LateSend).OnRepeat)
	}
}

func TestApproversAreNotAskedTwice(t *testing.T) {
	t.Parallel()
	stage := func(name, from, more string) string {
		return "stages: [{name: " + name + ", need: [{from: [" + from + "}]" + more + "}]"
	}
	const escalates = ", escalate: [{after: 1h, to: [dee]}]"
	for name, c := range map[string]struct {
		added, exact string
		want         []string
		distinct     approvals.Distinct
	}{
		"the same":            {needsOne, needsOne, []string{"one"}, ""},
		"fewer":               {needsOne, needsTwo, []string{"two"}, ""},
		"more":                {needsTwo, needsOne, []string{"added: two"}, ""},
		"a member":            {stage("a", "bo], approvals: 1", ""), needsOne, []string{"added: a"}, ""},
		"other people":        {stage("a", "bo], approvals: 1", ""), stage("b", "chen], approvals: 1", ""), []string{"b", "added: a"}, ""},
		"the same escalation": {stage("a", "bo, chen], approvals: 1", escalates), stage("b", "bo, chen], approvals: 2", escalates), []string{"b"}, ""},
		"a wider escalation":  {stage("a", "bo], approvals: 1", ""), stage("b", "bo], approvals: 1", escalates), []string{"added: a"}, ""},
		"a person both need":  {stage("a", "bo], approvals: 1", ""), stage("b", "bo, chen], approvals: 2", ""), []string{"b", "added: a"}, approvals.DistinctStage},
	} {
		e := explainWire(doubtful(t, "generic", "", "{name: added, match: {path: /a}, "+c.added+"}", "{name: exact, match: {}, "+c.exact+"}"), "POST /A")
		require.Equal(t, c.want, stageNames(e.Plan), name)
		require.Equal(t, c.distinct, e.Plan.Distinct, name)
		require.Empty(t, e.Problem, name)
	}
}

func TestBreakGlassNeedsEveryRuleThatAsks(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "", "{name: added, match: {path: /a}, assurance: passkey, break_glass: {from: [team]}, "+needsOne+"}",
		"{name: exact, match: {}, break_glass: {from: [ana, dee]}, "+needsTwo+"}")
	require.Equal(t, &approvals.BreakGlass{From: []string{"dee"}, Assurance: approvals.AssurancePasskey}, explainWire(c, "POST /A").Plan.BreakGlass)
}

func TestOnlyTheExactRuleDescribesACall(t *testing.T) {
	t.Parallel()
	const call = "DELETE /api/v1/namespaces/prod/pods"
	pod := "{name: pod, match: {operation: delete pods}, summary: {title: Restart one pod}, batch: true, " + needsOne + "}"
	for rest, batched := range map[string]bool{needsTwo: false, "action: allow": false, "batch: true, " + needsTwo: true} {
		c := doubtful(t, "kubernetes", "", pod, "{name: rest, match: {}, "+rest+"}")
		e := explainWire(c, call)
		require.Equal(t, "Delete all pods in prod", e.Summary.Title, rest)
		require.Contains(t, e.Plan.Reason, `Rule "pod" was added: it matches delete pods, which the operation deletecollection pods includes.`)
		e.Plan.Rules = nil // as on a ticket
		stored, reworded := e.Plan, e.Plan
		stored.Added, reworded.Reason = nil, "other words"
		require.Equal(t, batched, c.Batches(approvals.Ticket{Plan: e.Plan}), rest)
		require.Equal(t, batched, c.Batches(approvals.Ticket{Plan: reworded}), rest)
		require.False(t, c.Batches(approvals.Ticket{Plan: stored}), "an older release's plan does not say which rule is the exact one")
	}

	e := explainWire(doubtful(t, "generic", "", "{name: a, match: {path: /a}, preview: {path: /a}, "+needsOne+"}", lastRule), "DELETE /a.json")
	require.Nil(t, e.Plan.Preview)
	require.Equal(t, []policy.Step{
		{Rule: "a", Matched: true, Why: "it matches except for a format suffix such as .json, which many servers ignore"},
		{Rule: "rest", Matched: true, Why: "it is the first rule that matches the call as it is written"},
	}, e.Steps)
}

func TestAScheduledCallIsDeniedIfARuleIsAddedByThen(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "", "{name: night, match: {path: /a, when: 'now.getHours() > 18'}, "+needsOne+"}", lastRule)
	bot, _ := c.Caller("bot")
	require.Contains(t, c.PlanAt(bot, "", wire("POST /A"), noon, noon.Add(8*time.Hour)).Reason, `rule "rest" now, rules ["rest" "night"] then`)
}

func TestADenialHoldsAtTheTimeOfSending(t *testing.T) {
	t.Parallel()
	c := doubtful(t, "generic", "",
		`{name: freeze, match: {path: /deploy, when: 'now.getHours() >= 18'}, action: deny}`,
		`{name: few, match: {path: /refund}, action: allow, budget: {calls: 5, per: 1h}}`,
		`{name: day, match: {path: /deploy, when: 'now.getHours() < 15'}, `+needsOne+"}",
		`{name: late, match: {path: /deploy}, `+needsTwo+"}")
	ticket := approvals.Ticket{Caller: "bot", Call: wire("POST /deploy"), CreatedAt: noon, NotBefore: noon.Add(time.Hour)}
	require.Equal(t, c.Today(ticket), c.AtSend(ticket, noon.Add(4*time.Hour)), "the approvals are those of the submit time")
	frozen := c.AtSend(ticket, noon.Add(6*time.Hour))
	require.Equal(t, []any{"freeze", approvals.ActionDeny}, []any{frozen.Rule, frozen.Action})
	counted := approvals.Ticket{Caller: "bot", Call: wire("POST /refund"), CreatedAt: noon, Plan: explainWire(c, "POST /refund").Plan}
	require.Equal(t, approvals.ActionAllow, c.AtSend(counted, noon.Add(6*time.Hour)).Action, "its budget still covers it")
}
