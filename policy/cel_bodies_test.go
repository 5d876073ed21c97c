package policy_test

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

const formType = "application/x-www-form-urlencoded"

// postCall is a POST that a conditional rule's path matches. An empty contentType leaves the header out.
func postCall(contentType, query, body string) approvals.Call {
	call := approvals.Call{Upstream: "billing", Method: "POST", Path: "/customers/1", Query: query, Body: []byte(body)}
	if contentType != "" {
		call.Headers = []approvals.Header{{Name: "Content-Type", Value: contentType}}
	}
	return call
}

// requireOutcome checks that a condition is "true", is "false", or fails with a reason that contains want.
func requireOutcome(t *testing.T, want, when string, call approvals.Call) {
	t.Helper()
	if want != "true" && want != "false" {
		require.Contains(t, conditionalPlan(t, conditional(t, when), call).Reason, want, "%s on %q %.200q", when, call.Query, call.Body)
		want = "error"
	}
	require.Equal(t, want, judge(t, when, call), "%s on %q %.200q", when, call.Query, call.Body)
}

func TestFormConditions(t *testing.T) {
	t.Parallel()
	const stripe = "amount=2000&metadata[order_id]=6735&items%5B0%5D%5Bprice%5D=p1&items[0][quantity]=2&items[1][price]=p2&expand[]=a&expand[]=b"
	const big = `int(form.amount) > 1000`
	for _, tt := range []struct{ when, query, body, want string }{
		{big, "", stripe, "true"},
		{big, "other=1", "amount=1000", "false"},
		{`form["metadata[order_id]"] == "6735" && form["items[0][price]"] == "p1" && form["items[1][price]"] == "p2"`, "", stripe, "true"},
		{`form_all["expand[]"] == ["a", "b"] && form["items[2][price]"] == ""`, "", stripe, "true"},
		{`form.exists(k, k.endsWith("[price]") && form[k] == "p2")`, "", stripe, "true"},
		{`form.note == "a b;é"`, "", "note=a+b%3B%C3%A9", "true"},
		{`has(form.amount) || form.amount != ""`, "", "", "false"},
		{big, "", "x=1", "cannot be converted"},
		{big, "", "amount=1&amount=2000", "form.amount: it appears more than once"},
		{big, "", "amount=1&Amount=2000", "more than once"},
		{big, "", "amount[]=2000", "another spelling"},
		{big, "", "amount=1&[amount]=2000", "the form can be read in more than one way"},
		{big, "", "amount=1&x=1;amount=2000", "the form can be read in more than one way"},
		{big, "", "amount=1&%zz=1", "the form can be read in more than one way"},
		{big, "", "amount=1" + strings.Repeat("&a", 10_000), "too large"},
		{`form["items[0][price]"] == "p1"`, "", "items[][price]=p1", "another spelling"},
		{`form["items[0][price]"] == "p1"`, "", "items[0][price]=p2&items[00][price]=p1", "more than once"},
		{`"expand[]" in form`, "", "expand[0]=a", "another spelling"},

		{`query.hard == "true"`, "", "hard=true", "query.hard: the parameter may be in the form instead"},
		{`"hard" in query_all`, "", "Hard[]=true", "may be in the form instead"},
		{`query.exists(k, k == "hard")`, "", "hard=true", "may be in the form instead"},
		{`query.hard == "true"`, "hard=false", "hard=true", "more than once"},
		{`query.hard == "true"`, "", "%zz=1", "a form that cannot be read"},
		{`query.hard == "true"`, "hard=true", "amount=1", "true"},
		{`query.hard == "true"`, "", "amount=1", "false"},
		{`size(query) == 0`, "", "amount=1", "may be in the form instead"},
		{`form.exists(k, k == "amount")`, "other=1", "amount=1", "true"},
		{`form.hard == "true"`, "hard=true", "amount=1", "form.hard: the parameter may be in the query instead"},
		{`form.hard == "true"`, "hard=true", "", "may be in the query instead"},
		{big, "amount=2000", "amount=1", "more than once"},
		{`"hard" in query || "hard" in form`, "", "hard=1", "true"},
		{`"hard" in query || "hard" in form`, "hard=1", "a=1", "true"},
	} {
		requireOutcome(t, tt.want, tt.when, postCall(formType, tt.query, tt.body))
	}
}

