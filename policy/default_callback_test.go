package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

const withDefaultCallback = `people: [{name: ana, slack: U0ANA}]
upstreams: [{name: cluster, base_url: "https://cluster.example.com", preset: kubernetes}]
callers:
  - name: bot
    key_sha256: env:BO_KEY_SHA256
    upstreams: [cluster]
    callbacks: {origins: ["https://hooks.example.com"], secret: env:PAYROLL_CALLBACK_SECRET, default: {url: "https://HOOKS.example.com:443/in"}}
rules: [{name: all, match: {}, stages: [{name: a, need: [{from: [ana], approvals: 1}]}]}]
`

func parseEdited(text string, pairs ...string) (*policy.Config, error) {
	return policy.Parse(inputs+"config.yaml", []byte(strings.NewReplacer(pairs...).Replace(text)), getenv)
}

func TestDefaultCallbackIsCheckedWhenTheFileLoads(t *testing.T) {
	t.Parallel()
	for edit, want := range map[string]string{
		`/in?token=x"`:                   "no query",
		`0/in"`:                          "port",
		`/in", events: [ticket.aproved]`: `did you mean "ticket.approved"`,
		`/in", events: [ticket.checked]`: "findings: true",
		`/in", payload: all`:             "thin",
	} {
		_, err := parseEdited(withDefaultCallback, `/in"`, edit)
		require.ErrorContains(t, err, want, edit)
	}
	_, err := parseEdited(withDefaultCallback, "HOOKS.", "other.")
	require.ErrorContains(t, err, "not under an origin")
}

func TestDefaultCallbackHasAResultOnlyOnRequestAndNeverASecret(t *testing.T) {
	t.Parallel()
	callback := func(path string, named *approvals.Callback, pairs ...string) approvals.Callback {
		c, err := parseEdited(withDefaultCallback, pairs...)
		require.NoError(t, err)
		call := approvals.Call{Upstream: "cluster", Method: "POST", Path: "/api/v1/namespaces/shop/" + path}
		return *c.CallbackFor(c.Callers[0], approvals.Submission{Call: call, Callback: named}, approvals.Plan{})
	}
	require.Equal(t, approvals.PayloadThin, callback("pods", nil).Payload)
	require.Equal(t, approvals.PayloadFull, callback("pods", nil, `/in"`, `/in", payload: full`).Payload)
	require.Equal(t, approvals.PayloadThin, callback("secrets", nil, `/in"`, `/in", payload: full`).Payload)
	require.Equal(t, approvals.Callback{URL: "named"}, callback("pods", &approvals.Callback{URL: "named"}))
	require.True(t, callback("pods", &approvals.Callback{URL: "an earlier default", Default: true}).Default)
}

func TestProgramWithARoleNeedsNoAddress(t *testing.T) {
	t.Parallel()
	const text = `people: [{name: ana, slack: U0ANA}, {name: shipper, key_sha256: env:BO_KEY_SHA256}]
upstreams: [{name: crm, base_url: "https://crm.example.com"}]
groups: [{name: staff, slack_usergroup: S0STAFF, enroll: true}, {name: readers, members: [ana, shipper]}]
operators: [readers]
slack: {bot_token: env:SLACK_BOT_TOKEN, signing_secrets: [env:SLACK_SIGNING_SECRET], team_ids: [T0], app_id: A0, channel: C0X}
callers: [{name: office, upstreams: [crm]}]
forms: [{name: f, title: F, for: [staff], caller: office, fields: [{name: a, label: A, type: text}], call: {upstream: crm, method: POST, path: /a, body: {a: "{{ fields.a }}"}}}]
rules: [{name: all, match: {}, stages: [{name: a, need: [{from: [ana], approvals: 1}]}]}]
`
	for _, role := range []string{"operators", "auditors"} {
		c, err := parseEdited(text, "operators", role)
		require.NoError(t, err)
		require.Empty(t, c.Warnings())
		require.NotContains(t, c.ReachableOperators(), "shipper")
	}
	c, err := parseEdited(text, "for: [staff]", "for: [readers]")
	require.NoError(t, err)
	require.ErrorContains(t, c.Warnings(), "second person")
	_, err = parseEdited(text, "from: [ana]", "from: [readers]")
	require.ErrorContains(t, err, "second person")
}
