package openapirule_test

import (
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/openapi/openapidoc"
	"countersign/internal/openapi/openapirule"
	"countersign/policy"
)

const configuration = `
people: [{name: bo, email: bo@example.com}]
callers: [{name: agent, key_sha256: abababababababababababababababababababababababababababababababab, upstreams: [api]}]
upstreams: [{name: api, base_url: "https://api.example"}]
x-approval: &approval [{name: peer, need: [{from: [bo], approvals: 1}]}]
rules:`

var base = &url.URL{Host: "api.example"}

// draft returns a function that explains a call under the drafted rules.
func draft(t *testing.T, doc *openapidoc.Document) (explain func(approvals.Call) policy.Explanation, rules []openapirule.Rule, notes []string) {
	t.Helper()
	rules, notes, err := openapirule.Draft(doc, nil, base)
	require.NoError(t, err)
	config, err := policy.Parse("config.yaml", []byte(configuration+openapirule.YAML(rules, "api", "*approval")), func(string) string { return "" })
	require.NoError(t, err)
	caller, _ := config.Caller("agent")
	return func(call approvals.Call) policy.Explanation {
		call.Upstream = "api"
		return config.Explain(caller, "", call, policy.FixtureTime)
	}, rules, notes
}

func parse(t *testing.T, text string) *openapidoc.Document {
	t.Helper()
	doc, err := openapidoc.Parse([]byte(text))
	require.NoError(t, err)
	return doc
}

func TestRulesMatchTheCallsOfTheirOperations(t *testing.T) {
	t.Parallel()
	explain, _, notes := draft(t, parse(t, `
x-ref: &ref [{name: ref, in: path, x-multi-segment: true}]
paths:
  /projects/{name}: {delete: {operationId: project, description: "Delete a project. It cannot be undone."}}
  /projects/~all: {delete: {operationId: write, summary: "Delete {{ body }} all"}}
  /namespaces/{namespace}: {delete: {}}
  /refs/{ref}: {parameters: *ref, delete: {operationId: ref, summary: Delete a ref}}
  /refs/{ref}/lock: {parameters: *ref, delete: {operationId: lock, summary: Unlock}}
  /refs/{ref}/lock/{user}: {parameters: *ref, delete: {operationId: user, summary: Remove}}
  /payouts: {delete: {operationId: payout, summary: "Pay out > $100"}}
  /hindi: {delete: {operationId: hindi, summary: "ग्राहक हटाएँ"}}
  /notes/{id}.json: {delete: {operationId: note, summary: Delete a note}}
  /jobs/{job-id}: {delete: {operationId: job, summary: Delete a job}}
  /jobs/{id}:cancel: {delete: {operationId: cancel, summary: Cancel}}
  /café/a b: {delete: {operationId: odd, summary: Odd}}
  /keys/{token}: {delete: {operationId: key}}
  /same/{a}: {delete: {operationId: a, summary: One thing}}
  /same/{b}: {delete: {operationId: b, summary: Another thing}}
`))
	require.Equal(t, []string{`"DELETE /same/{b}" shares the rule a, because their paths match the same calls`}, notes)
	for path, want := range map[string]string{
		"/projects/prod":        "project Delete a project: prod",
		"/projects/~all":        "write-2 Delete body all",
		"/namespaces/prod":      "DELETE-namespaces-namespace DELETE /namespaces/prod",
		"/refs/heads/main":      "ref Delete a ref: heads/main",
		"/refs/heads/main/lock": "lock Unlock: heads/main/lock",
		"/refs/main/lock/ana":   "user Remove: main/lock/ana",
		"/payouts":              "payout Pay out > $100",
		"/hindi":                "hindi ग्राहक हटाएँ",
		"/notes/7.json":         "note Delete a note: 7.json",
		"/jobs/7":               "job Delete a job: 7",
		"/jobs/7:cancel":        "cancel Cancel: 7:cancel",
		"/caf%C3%A9/a%20b":      "odd Odd",
		"/keys/secret":          "key DELETE /keys/…",
		"/same/1":               "a DELETE /same/1",
	} {
		e := explain(approvals.Call{Method: "DELETE", Path: path})
		require.NotNil(t, e.Summary, path)
		require.Equal(t, want, e.Plan.Rule+" "+e.Summary.Title)
	}
	require.Empty(t, explain(approvals.Call{Method: "DELETE", Path: "/notes/7xjson"}).Plan.Rule)
}