func TestConditionsOnOtherContentTypes(t *testing.T) {
	t.Parallel()
	const (
		multipart = "multipart/form-data; boundary=b"
		part      = "--b\r\nContent-Disposition: form-data; name=\"hard\"\r\n\r\ntrue\r\n"
		protobuf  = "application/vnd.kubernetes.protobuf"
	)
	for _, tt := range []struct{ when, contentType, body, want string }{
		{`form.a == "1"`, formType + "; charset=UTF-8", "a=1", "true"},
		{`form.a == "1"`, formType + "; charset=iso-8859-1", "a=1", "declares a URL-encoded form"},
		{`form.a == "1"`, "application/json", `{"a":"1"}`, "declares a URL-encoded form"},
		{`form.a == "1"`, "", "a=1", "declares a URL-encoded form"},
		{`query.hard == "true"`, "", "a=1&hard=true", "may be in the form instead"},
		{`query.hard == "true"`, "", "\xff%&\x00;%zz", "false"},
		{`query.hard == "true"`, "text/plain", "hard=true", "false"},
		{`query.hard == "true"`, formType + ", text/plain", "hard=true", "a form that cannot be read"},
		{`query.hard == "true"`, multipart, part + "--b--\r\n", "may be in the form instead"},
		{`query.soft == "true"`, multipart, part + "--b--\r\n", "false"},
		{`query.hard == "true"`, multipart, part, "may be in the form instead"},
		{`body.kind == "Secret"`, protobuf, "k8s\x00\n\x0c", "the body is Kubernetes protobuf"},
		{`body.kind == "Secret"`, "", "k8s\x00\n\x0c", "the body is Kubernetes protobuf"},
		{`form.kind == "Secret"`, protobuf, "k8s\x00\n\x0c", "the body is Kubernetes protobuf"},
		{`query.dryRun == "All"`, protobuf, "k8s\x00\n\x0c", "false"},
		// Released configurations may use the new names for a macro's variable.
		{`body.forms.exists(form, form == 1) && body.apis.exists(graphql, graphql.operation == "x")`, "", `{"forms":[1],"apis":[{"operation":"x"}]}`, "true"},
	} {
		requireOutcome(t, tt.want, tt.when, postCall(tt.contentType, "", tt.body))
	}
}

func graphqlJSON(document, operationName string) string {
	out, _ := json.Marshal(map[string]any{"query": document, "operationName": operationName, "variables": map[string]int{"a": 1}})
	return string(out)
}

func TestGraphQLConditions(t *testing.T) {
	t.Parallel()
	const two = `query A { viewer { login } } mutation B { drop }`
	post := func(body string) approvals.Call { return postCall("application/json", "", body) }
	document := func(text string) approvals.Call { return post(graphqlJSON(text, "")) }
	get := func(query string) approvals.Call {
		return approvals.Call{Upstream: "billing", Method: "GET", Path: "/customers/1", Query: query}
	}
	for _, tt := range []struct {
		call              approvals.Call
		operation, fields string
	}{
		{document(`{ viewer { login } b(note: "mutation { drop }") }`), "query", `["b", "viewer"]`},
		{document("# query\r\n,mutation { viewer: drop @skip(if: true) }"), "mutation", `["drop"]`},
		{document(`mutation { ...F } fragment F on Mutation { ... on Mutation { ...G } } fragment G on Mutation { drop ...F }`), "mutation", `["drop"]`},
		{document(`subscription { events }`), "subscription", `["events"]`},
		{document(two), "mutation", `["drop", "viewer"]`},
		{post(graphqlJSON(two, "A")), "query", `["viewer"]`},
		{post(graphqlJSON(two, "B")), "mutation", `["drop"]`},
		{post(graphqlJSON(`query A { a } mutation A { drop }`, "A")), "mutation", `["a", "drop"]`},
		{postCall("application/json", "operationName=B", graphqlJSON(two, "A")), "mutation", `["drop", "viewer"]`},
		{post(`[{"query":"{a}"},{"query":"mutation{drop}"},{"query":"{a}"}]`), "mutation", `["a", "drop"]`},
		{post(`{"query":"{a}","operationName":null,"extensions":{"clientLibrary":{"name":"x"}}}`), "query", `["a"]`},
		{postCall("application/graphql", "", `mutation { drop }`), "mutation", `["drop"]`},
		{get("operationName=B&query=" + url.QueryEscape(two)), "mutation", `["drop"]`},
	} {
		requireOutcome(t, "true", `graphql.operation == "`+tt.operation+`" && graphql.fields == `+tt.fields, tt.call)
	}
	for _, tt := range []struct {
		call approvals.Call
		want string
	}{
		{post(`{"extensions":{"persistedQuery":{"version":1,"sha256Hash":"ab"}}}`), "persisted"},
		{post(`{"query":"{a}","extensions":{"persistedQuery":{}}}`), "persisted"},
		{post(`[{"query":"{a}"},{"query":"{a}","documentId":"1"}]`), "persisted"},
		{get("query=%7Ba%7D&doc_id=1"), "persisted"},
		{post(`{"query":"{a}","query":"mutation{drop}"}`), "single query text"},
		{get("query=%7Ba%7D&query=mutation%7Bdrop%7D"), "single query text"},
		{post(`[]`), "single query text"},
		{post(`{`), "single query text"},
		{get(""), "single query text"},
		{postCall(formType, "", "query=%7Ba%7D"), "single query text"},
		{postCall("application/json", "query=mutation%7Bdrop%7D", `{"query":"{a}"}`), "either in the URL or"},
		{post(graphqlJSON(two, "C")), "no operation to run"},
		{document(`fragment F on Query { a }`), "no operation to run"},
		{document(`{ a } }`), "invalid"},
		{document(`{ ...F }`), "invalid"},
		{document(`mutation { ...F } fragment F on M { a } fragment F on M { drop }`), "invalid"},
		{document("{ a # \u2028 drop\n }"), "invalid"},
		{document(strings.Repeat("{a", 5000) + strings.Repeat("}", 5000)), "too large"},
		{document(`mutation A { a } subscription B { b }`), "both a GraphQL mutation and a subscription"},
	} {
		requireOutcome(t, tt.want, `graphql.operation == "query"`, tt.call)
	}
}

