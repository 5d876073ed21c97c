package history_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"countersign/db/history"
	"countersign/policy"
)

const template = `
revision: $revision
slack: {bot_token: env:BOT, signing_secrets: [env:SIGNING], team_ids: [T0], app_id: A0, channel: $channel}
logins: [{issuer: "https://login.example.com", audience: $audience}]
operators: $operators
people:
  - {name: ana, slack: U0ANA, email: $email, key_sha256: env:PERSON_KEY, login: {issuer: "https://login.example.com", subject: $subject}}
  - {name: bo, slack: U0BO, manager: $manager, away: {until: $until, delegate: cy}}
  - {name: cy, slack: U0CY}
  - {name: dee, slack: U0DEE}
groups:
  - {name: finance, members: $members, hours: {timezone: UTC, from: "09:00", to: "17:00", days: $days}}
  - {name: support, slack_usergroup: $usergroup}
callers:
  - {name: bot, key_sha256: env:CALLER_KEY, owners: $owners, upstreams: [billing], limits: {submit: $submit}}
upstreams:
  - name: billing
    base_url: $base
    credentials: [{header: Authorization, value: env:TOKEN}]
    set_headers: {X-Api-Version: $header}
    idempotent: $idempotent
    retry_on: $retry
rules:
  - {name: small, match: {path: /refunds}, action: allow, budget: {sum: body.amount, max: $max, per: 1h}}
  - name: refund
    match: {path: /refunds, when: $when}
    summary: {title: "Refund {{ body.amount }}", fields: {Customer: $field}}
    expires_in: $expires
    assurance: $assurance
    break_glass: {from: $glass}
    stages:
      - {name: first, need: [{from: [finance], approvals: $quorum}], escalate: [{after: $after, to: [dee]}]}
      - {name: second, need: [{from: [support], approvals: 1}], comment: $comment}
  - {name: rest, match: {}, action: $action}
runs:
  - {name: deploy, callers: [bot], max_duration: $duration, stages: [{name: s, need: [{from: [dee], approvals: 1}]}]}
`

// setting is a variable of the template or of the environment. Each value is given as it is written and as it is shown.
type setting struct {
	path   string
	values [2][2]string
}

func same(a, b string) [2][2]string { return [2][2]string{{a, `"` + a + `"`}, {b, `"` + b + `"`}} }
func raw(a, b string) [2][2]string  { return [2][2]string{{a, a}, {b, b}} }

var settings = map[string]setting{
	"$revision":   {"revision", same("4f2a9c1", "77aa001")},
	"$channel":    {"slack.channel", same("C0ONE", "C0TWO")},
	"$audience":   {"logins.https://login.example.com.audience", same("gate", "other")},
	"$operators":  {"operators", raw(`["ana"]`, `["ana","cy"]`)},
	"$email":      {"people.ana.email", same("ana@example.com", "a@example.com")},
	"$subject":    {"people.ana.login", [2][2]string{{"s1", `["https://login.example.com s1"]`}, {"s2", `["https://login.example.com s2"]`}}},
	"$manager":    {"people.bo.manager", same("ana", "cy")},
	"$until":      {"people.bo.away.until", same("2030-01-01T00:00:00Z", "2030-02-01T00:00:00Z")},
	"$members":    {"groups.finance.members", raw(`["ana","bo","cy"]`, `["ana","cy","dee"]`)},
	"$days":       {"groups.finance.hours.days", [2][2]string{{"[sun]", `["Sunday"]`}, {"[mon, sun]", `["Monday","Sunday"]`}}},
	"$usergroup":  {"groups.support.slack_usergroup", same("S0ONE", "S0TWO")},
	"$owners":     {"callers.bot.owners", [2][2]string{{"[]", "none"}, {"[bo]", `["bo"]`}}},
	"$submit":     {"callers.bot.limits.submit", same("10/s", "10/m")},
	"$base":       {"upstreams.billing.base_url", same("https://one.example.com", "https://two.example.com")},
	"$header":     {"upstreams.billing.set_headers.X-Api-Version", same("v1", "v2")},
	"$idempotent": {"upstreams.billing.idempotent", raw("false", "true")},
	"$retry":      {"upstreams.billing.retry_on", [2][2]string{{"[]", "none"}, {"[429]", `["429"]`}}},
	"$max":        {"rules.small.budget.max", same("1000", "5000")},
	"$when":       {"rules.refund.match.when", same("body.amount > 100", "body.amount > 500")},
	"$field":      {"rules.refund.summary.fields.Customer.value", same("body.customer", "body.name")},
	"$expires":    {"rules.refund.expires_in", same("1d", "5d")},
	"$assurance":  {"rules.refund.assurance", [2][2]string{{"none", "none"}, {"passkey", `"passkey"`}}},
	"$glass":      {"rules.refund.break_glass.from", raw(`["ana"]`, `["finance"]`)},
	"$quorum":     {"rules.refund.stages.first.need.1.approvals", raw("1", "2")},
	"$after":      {"rules.refund.stages.first.escalate.1.after", same("1h", "2h30m")},
	"$comment":    {"rules.refund.stages.second.comment", same("deny", "both")},
	"$action":     {"rules.rest.action", same("deny", "allow")},
	"$duration":   {"runs.deploy.max_duration", same("30m", "1h")},
	"TOKEN":       {"upstreams.billing.credentials.Authorization.value", raw("token-one", "token-two")},
	"BOT":         {"slack.bot_token", raw("xoxb-one", "xoxb-two")},
	"CALLER_KEY":  {"callers.bot.keys.1.sha256", raw(strings.Repeat("1a", 32), strings.Repeat("2b", 32))},
	"PERSON_KEY":  {"people.ana.keys.1.sha256", raw(strings.Repeat("3c", 32), strings.Repeat("4d", 32))},
}

