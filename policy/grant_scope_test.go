package policy_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
	"countersign/policy"
)

// scopedRule is a rule "it" with a match and further keys of its grants.
func scopedRule(match, grants string) string {
	return `{name: it, match: {` + match + `}, grants: {max_duration: 1h, max_calls: 5, ` + grants + `}, stages: [{name: s, need: [{from: [bo], approvals: 1}]}]}`
}

func scopedConfig(t *testing.T, rules ...string) *policy.Config {
	t.Helper()
	c, err := policy.Parse("config.yaml", []byte(`
callers:
  - {name: bot, key_sha256: `+strings.Repeat("ab", 32)+`, upstreams: [billing, crm, tracker, dynamodb]}
  - {name: other, key_sha256: `+strings.Repeat("cd", 32)+`, upstreams: [billing]}
people: [{name: bo, email: bo@example.com}]
upstreams:
  - {name: billing, base_url: "https://billing.internal"}
  - {name: crm, base_url: "https://crm.internal"}
  - {name: tracker, base_url: "https://tracker.internal/mcp", protocol: mcp}
  - name: dynamodb
    base_url: "https://dynamodb.eu-west-1.amazonaws.com"
    preset: aws
    auth: {aws: {region: eu-west-1, service: dynamodb, access_key_id: AKIA1, secret_access_key: env:SECRET}}
rules: [`+strings.Join(rules, ", ")+`]
`), func(string) string { return "a secret that is long enough" })
	require.NoError(t, err)
	return c
}

func couponCall(method, query, body string) approvals.Call {
	return approvals.Call{
		Upstream: "billing", Method: method, Path: "/customers/42/coupons", Query: query, Body: []byte(body),
		Headers: []approvals.Header{{Name: "Content-Type", Value: "application/json"}},
	}
}

// acceptCall checks a call as a submit does. edit may change its plan first.
func acceptCall(t *testing.T, c *policy.Config, id byte, call approvals.Call, edit ...func(*approvals.Plan)) approvals.Accepted {
	t.Helper()
	bot, _ := c.Caller("bot")
	call.Key = approvals.NewKey([32]byte{id}, false)
	plan := c.Plan(bot, "", call, noon)
	for _, e := range edit {
		e(&plan)
	}
	a, err := approvals.Accept(approvals.Submission{ID: "tkt_01kmkc3e8q2h5v7n4c6d0x1r7" + string(id), Caller: "bot", Call: call}, plan, c.Directory())
	require.NoError(t, err)
	return a
}

// grantOn returns the ticket of a call on which bo approved a grant.
func grantOn(t *testing.T, c *policy.Config, call approvals.Call, edit ...func(*approvals.Plan)) approvals.Ticket {
	t.Helper()
	ticket := acceptCall(t, c, '1', call, edit...).Open(noon).Ticket
	tr, err := ticket.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo"}, approvals.Decision{
		Person: "bo", Verdict: approvals.Approve, Digest: ticket.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 5},
	}, c.Directory(), noon)
	require.NoError(t, err)
	require.True(t, tr.Ticket.OwnsGrant())
	return tr.Ticket
}

func grantCovers(t *testing.T, c *policy.Config, owner approvals.Ticket, call approvals.Call) bool {
	t.Helper()
	return owner.GrantCovers(acceptCall(t, c, '2', call), noon)
}

func useOf(t *testing.T, c *policy.Config, owner approvals.Ticket, call approvals.Call) approvals.Ticket {
	t.Helper()
	_, a, err := owner.UseGrant(acceptCall(t, c, '2', call), noon)
	require.NoError(t, err)
	return a.Open(noon).Ticket
}

func stateAfterClaim(c *policy.Config, use approvals.Ticket) approvals.State {
	tr, _ := use.Claim("worker", c.Directory(), c.Today(use), noon)
	return tr.Ticket.State
}

func shownScope(c *policy.Config, ticket approvals.Ticket) (out []string) {
	pinned, _ := c.GrantScope(ticket)
	for _, p := range pinned {
		out = append(out, p.String())
	}
	return out
}

