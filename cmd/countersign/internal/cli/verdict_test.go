package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

const verdictConfig = `
server: {listen: "127.0.0.1:1", drain: 1s}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
callers:
  - {name: bot, key_sha256: %s, owners: [ana], upstreams: [billing]}
people:
  - {name: ana, slack: U02ANA}
  - {name: bo, slack: U02BO}
upstreams:
  - {name: billing, base_url: %q, methods: [GET, POST], request_headers: [content-type, "x-amz-*"]}
rules:
  - {name: later, match: {path: /later, when: 'now > timestamp("%s")'}, action: deny, reason: too late}
  - {name: public, match: {when: '"x-amz-acl" in headers'}, action: deny, reason: nothing is public}
  - name: large
    match: {methods: [POST], path: /refunds, when: body.amount > 1000}
    stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]
  - {name: rest, match: {upstream: billing}, action: allow}
`

// triedCall is one call, in a form from which every entry point's input can be made.
type triedCall struct{ method, path, header, value, body string }

func (c triedCall) fields() map[string]any {
	out := map[string]any{"upstream": "billing", "method": c.method, "path": c.path}
	if c.header != "" {
		out["headers"] = map[string]string{c.header: c.value}
	}
	switch {
	case json.Valid([]byte(c.body)):
		out["body"] = json.RawMessage(c.body)
	case c.body != "":
		out["body"] = c.body
	}
	return out
}

// verdictOf reduces a decision to "deny" for a call that is not sent, or to its action and rule.
func verdictOf(action, rule any) string {
	if action == "deny" {
		return "deny"
	}
	return fmt.Sprint(action, " by ", rule)
}

func marshal(t *testing.T, v any) []byte {
	t.Helper()
	raw, err := json.Marshal(v)
	require.NoError(t, err)
	return raw
}

// serviceVerdict reads the response to a submit or an explain.
func serviceVerdict(t *testing.T, a answer) string {
	t.Helper()
	if a.status == http.StatusUnprocessableEntity || a.status == http.StatusForbidden {
		return "deny"
	}
	require.Less(t, a.status, 300, "%s", a.body)
	got := document(t, string(a.body))
	if got["action"] == nil {
		state, _ := got["state"].(string)
		got["action"] = cmp.Or(map[string]string{"denied": "deny", "pending": "approve"}[state], "allow")
	}
	return verdictOf(got["action"], got["rule"])
}

func (s served) proxyVerdict(t *testing.T, c triedCall) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), c.method, s.base, strings.NewReader(c.body))
	require.NoError(t, err)
	req.URL.Opaque = "/proxy/billing" + c.path // sent as it is written
	req.Header.Set("Authorization", "Bearer "+apiKey)
	if c.body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.header != "" {
		req.Header.Set(c.header, c.value)
	}
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	if id := res.Header.Get("Countersign-Ticket"); id != "" {
		return serviceVerdict(t, s.get(t, "/v1/tickets/"+id))
	}
	return serviceVerdict(t, answer{status: res.StatusCode})
}

func explainVerdict(t *testing.T, config string, c triedCall) string {
	t.Helper()
	args := []string{"policy", "explain", "--json", "--config", config, "--caller", "bot", "billing", c.method, c.path}
	if c.header != "" {
		args = append(args, "--header", c.header+":"+c.value)
	}
	if c.body != "" {
		args = append(args, "--data", c.body)
	}
	r := command(t, nil, args...)
	require.Equal(t, 0, r.code, r.stderr)
	plan, _ := document(t, r.stdout.String())["plan"].(map[string]any)
	return verdictOf(plan["action"], plan["rule"])
}

// fixtureVerdict runs policy test on a case that expects the call to be allowed.
func fixtureVerdict(t *testing.T, config string, c triedCall) string {
	t.Helper()
	call := c.fields()
	call["caller"] = "bot"
	fixture := fmt.Sprintf("cases:\n  - name: case\n    call: %s\n    expect: {action: allow}\n", marshal(t, call))
	r := command(t, nil, "policy", "test", "--json", "--config", config, write(t, "fixture.yaml", fixture))
	var got struct {
		Cases []struct{ Action, Rule string }
	}
	require.NoError(t, json.NewDecoder(bytes.NewBufferString(r.stdout.String())).Decode(&got), r.stderr)
	require.Len(t, got.Cases, 1, r.stdout)
	return verdictOf(got.Cases[0].Action, got.Cases[0].Rule)
}

func TestE2EEveryEntryPointGivesTheSameVerdict(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(up.Close)
	tomorrow := time.Now().Add(24 * time.Hour).UTC() //nolint:forbidigo // the service runs on the real clock
	config := write(t, "countersign.yaml", fmt.Sprintf(verdictConfig, hashOf("bot"), up.URL, tomorrow.Format(time.RFC3339)))
	s := serve(t, dbtest.Database(t), config)

	const allowed, form = "allow by rest", "application/x-www-form-urlencoded"
	cases := map[triedCall]string{
		{"PUT", "/x", "", "", ""}:                                 "deny",
		{"GET", "/x", "X-Amz-Copy-Source", "/a", ""}:              allowed,
		{"GET", "/x", "X-Amz-Copy-Source", "/ä", ""}:              "deny",
		{"GET", "/x", "X-Amz-Acl", "public", ""}:                  "deny",
		{"GET", "/x", "X-Amz-Acl", "", ""}:                        "deny",
		{"GET", "/x", "X-Amz-Security-Token", "t", ""}:            "deny",
		{"GET", "/x", "Stripe-Account", "acct_1", ""}:             "deny",
		{"POST", "/refunds", "", "", `{"amount":4200}`}:           "approve by large",
		{"POST", "/refunds", "", "", `{"amount":1}`}:              allowed,
		{"POST", "/x", "Content-Type", form, "amount=1"}:          allowed,
		{"POST", "/x", "Content-Type", form, "_method=DELETE"}:    "deny",
		{"POST", "/refunds", "Content-Type", form, "amount=4200"}: "deny",
	}
	for _, path := range []string{"/a%20b", "/J%C3%B6rg", "/a/", "/100%25", "/a:b@c"} {
		cases[triedCall{method: "GET", path: path}] = allowed
	}
	for _, path := range []string{
		"/projects/group%2Fproject", "/a%2fb", "/a%5Cb", "/a;b", "/a%3Bb", "/%61", "/a%2520", "/a/../b", "/a/...", "/a//b", "/%FF", "/Jörg", "/a[0]",
		"/a%EF%BC%8Fb",
	} {
		cases[triedCall{method: "GET", path: path}] = "deny"
	}
	for c, want := range cases {
		body := marshal(t, c.fields())
		for entry, got := range map[string]string{
			"submit":         serviceVerdict(t, s.do(t, "POST", "/v1/tickets", body)),
			"proxy":          s.proxyVerdict(t, c),
			"/v1/explain":    serviceVerdict(t, s.do(t, "POST", "/v1/explain", body)),
			"policy explain": explainVerdict(t, config, c),
			"policy test":    fixtureVerdict(t, config, c),
		} {
			require.Equal(t, want, got, "%s of %.80v", entry, c)
		}
	}

	scheduled := triedCall{method: "GET", path: "/later"}.fields()
	scheduled["not_before"] = tomorrow.Add(time.Hour)
	for _, path := range []string{"/v1/tickets", "/v1/explain"} {
		require.Equal(t, "deny", serviceVerdict(t, s.do(t, "POST", path, marshal(t, scheduled))), "%s with not_before", path)
	}
}