func TestBodyVariablesAreCheckedAtLoad(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		`graphql.operation == "Mutation"`: "in lower case",
		`graphql.name == "x"`:             "graphql.operation or graphql.fields",
		`dyn(form).x == "1"`:              "form can only be read by key",
		`form.amount > 1000`:              "no matching overload",
	} {
		_, err := policy.Parse("config.yaml", []byte(sections(ruledSections([]string{guarded(when)}))), getenv)
		require.ErrorContains(t, err, want, when)
	}
}

func TestFixtureWithForm(t *testing.T) {
	t.Parallel()
	const call = `cases: [{name: a, expect: {rule: guard, reason: guarded}, call: {caller: bot, upstream: billing, method: POST, path: /customers/1, `
	f, err := policy.ParseFixture("f.yaml", []byte(call+`form: {amount: 2000, "metadata[a]": "b c"}}}]`))
	require.NoError(t, err)
	c := conditional(t, `int(form.amount) > 1000 && form["metadata[a]"] == "b c"`)
	require.Equal(t, "guarded", conditionalPlan(t, c, f.Cases[0].Call).Reason)
	_, err = policy.ParseFixture("f.yaml", []byte(call+`form: "a=1", body: {}}}]`))
	require.ErrorContains(t, err, "both form and a body")
}

func TestLoopsFailOnASpellingThatTheirTestMisses(t *testing.T) {
	t.Parallel()
	const gold, spelling = `form.exists(k, k.endsWith("[price]") && form[k] == "gold")`, "another spelling"
	for _, tt := range []struct{ when, query, body, want string }{
		{gold, "", "items[0][price][]=gold", spelling},
		{gold, "", "items[0][price][0]=gold", spelling},
		{gold, "", "items[0][Price]=gold", spelling},
		{gold, "", "items[0][price]=gold&items[1][Price]=a", "true"},
		{gold, "", "items[0][price]=a&items[1][price_data][currency]=eur&expand[]=a&expand[]=b&metadata[Order]=1", "false"},
		{`form_all.exists(k, k.matches("price]$"))`, "", "items[0][price][]=gold", spelling},
		{`form.filter(k, k != "a").exists(k, k.lowerAscii() == "force")`, "", "force[]=1", spelling},
		{`form.exists(k, k == "items[0][price]")`, "", "items[][price]=a", spelling},
		{`form.exists(k, k.endsWith("_id"))`, "", "valid=1", "false"},
		{`form_all.all(k, k in ["amount", "expand[]"])`, "", "amount=1&expand[]=a&expand[]=b", "true"},
		{`query.exists(k, "dry_run" == k)`, "dry.run=1", "", spelling},
		{`query.exists(k, k.startsWith("opts["))`, "Opts[force]=1", "", spelling},
	} {
		requireOutcome(t, tt.want, tt.when, postCall(formType, tt.query, tt.body))
	}
}