func TestGrantPinsTheMethodTheToolAndTheOperation(t *testing.T) {
	t.Parallel()
	tool := func(name string) approvals.Call { return toolcall.New("tracker", name, "d", nil) }
	dynamodb := func(name string) approvals.Call {
		return approvals.Call{Upstream: "dynamodb", Method: "POST", Path: "/", Body: []byte(`{"TableName":"orders"}`), Headers: []approvals.Header{
			{Name: "Content-Type", Value: "application/x-amz-json-1.0"}, {Name: "X-Amz-Target", Value: "DynamoDB_20120810." + name},
		}}
	}
	shown := map[string][]string{
		"method": {`method = "PATCH"`}, "tool": {`tool = "label"`}, "operation": {`method = "POST"`, `operation = "dynamodb:PutItem"`},
	}
	for field, calls := range map[string][2]approvals.Call{
		"method":    {couponCall("PATCH", "", `{}`), couponCall("DELETE", "", `{}`)},
		"tool":      {tool("label"), tool("delete_repo")},
		"operation": {dynamodb("PutItem"), dynamodb("DeleteTable")},
	} {
		c := scopedConfig(t, scopedRule("caller: bot", ""))
		owner := grantOn(t, c, calls[0])
		require.True(t, grantCovers(t, c, owner, calls[0]), field)
		require.False(t, grantCovers(t, c, owner, calls[1]), field)
		require.Equal(t, shown[field], shownScope(c, owner))

		loose := scopedConfig(t, scopedRule("caller: bot", "may_differ: ["+field+"]"))
		require.True(t, grantCovers(t, loose, grantOn(t, loose, calls[0]), calls[1]), field)
		require.False(t, grantCovers(t, loose, owner, calls[1]), "%s: a later may_differ does not widen a grant", field)
	}
}

func TestNoGrantOrBatchCoversABodyWithUnreadableFields(t *testing.T) {
	t.Parallel()
	c := scopedConfig(t, strings.Replace(scopedRule("upstream: billing", "same: [path]"), "{name: it,", "{name: it, batch: true,", 1))
	plain := couponCall("POST", "", `{}`)
	owner := grantOn(t, c, plain)
	require.True(t, grantCovers(t, c, owner, plain))
	require.True(t, c.Batches(acceptCall(t, c, '2', plain).Open(noon).Ticket))
	for media, body := range map[string]string{"application/vnd.kubernetes.protobuf": "k8s\x00\x0a\x00", "application/cbor": "\xd9\xd9\xf7\xa0", "application/json": "\x1f\x8b"} {
		call := couponCall("POST", "", body)
		call.Headers[0].Value = media
		if media == "application/json" {
			call.Headers = append(call.Headers, approvals.Header{Name: "Content-Encoding", Value: "gzip"})
		}
		require.False(t, grantCovers(t, c, owner, call), media)
		require.False(t, c.Batches(acceptCall(t, c, '2', call).Open(noon).Ticket), media)
	}
}

func TestGrantEndsIfOtherCallsCanReachItsRule(t *testing.T) {
	t.Parallel()
	const path = `upstream: billing, methods: [POST], path: "/customers/{id}/coupons"`
	it := scopedRule(path+`, when: "body.amount <= 100"`, "same: [vars.id]")
	deny := func(match string) string { return `{name: new, match: {` + match + `}, action: deny}` }
	guard := `{name: guard, match: {path: "/customers/{id}/{rest...}", when: "has(body.forever)"}, action: deny}`
	before, call := scopedConfig(t, guard, it), couponCall("POST", "", `{"amount":5}`)
	owner := grantOn(t, before, call)
	use := useOf(t, before, owner, call)
	for name, test := range map[string]struct {
		rules []string
		ends  bool
	}{
		"a wider condition":          {[]string{guard, strings.Replace(it, "100", "1000000", 1)}, true},
		"no condition":               {[]string{guard, scopedRule(path, "same: [vars.id]")}, true},
		"more methods":               {[]string{guard, strings.Replace(it, "[POST]", "[POST, DELETE]", 1)}, true},
		"an earlier rule is removed": {[]string{it}, true},
		"an earlier rule moves down": {[]string{it, guard}, true},
		"an earlier rule narrows":    {[]string{strings.Replace(guard, "forever)", "forever) && has(body.x)", 1), it}, true},
		"a rule for another case":    {[]string{deny(`path: /Customers/7/coupons.json`), guard, it}, true},
		"a rule for a slash":         {[]string{deny(`path: "/customers/7/coupons/{rest...}"`), guard, it}, true},
		"nothing":                    {[]string{guard, it}, false},
		"an earlier rule is renamed": {[]string{strings.Replace(guard, "name: guard", "name: fence", 1), it}, false},
		"a later rule":               {[]string{guard, it, deny("upstream: billing")}, false},
		"another upstream's rule":    {[]string{deny("upstream: crm"), guard, it}, false},
		"another caller's rule":      {[]string{deny("caller: other"), guard, it}, false},
		"another method's rule":      {[]string{deny("methods: [DELETE]"), guard, it}, false},
		"another path's rule":        {[]string{deny(`path: "/customers/{id}/notes"`), guard, it}, false},
		"a shorter path's rule":      {[]string{deny(`path: "/customers/{id}"`), guard, it}, false},
		"a tool's rule":              {[]string{deny(`tool: "drop_*"`), guard, it}, false},
	} {
		after := scopedConfig(t, test.rules...)
		require.Equal(t, !test.ends, grantCovers(t, after, owner, call), name)
		require.Equal(t, test.ends, owner.GrantOver(after.Directory(), after.Today(owner), noon) != nil, name)
		require.Equal(t, test.ends, stateAfterClaim(after, use) == approvals.Pending, name)
	}
}

