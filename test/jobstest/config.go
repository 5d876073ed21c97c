package jobstest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

const (
	CallbackSecret = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz" //nolint:gosec // made up
	CallerName     = "payroll-bot"
	// patience is longer than River's scheduler takes to notice a job that is due.
	Patience = 2 * time.Minute
)

// Shape holds the settings in which the tests' configurations differ.
type Shape struct {
	Upstream, Receiver string // base URLs
	Timeout            time.Duration
	Idempotent         bool
	Caller             string   // "" for payroll-bot
	Members            string   // of group security; "" for ana, bo, chen
	Name               string   // of the upstream; "" for billing
	Credential         string   // "" for env:BILLING_TOKEN
	OtherOrigin        bool     // callbacks go elsewhere now
	Headers            string   // the upstream's request_headers; "" for the default
	Need               string   // of the rule that asks; "" for one of group security
	More, Stage        string   // a further field of that rule, and of its stage
	Slack              string   // further fields of Slack
	Ana, Bo            string   // further fields of people
	Denied             bool     // a new rule denies DELETE
	Asked              bool     // a new rule requires approval for GET
	Swap               []string // pairs of old and new text to replace in the file
}

func Or(s, otherwise string) string {
	if s == "" {
		return otherwise
	}
	return s
}

func (s Shape) YAML() string {
	origin := s.Receiver
	if s.OtherOrigin {
		origin = "http://localhost:1"
	}
	headers := ""
	if s.Headers != "" {
		headers = ", request_headers: [" + s.Headers + "]"
	}
	more := ""
	if s.More != "" {
		more = "\n    " + s.More
	}
	name := Or(s.Name, "billing")
	return strings.NewReplacer(s.Swap...).Replace(fmt.Sprintf(`
slack: {bot_token: "env:BOT", signing_secrets: ["env:SIGNING"], team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: "#approvals"%[17]s}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
callers:
  - {name: %[1]s, key_sha256: %[2]s, owners: [dora], upstreams: [%[3]s], callbacks: {verification: waived, origins: ["%[4]s"], secret: "env:CALLBACK"}}
people:
  - {name: ana, slack: U0ANA%[12]s}
  - {name: bo, slack: U0BO%[13]s}
  - {name: chen, slack: U0CHEN}
  - {name: dora, slack: U0DORA}
  - {name: fay, slack: U0FAY}
  - {name: gil, slack: U0GIL}
  - {name: hal, slack: U0HAL}
groups: [{name: security, members: [%[5]s]}]
upstreams:
  - {name: %[3]s, base_url: "%[6]s", timeout: %[7]dms, idempotent: %[8]t, credentials: {header: Authorization, value: "%[9]s"}%[10]s}
rules:%[11]s
  - {name: read-only, match: {upstream: %[3]s, methods: [GET]}, action: allow}
  - {name: no-patch, match: {upstream: %[3]s, methods: [PATCH]}, action: deny, reason: never}
  - name: ask
    match: {upstream: %[3]s}%[14]s
    stages: [{name: security, need: [%[15]s]%[16]s}]
`, Or(s.Caller, CallerName), strings.Repeat("ab", 32), name, origin, Or(s.Members, "ana, bo, chen"), s.Upstream,
		max(s.Timeout, 100*time.Millisecond).Milliseconds(), s.Idempotent, Or(s.Credential, "env:BILLING_TOKEN"), headers, s.first(name),
		s.Ana, s.Bo, more, Or(s.Need, "{from: [security], approvals: 1}"), s.Stage, s.Slack))
}

// first is the rule before all others.
func (s Shape) first(upstream string) string {
	switch {
	case s.Denied:
		return "\n  - {name: closed, match: {upstream: " + upstream + ", methods: [DELETE]}, action: deny, reason: closed}"
	case s.Asked:
		return "\n  - {name: asked, match: {upstream: " + upstream + ", methods: [GET], path: \"/customers/{id}\"}, " +
			"stages: [{name: security, need: [{from: [security], approvals: 1}]}]}"
	}
	return ""
}

func (s Shape) Config(tb testing.TB) *policy.Config {
	tb.Helper()
	c, err := policy.Parse("test.yaml", []byte(s.YAML()), Getenv)
	require.NoError(tb, err, "load the test's configuration")
	return c
}

func Getenv(name string) string {
	return map[string]string{
		"BOT": "xoxb-emulator", "SIGNING": "emulator-signing-secret", "CALLBACK": CallbackSecret,
		"CALLBACK_OLD": "whsec_b2xkb2xkb2xkb2xkb2xkb2xkb2xkb2xk", "CALLBACK_NEXT": "whsec_bmV4dG5leHRuZXh0bmV4dG5leHRuZXh0",
		"BILLING_TOKEN": "Bearer first", "OTHER_TOKEN": "Bearer second",
	}[name]
}
