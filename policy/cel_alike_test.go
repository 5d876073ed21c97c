package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

const (
	spelling = ": the request has another spelling of this name, which servers may treat as the same"
	twice    = ": it appears more than once, so servers may read it differently"
)

func withBody(body string, types ...string) approvals.Call {
	call := customer()
	call.Body = []byte(body)
	for _, value := range types {
		call.Headers = append(call.Headers, approvals.Header{Name: "Content-Type", Value: value})
	}
	return call
}

func TestNamesThatDifferInCaseOnlyAreUnreadable(t *testing.T) {
	t.Parallel()
	for _, tt := range [][2]string{
		{"body.amount", `{"amount":1,"Amount":1000}`},
		{"body.amount", `{"AMOUNT":1000,"amount":1}`},
		{"body.x[0].id", `{"x":[{"İd":1,"id":2}]}`},
		{"body.key", `{"\u212aey":1,"key":2}`},
		{"body.S", `{"ſ":1,"S":1}`},
	} {
		require.Equal(t, unclear+tt[0]+twice, conditionalPlan(t, conditional(t, tt[0]+" > 100"), withBody(tt[1])).Reason, tt[1])
	}
}

func TestAFieldInAnotherSpellingIsNotMissing(t *testing.T) {
	t.Parallel()
	for when, part := range map[string]string{
		`body.amount > 100`: "body.amount", `has(body.amount) && body.amount > 100`: "", `"amount" in body`: "", `body["amount"] == 1`: `body["amount"]`,
		`!has(body.amount)`: "", `has(body.l[0].sku)`: "", `body == {"l": [], "amount": 1, "aMount": 1}`: "", `body.Amount == 1 && body.l[0].sku == ""`: "body.l[0].sku",
	} {
		got := conditionalPlan(t, conditional(t, when), withBody(`{"Amount":1,"l":[{"SKU":""}],"x":2}`))
		require.Contains(t, got.Reason, "the request has another spelling of this name", "%s %s", when, part)
		require.Equal(t, approvals.ActionDeny, got.Action)
	}
	require.Equal(t, "guarded", conditionalPlan(t, conditional(t, `body.Amount == 1 && type(body) == map && size(body) == 1 && body.all(k, body[k] == 1) && body == {"Amount": 1}`), withBody(`{"Amount":1}`)).Reason)
}

// Servers that read protocol buffers as JSON take force_delete and forceDelete for the same field; PHP takes force.delete for force_delete.
func TestUnderscoresDoNotDistinguishNames(t *testing.T) {
	t.Parallel()
	for when, body := range map[string]string{
		`has(body.force_delete) && body.force_delete`:    `{"forceDelete":true}`,
		`has(body.forceDelete) && body.forceDelete`:      `{"force_delete":true}`,
		`"force_delete" in body && body["force_delete"]`: `{"x":1,"ForceDelete":true}`,
		`has(body.l[0].force_delete)`:                    `{"l":[{"forceDelete":true}]}`,
	} {
		got := conditionalPlan(t, conditional(t, when), withBody(body))
		require.Contains(t, got.Reason, "the request has another spelling of this name", "%s %s", when, body)
		require.Equal(t, approvals.ActionDeny, got.Action)
	}
	both := withBody(`{"force_delete":false,"forceDelete":true,"order_id":1}`)
	require.Contains(t, conditionalPlan(t, conditional(t, `body.force_delete == true`), both).Reason, "it appears more than once")
	require.Equal(t, "guarded", conditionalPlan(t, conditional(t, `body.order_id == 1`), both).Reason, "other fields stay readable")

	dry := conditional(t, `query.dry_run == "true"`)
	for _, more := range []string{"dry.run=false", "dry%20run=false", "dry+run=false", "dry%5Brun=false", "dryRun=false", "dry.run[]=false"} {
		call := customer()
		call.Query = "dry_run=true&" + more
		require.Equal(t, unclear+"query.dry_run"+twice, conditionalPlan(t, dry, call).Reason, more)
		call.Query = more
		require.Equal(t, unclear+"query.dry_run"+spelling, conditionalPlan(t, dry, call).Reason, more)
	}
}