func TestNoGrantOnAnAbsentOrInexactValue(t *testing.T) {
	t.Parallel()
	for field, call := range map[string]approvals.Call{
		"query.account":     couponCall("POST", "other=1", `{}`),
		"headers.x-account": couponCall("POST", "", `{}`),
		"form.account":      postCall(formType, "", "other=1"),
		"body.account":      couponCall("POST", "", `{}`),
		"on_behalf_of":      couponCall("POST", "", `{}`),
		"body.rate":         couponCall("POST", "", `{"rate":0.10000000000000000001}`),
		"body.id":           couponCall("POST", "", `{"id":9007199254740993.0}`),
	} {
		c := scopedConfig(t, scopedRule("upstream: billing", "same: ["+field+"]"))
		bot, _ := c.Caller("bot")
		e := c.Explain(bot, "", call, noon)
		require.Nil(t, e.Plan.Grants, field)
		require.Contains(t, e.NoGrant, field+" cannot be pinned")
	}
	c := scopedConfig(t, scopedRule("upstream: billing", "same: [query.account]"))
	owner := grantOn(t, c, couponCall("POST", "account=", `{}`))
	require.True(t, grantCovers(t, c, owner, couponCall("POST", "account=", `{}`)))
	require.False(t, grantCovers(t, c, owner, couponCall("POST", "", `{}`)), "absent is not empty")
}

func TestGrantCapsANumberAtTheApprovedValue(t *testing.T) {
	t.Parallel()
	c := scopedConfig(t, scopedRule("methods: [POST]", "at_most: [body.amount, query.days]"))
	coupon := func(amount string) approvals.Call { return couponCall("POST", "days=30", `{"amount":`+amount+`}`) }
	owner := grantOn(t, c, coupon("54321"))
	for _, amount := range []string{"54321", "54321.0", "54320.99", "9", "0", `"54321"`} {
		require.True(t, grantCovers(t, c, owner, coupon(amount)), amount)
	}
	for _, amount := range []string{"54321.01", "54321.00000000000000001", "5000000", "1e9", "-1", "null", "[1]", `"054"`, `"1e3"`, `1,"amount":2`} {
		require.False(t, grantCovers(t, c, owner, coupon(amount)), amount)
	}
	require.False(t, grantCovers(t, c, owner, couponCall("POST", "days=31", `{"amount":1}`)))
	require.False(t, grantCovers(t, c, owner, couponCall("POST", "", `{"amount":1}`)))

	require.Equal(t, []string{"body.amount at most 54321", "query.days at most 30"}, shownScope(c, owner))
	require.Equal(t, "body.amount at most that of the approved call", shownScope(c, useOf(t, c, owner, coupon("9")))[0])
	stored, err := json.Marshal(owner.Plan.Grants)
	require.NoError(t, err)
	require.NotContains(t, string(stored), "54321")
	require.Len(t, owner.Plan.Grants.EncryptedLimits, len(grantOn(t, c, coupon("1")).Plan.Grants.EncryptedLimits))

	uncapped := scopedConfig(t, scopedRule("methods: [POST]", "at_most: [query.days]"))
	require.False(t, grantCovers(t, uncapped, owner, coupon("5000000")))
	require.NotNil(t, owner.GrantOver(uncapped.Directory(), uncapped.Today(owner), noon))
}