func TestPasswordsAreRedacted(t *testing.T) {
	t.Parallel()
	explain, rules, _ := draft(t, parse(t, `
user:
  properties:
    login: {type: string}
    pin: {type: string, format: password}
    reset_password: {type: boolean}
    friend: {$ref: "#/loop"}
    accounts: {type: array, items: {allOf: [{properties: {clientSecret: {type: string}}}]}}
loop: {$ref: "#/loop"}
paths:
  /a:
    post:
      parameters: [{name: access_token, in: query, schema: {type: string}}, {name: page_token, in: query, schema: {type: string}}]
      requestBody: {content: {application/json: {schema: {$ref: "#/user"}}}}
  /b: {post: {parameters: [{name: password, in: formData, type: string}]}}
  /c: {post: {requestBody: {content: {multipart/form-data: {schema: {$ref: "#/user"}}}}}}
`))
	require.Equal(t, [][]string{{"body.accounts.clientSecret", "body.pin", "query.access_token"}, {"body.password"}, {"body"}},
		[][]string{rules[0].Redact, rules[1].Redact, rules[2].Redact})
	call := approvals.Call{Method: "POST", Path: "/a", Body: []byte(`{"login":"ana","pin":"1","accounts":[{"clientSecret":"2"}]}`)}
	shown, _ := display.NewRedaction(explain(call).Plan.Redact).Call(call)
	require.JSONEq(t, `{"login":"ana","pin":"[redacted]","accounts":[{"clientSecret":"[redacted]"}]}`, string(shown.Body))
}

// TestVendors runs in make test-openapi, which installs the documents.
func TestVendors(t *testing.T) {
	t.Parallel()
	paths := filepath.SplitList(os.Getenv("OPENAPI_DOCUMENTS"))
	if len(paths) == 0 {
		t.Skip("run make test-openapi")
	}
	for _, path := range paths {
		text, err := openapidoc.ReadFile(path)
		require.NoError(t, err)
		doc := parse(t, string(text))
		explain, rules, notes := draft(t, doc)
		writes, _, err := doc.Select(nil, []string{"POST", "PUT", "PATCH", "DELETE"})
		require.NoError(t, err)
		for _, op := range writes {
			own, _, err := openapirule.Draft(doc, []string{op.String()}, base)
			require.NoError(t, err)
			require.Len(t, own, 1, op)
			e := explain(sampleCall(t, op))
			i := slices.IndexFunc(rules, func(r openapirule.Rule) bool { return r.Name == e.Plan.Rule })
			shared := slices.ContainsFunc(notes, func(note string) bool {
				return strings.HasPrefix(note, `"`+op.String()+`" shares the rule `+e.Plan.Rule+",")
			})
			if e.Plan.Action != approvals.ActionApprove || !shared && (rules[i].Path != own[0].Path || rules[i].When != own[0].When) || e.Summary.Error != "" {
				t.Errorf("%s: %s by the rule %q: %s %+v", op, e.Plan.Action, e.Plan.Rule, e.Plan.Reason, e.Summary)
			}
		}
		t.Logf("%s: %d writes, %d rules, notes: %q", filepath.Base(path), len(writes), len(rules), notes)
	}
}

// sampleCall puts a slash into each value that may have one.
func sampleCall(t *testing.T, op openapidoc.Operation) approvals.Call {
	t.Helper()
	path, _, err := op.Target(base)
	require.NoError(t, err)
	in, err := op.Inputs()
	require.NoError(t, err)
	for _, p := range in.Parameters {
		if p.MultiSegment {
			path = strings.ReplaceAll(path, "{"+p.Name+"}", "x/y")
		}
	}
	call := approvals.Call{Method: op.Method, Path: openapidoc.Placeholder.ReplaceAllString(path, "7")}
	if slices.ContainsFunc(in.Bodies, func(b openapidoc.Body) bool { return b.MediaType == "application/json" }) {
		call.Headers, call.Body = []approvals.Header{{Name: "Content-Type", Value: "application/json"}}, []byte("{}")
	} else if len(in.Bodies) > 0 && in.Bodies[0].MediaType == openapidoc.FormType {
		call.Headers, call.Body = []approvals.Header{{Name: "Content-Type", Value: openapidoc.FormType}}, []byte("a=1")
	}
	return call
}
