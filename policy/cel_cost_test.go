package policy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

// large is a call with a long text and a list of n items.
func large(n int) approvals.Call {
	call := customer()
	call.Body = []byte(`{"note":"` + strings.Repeat("a b", 200_000) + `","list":[1` + strings.Repeat(",1", n-1) + `]}`)
	return call
}

// scanning conditions read the whole text for each item. constant ones do not depend on its length.
var (
	scanning = []string{
		`body.note.matches("[a-z ]{1,500}x$")`, `matches(body.note, "[a-z ]{1,500}x$")`, `body.note.matches("([a-z]{1,30} ){1,30}x")`,
		`body.list.all(i, !body.note.matches("x$"))`, `body.list.all(i, size(body.note) > 0)`, `body.list.all(i, body.note.size() > 0)`,
		`body.list.all(i, bytes(body.note) != b"x")`, `body.list.all(i, string(body.note) != "x")`, `body.list.all(i, body.note < "x")`,
		`body.list.all(i, body.note.startsWith("a"))`, `body.list.all(i, !body.note.contains("x"))`,
		`body.list.all(i, body.note.lowerAscii() != "x")`, `body.list.all(i, body.note.charAt(5) != "x")`,
		`body.list.all(i, (body.note + "a") != "x")`, `body.list.all(i, !(body.note in body))`, `body.list.all(i, type(body.note) == string)`,
	}
	constant = []string{
		`body.list.all(i, body.note != "x")`, `body.list.all(i, !body.note.endsWith("x"))`, `body.list.all(i, !(body.note in ["a"]))`,
		`body.list.all(i, body.list + body.list != [body.note])`,
	}
)

// The list is so short that only the cost of scanning the text can reach the limit.
func TestE2EScanningALongTextCountsAsCost(t *testing.T) {
	t.Parallel()
	call := large(500)
	for want, conditions := range map[string][]string{unclear + "it costs too much to evaluate": scanning, "guarded": constant} {
		for _, when := range conditions {
			assert.Equal(t, want, conditionalPlan(t, conditional(t, when), call).Reason, when)
		}
	}
}

// BenchmarkCostlyConditions shows how long a condition runs until it ends or reaches the cost limit.
func BenchmarkCostlyConditions(b *testing.B) {
	call := large(100_000)
	for _, when := range slices.Concat(scanning, constant) {
		b.Run(when, func(b *testing.B) {
			c, err := policy.Parse("config.yaml", []byte(sections(map[string]string{"rules": "rules: [" + guarded(when) + "]\n"})), getenv)
			require.NoError(b, err)
			bot, _ := c.Caller("bot")
			for b.Loop() {
				c.Plan(bot, "", call, noon)
			}
		})
	}
}

func TestAMatchThatWouldTakeLongIsAnError(t *testing.T) {
	t.Parallel()
	for when, reason := range map[string]string{
		`body.note.matches("[a-z ]{1,500}x$")`:          unclear + "it costs too much to evaluate",
		`matches(body.note, "[a-z ]{1,500}x$")`:         unclear + "it costs too much to evaluate",
		`body.note.matches("^a b") && method == "POST"`: "guarded",
	} {
		call := customer()
		call.Body = []byte(`{"note":"` + strings.Repeat("a b", 30_000) + `"}`)
		require.Equal(t, reason, conditionalPlan(t, conditional(t, when), call).Reason, when)
	}
}

// Matches within the limit of one still count against what all of a call's may cost.
func TestMatchesCountAgainstTheBudgetOfTheCall(t *testing.T) {
	t.Parallel()
	call := customer()
	call.Body = []byte(`{"note":"` + strings.Repeat("a b", 30_000) + `"}`)
	var rules []string
	for i := range 12 {
		rules = append(rules, strings.Replace(guarded(`body.note.matches("[0-9]{10}x$") && path != "/`+fmt.Sprint(i)+`"`), "name: guard", fmt.Sprintf("name: g%d", i), 1))
	}
	c := ruled(t, append(rules, "{name: rest, action: allow, match: {}}")...)
	require.Contains(t, conditionalPlan(t, c, call).Reason, "it costs too much to evaluate")
}

// Explain reuses the results of planning. Evaluating a condition twice would double the allocations.
func TestAnExplanationEvaluatesEachConditionOnce(t *testing.T) { //nolint:paralleltest // allocations are counted per process
	call := customer()
	call.Body = []byte("[" + strings.Repeat("1,", 2000) + "1]")
	c := ruled(t, guarded(`body.exists(x, x == -1)`), strings.Replace(guarded(`body.exists(x, x == -2)`), "guard", "second", 1), "{name: rest, action: allow, match: {}}")
	bot, _ := c.Caller("bot")
	planned := testing.AllocsPerRun(1, func() { c.Plan(bot, "", call, noon) })
	explained := testing.AllocsPerRun(1, func() { c.Explain(bot, "", call, noon) })
	require.Less(t, explained, planned*1.25)
}