// A grant of schema 50 has a digest of same and its values, and nothing else.
func TestGrantFromBeforeTheUpgradeIsNarrowed(t *testing.T) {
	t.Parallel()
	released := func(p *approvals.Plan) { p.Grants.Reach, p.Grants.Implied = "", nil }
	rule := scopedRule(`when: "body.amount <= 100"`, "same: [body.customer]")
	c, body := scopedConfig(t, rule), `{"customer":"a","amount":5}`
	owner := grantOn(t, c, couponCall("PATCH", "", body), released)
	require.Nil(t, owner.GrantOver(c.Directory(), c.Today(owner), noon))
	require.Equal(t, approvals.Approved, stateAfterClaim(c, useOf(t, c, owner, couponCall("PATCH", "", body))))
	require.False(t, grantCovers(t, c, owner, couponCall("DELETE", "", body)))
	require.False(t, grantCovers(t, c, owner, couponCall("PATCH", "", `{"customer":"b","amount":5}`)))
	require.False(t, grantCovers(t, c, grantOn(t, c, toolcall.New("tracker", "label", "d", []byte(body)), released), toolcall.New("tracker", "drop", "d", []byte(body))))

	wider := scopedConfig(t, strings.Replace(rule, "100", "1000000", 1))
	require.False(t, grantCovers(t, wider, owner, couponCall("PATCH", "", body)))
	require.NotNil(t, owner.GrantOver(wider.Directory(), wider.Today(owner), noon))

	_, unsent, err := owner.UseGrant(acceptCall(t, c, '2', couponCall("DELETE", "", body), released), noon)
	require.NoError(t, err)
	require.Equal(t, approvals.Pending, stateAfterClaim(c, unsent.Open(noon).Ticket), "the release covered a DELETE, which is not sent yet")
}

func TestLossyConversionsAreErrors(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ expression, amount, want string }{
		{"int(body.amount)", "7", "7"},
		{"int(body.amount)", "7.0", "7"},
		{"int(body.amount)", `"7"`, "7"},
		{"uint(body.amount)", "7", "7"},
		{"double(body.amount)", `"19.90"`, "19.9"},
		{"int(body.amount * 100)", "19.99", "1999"},
		{"body.amount / 100", "200", "2"},
		{"body.amount / 100.0", "99", "0.99"},
		{"int(body.amount)", "0.99", ""},
		{"uint(body.amount)", "0.99", ""},
		{"int(body.amount)", `"0900000"`, ""},
		{"int(body.amount)", `"x"`, ""},
		{"double(body.amount)", `"010"`, ""},
		{"double(body.amount)", `"0.10000000000000000001"`, ""},
		{"double(body.amount)", `"NaN"`, ""},
		{"double(body.amount)", "9007199254740993", ""},
		{"int(body.amount)", "9007199254740993.0", ""},
		{"int(body.amount)", "null", ""},
		{"body.amount", "7.00000000000000000001", ""},
	} {
		c := ruled(t, budgetRule("small", `sum: "`+test.expression+`", max: 5000, per: 24h`), askRule)
		var counted string
		for _, plan := range budgetPlans(c, amountCall(test.amount)) {
			counted = plan.Budget.Amount
		}
		require.Equal(t, test.want, counted, "budget: %v", test)
		summary := summarize(t, parse(t, summaryRules(`summary: {title: "{{ `+test.expression+` }}"}`)), "application/json", `{"amount":`+test.amount+`}`)
		require.Equal(t, test.want, summary.Title, "title: %v", test)
		require.Equal(t, test.want == "", summary.Error != "", "title: %v", test)
	}
	cents := ruled(t, budgetRule("small", `sum: "body.amount / 100", max: 5000, per: 24h`), askRule)
	require.Empty(t, budgetPlans(cents, amountCall("99")), "it would count as 0")
}