func TestBodyNeedsAJSONContentType(t *testing.T) {
	t.Parallel()
	c := conditional(t, `body.amount > 100`)
	for _, said := range [][]string{
		{"application/x-www-form-urlencoded"},
		{"application/json; charset=utf-16"},
		{"application/xml"},
		{"text/plain"},
		{""},
		{"application/json, text/plain"},
		{"application/json", "application/json"},
		{"application/json; charset*=utf-8''utf-16"},
		{"application/json; charset=utf-8; charset=utf-16"},
		{"application/jsonp"},
		{"text/json"},
	} {
		require.Equal(t, unclear+"the body needs a single Content-Type that declares JSON in UTF-8", conditionalPlan(t, c, withBody(`{"amount":200}`, said...)).Reason, said)
	}
	for _, said := range [][]string{
		nil, {"application/json"}, {"Application/JSON; Charset=UTF-8"}, {"application/merge-patch+json"}, {`application/vnd.x+json; charset="utf-8"; version=1`},
	} {
		require.Equal(t, "guarded", conditionalPlan(t, c, withBody(`{"amount":200}`, said...)).Reason, said)
	}
	require.Equal(t, "guarded", conditionalPlan(t, conditional(t, `body == null`), withBody("", "text/plain")).Reason, "there is no body")
}

// Rack takes a POST that says nothing of its body for a form, and a text can be JSON and a form at once.
func TestUntypedBodyThatMayBeAFormIsNotRead(t *testing.T) {
	t.Parallel()
	c := conditional(t, `body.amount < 100`)
	for _, body := range []string{`{"amount":1,"x":"&amount=1000000&"}`, `{"amount":1,"x":";amount=1000000;"}`} {
		got := conditionalPlan(t, c, withBody(body))
		require.Equal(t, unclear+"the body needs a single Content-Type that declares JSON in UTF-8", got.Reason, body)
		require.Equal(t, "guarded", conditionalPlan(t, c, withBody(body, "application/json")).Reason, "no server reads that as a form")
	}
}

// TestEncodedBodyIsNotRead: there are texts that are JSON, and another JSON once a server has inflated them.
func TestEncodedBodyIsNotRead(t *testing.T) {
	t.Parallel()
	c := conditional(t, `body.amount > 100`)
	coded := func(codings ...string) approvals.Call {
		call := withBody(`{"amount":1}`, "application/json")
		for _, coding := range codings {
			call.Headers = append(call.Headers, approvals.Header{Name: "Content-Encoding", Value: coding})
		}
		return call
	}
	for _, said := range [][]string{{"deflate"}, {"identity, deflate"}, {"identity", "deflate"}, {""}} {
		got := conditionalPlan(t, c, coded(said...))
		require.Equal(t, unclear+"the body has a Content-Encoding, which conditions cannot decode", got.Reason, said)
		require.Equal(t, approvals.ActionDeny, got.Action)
	}
	require.Equal(t, conditionalPlan(t, c, coded()), conditionalPlan(t, c, coded("Identity")))
}

func TestQueryNameVariantsCountAsTheSameName(t *testing.T) {
	t.Parallel()
	read, has := conditional(t, `query.amount == "1"`), conditional(t, `has(query.amount)`)
	list := conditional(t, `query_all.amount.all(a, a == "1")`)
	for _, more := range []string{
		"amount%5B%5D=9", "Amount=9", "amount%00=9", "%20amount=9", "amount+=9", "amount[0]=9", "amount[a][b]=9", "AMOUNT[]=9", "amount%00x=9", "amount[=9", "amount+[]=9",
	} {
		call := customer()
		call.Query, call.Body = "amount=1&"+more, nil
		require.Equal(t, unclear+"query.amount"+twice, conditionalPlan(t, read, call).Reason, more)
		require.Equal(t, unclear+"query_all.amount"+twice, conditionalPlan(t, list, call).Reason, more)
		require.Equal(t, "guarded", conditionalPlan(t, has, call).Reason, more)
		call.Query = more
		require.Equal(t, unclear+"query.amount"+spelling, conditionalPlan(t, read, call).Reason, more)
		require.Contains(t, conditionalPlan(t, has, call).Reason, "another spelling", more)
	}
	for _, more := range []string{"amounts=9", "amount.x=9", "x[amount]=9", "a[]=1&a[]=2", "A=1&a=2"} {
		call := customer()
		call.Query, call.Body = "amount=1&"+more, nil
		require.Equal(t, "guarded", conditionalPlan(t, read, call).Reason, more)
	}
}

func TestBracketedNamesAreIndependent(t *testing.T) {
	t.Parallel()
	c := conditional(t, `query["filter[name]"] == "1"`)
	for query, reason := range map[string]string{
		"filter[name]=1&filter[age]=2": "guarded", "filter[name]=1&filter=2": unclear + `query["filter[name]"]` + twice,
		"filter[name]=1&filter[Name]=2": unclear + `query["filter[name]"]` + twice, "filter[name]=1&filter[name][x]=2": unclear + `query["filter[name]"]` + twice,
		"filter[name]=1&a[[[[[[[[[=2": "guarded", "filter[name]=1&filter[name][[[[[[[[=2": unclear + "the query can be read in more than one way",
	} {
		call := customer()
		call.Query = query
		require.Equal(t, reason, conditionalPlan(t, c, call).Reason, query)
	}
}
