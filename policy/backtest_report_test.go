package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
	"countersign/policy/backtest"
)

// posted returns the report on calls to some paths, an hour apart, which were made under one policy and are evaluated
// with another.
func posted(t *testing.T, old, candidate *policy.Config, paths ...string) backtest.Report {
	t.Helper()
	r, b := &recorder{t: t, old: old}, policy.NewBacktest(policy.BacktestConfig{Candidate: candidate})
	for _, path := range paths {
		b.Add(r.call("POST", path, approvals.Succeeded))
	}
	return b.Report()
}

func TestBacktestReportsChangedApproversButNotChangedTimes(t *testing.T) {
	t.Parallel()
	const text = "- {name: r, match: {}, distinct: ticket, assurance: passkey, break_glass: {from: [eva]}, stages: [{name: one, " +
		"need: [{from: [bo, chen], approvals: 1}], denials: 1, comment: both, escalate: [{after: 1h, to: [dora, eva]}]}]}\n"
	old := backtestPolicy(t, text)
	for change, same := range map[[2]string]int{
		{"1h", "2h, off_hours: true"}: 1, {"dora, eva", "eva, dora"}: 1, {"bo, chen", "chen, bo"}: 1,
		{"dora, eva", "dora"}: 0, {"[eva]", "[dora]"}: 0, {"denials: 1", "denials: 2"}: 0, {"both", "never"}: 0, {"ticket", "stage"}: 0, {"passkey", "none"}: 0,
	} {
		assert.Equal(t, same, posted(t, old, backtestPolicy(t, strings.Replace(text, change[0], change[1], 1)), "/").Same, change)
	}
}

func TestBacktestPutsWhatIsLooserFirstAndThenWhatIsFrequent(t *testing.T) {
	t.Parallel()
	got := posted(t, backtestPolicy(t, oldRules), backtestPolicy(t, `
- {name: a, match: {path: /a}, action: deny}
- {name: b, match: {path: /b}, stages: [{name: one, need: [{from: [eva], approvals: 1}]}]}
- {name: c, match: {path: /c}, action: allow}
- {name: d, match: {path: /d}, action: allow}
- {name: e, match: {path: /e}, action: allow}
`), strings.Fields("/a /a /a /a /b /b /b /c /d /e /e")...)
	var lines []string
	for _, c := range got.Changes {
		lines = append(lines, fmt.Sprintf("%s %s %d/%d", c.Direction, c.After.Rule, len(c.Examples), c.Calls))
	}
	require.Equal(t, []string{"looser e 2/2", "looser c 1/1", "looser d 1/1", "different b 3/3", "stricter a 3/4"}, lines)
}

func TestBacktestKnowsWhoWasAwayAtEachCall(t *testing.T) {
	t.Parallel()
	c := parse(t, map[string]string{
		"people": people("{name: dee, slack: U0DEE, away: {until: '" + noon.Add(4*time.Hour).Format(time.RFC3339) + "'}}"),
		"rules":  "rules: [" + numbered(2, "{name: r#, match: {path: /#}, expires_in: 1m, stages: [{name: one, need: [{from: [dee], approvals: 1}]}]}") + "]\n",
	})
	var lines []string
	for _, one := range posted(t, c, c, "/1", "/2", "/2", "/1", "/2").Impossible {
		lines = append(lines, fmt.Sprintf("%s %d/%d", one.Rule, len(one.Examples), one.Calls))
	}
	require.Equal(t, []string{"r2 2/2", "r1 1/1"}, lines)
}

func TestBacktestCountsStagesThatDependOnOnePerson(t *testing.T) {
	t.Parallel()
	c := backtestPolicy(t, "- {name: r, match: {}, distinct: stage, stages: ["+numbered(2, "{name: s#, need: [{from: [eva], approvals: 1}]}")+
		", {name: last, need: [{from: [oncall], approvals: 1}]}]}\n")
	require.Equal(t, []backtest.Workload{{Person: "eva", AtLeast: 2, AtMost: 3, Share: 2.5}, {Person: "dora", AtMost: 1, Share: 0.5}}, posted(t, c, c, "/").Approvals)
	c = backtestPolicy(t, "- {name: r, match: {}, stages: [{name: s, need: [{from: [bo], approvals: 1}, {from: [oncall], approvals: 1}]}]}\n")
	require.Equal(t, []backtest.Workload{
		{Person: "bo", AtLeast: 1, AtMost: 1, Share: 1}, {Person: "dora", AtMost: 1, Share: 0.5}, {Person: "eva", AtMost: 1, Share: 0.5},
	}, posted(t, c, c, "/").Approvals)
}