// version returns the settings of the template. chosen has the index of each value; edits are pairs of texts.
func version(t require.TestingT, chosen map[string]int, edits ...string) []byte {
	text, env := strings.NewReplacer(edits...).Replace(template), map[string]string{"SIGNING": "signing-secret"}
	for name, s := range settings {
		env[name] = s.values[chosen[name]][0]
		if strings.HasPrefix(name, "$") {
			text = strings.ReplaceAll(text, name, env[name])
		}
	}
	c, err := policy.Parse("c.yaml", []byte(text), func(name string) string { return env[name] })
	require.NoError(t, err)
	return c.Settings([]byte("key"))
}

func described(t require.TestingT, before, after []byte) (lines []string, summary string) {
	changes, err := history.Compare(before, after)
	require.NoError(t, err)
	for _, c := range changes {
		lines = append(lines, c.Setting()+": "+c.Describe())
	}
	return lines, history.Summarize(changes).String()
}

func TestE2EOneChangedSettingIsTheOnlyChange(t *testing.T) {
	t.Parallel()
	names := slices.Sorted(maps.Keys(settings))
	rapid.Check(t, func(t *rapid.T) {
		chosen := make(map[string]int)
		for _, name := range names {
			chosen[name] = rapid.IntRange(0, 1).Draw(t, name)
		}
		before := version(t, chosen)
		for _, name := range rapid.SliceOfN(rapid.SampledFrom(names), 3, 3).Draw(t, "changed") {
			s, was := settings[name], chosen[name]
			chosen[name] = 1 - was
			after := version(t, chosen)
			want := fmt.Sprintf("%s: %s → %s", s.path, s.values[was][1], s.values[1-was][1])
			if !strings.HasPrefix(name, "$") {
				want = s.path + ": changed"
			}
			lines, summary := described(t, before, after)
			require.Equal(t, []string{want}, lines)
			require.NotContains(t, summary, ";")
			require.NotContains(t, summary, "@")
			before = after
		}
	})
}

func TestLayoutIsNoChange(t *testing.T) {
	t.Parallel()
	require.Equal(t, version(t, nil), version(t, nil, "expires_in: $expires", "expires_in: 24h # a day", "upstreams: [billing]", "upstreams: billing",
		"  - {name: cy, slack: U0CY}\n  - {name: dee, slack: U0DEE}", "  - {slack: U0DEE, name: dee}\n  - {name: cy, slack: U0CY}"))
}

func TestAddedRemovedAndMovedItems(t *testing.T) {
	t.Parallel()
	small := "  - {name: small, match: {path: /refunds}, action: allow, budget: {sum: body.amount, max: $max, per: 1h}}\n"
	lines, summary := described(t, version(t, nil), version(t, nil, small, "", "  - {name: rest,", small+"  - {name: new, match: {path: /new}, action: deny}\n  - {name: rest,",
		"  - {name: dee,", "  - {name: eve@example.com, slack: U0EVE}\n  - {name: dee,", "\nruns:", "\nx-runs:"))
	require.Len(t, lines, 4)
	require.Equal(t, `people.eve@example.com: added: {"name":"eve@example.com","slack":"U0EVE"}`, lines[0])
	require.Equal(t, `rules.(order): ["small","refund","rest"] → ["refund","small","rest"]`, lines[1])
	require.Contains(t, lines[2], `rules.new: added after small: {"action":"deny"`)
	require.Contains(t, lines[3], `runs.deploy: removed: {`)
	require.Equal(t, "rules added: new; runs removed: deploy; people added: 1 not named here; rules reordered", summary)
}

func TestChangesOfAHugePolicyAreBounded(t *testing.T) {
	t.Parallel()
	var people, names []string
	for i := range 1000 {
		people, names = append(people, fmt.Sprintf("  - {name: p%03d, slack: U0P%d}\n", i, i)), append(names, fmt.Sprintf("p%03d", i))
	}
	with := func(members []string) []byte {
		return version(t, nil, "people:\n", "people:\n"+strings.Join(people, ""), "$members", "["+strings.Join(members, ", ")+"]")
	}
	_, summary := described(t, version(t, nil), with(names[:500]))
	require.Contains(t, summary, "p019, and 980 more")
	lines, _ := described(t, with(names[:500]), with(names[1:501]))
	require.Equal(t, []string{`groups.finance.members: ["…","p000"] → ["…","p500"]`}, lines)
}
