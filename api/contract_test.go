package api_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"

	"countersign"
	"countersign/api"
	"countersign/api/stream"
	"countersign/approvals"
)

type contract struct {
	doc    *openapi3.T
	router routers.Router
	bodies *bodySchemas
}

var loadContract = sync.OnceValues(func() (contract, error) {
	doc, err := openapi3.NewLoader().LoadFromData(countersign.OpenAPI)
	if err != nil {
		return contract{}, err
	}
	bodies := &bodySchemas{compiler: jsonschema.NewCompiler(), compiled: make(map[*openapi3.SchemaRef]*jsonschema.Schema)}
	bodies.compiler.AssertFormat()
	if err := bodies.add("openapi.json", doc); err != nil {
		return contract{}, err
	}
	// For 3.1, kin-openapi compiles a schema on every use. It checks only parameters and headers, where 3.0 is the same.
	simple := *doc
	simple.OpenAPI = "3.0.3"
	router, err := gorillamux.NewRouter(&simple)
	return contract{doc: doc, router: router, bodies: bodies}, err
})

// bodySchemas compiles each schema of a JSON body once.
type bodySchemas struct {
	mu       sync.Mutex
	compiler *jsonschema.Compiler
	compiled map[*openapi3.SchemaRef]*jsonschema.Schema
}

func (b *bodySchemas) add(name string, schema any) error {
	text, err := json.Marshal(schema)
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(strings.ReplaceAll(string(text), `"#/components/`, `"openapi.json#/components/`)))
	if err != nil {
		return err
	}
	return b.compiler.AddResource(name, value)
}

func (b *bodySchemas) compile(ref *openapi3.SchemaRef) (_ *jsonschema.Schema, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.compiled[ref] == nil {
		name := fmt.Sprintf("%p.json", ref)
		if err = b.add(name, ref); err == nil {
			b.compiled[ref], err = b.compiler.Compile(name)
		}
	}
	return b.compiled[ref], err
}

func (b *bodySchemas) require(t *testing.T, ref *openapi3.SchemaRef, raw []byte) {
	t.Helper()
	schema, err := b.compile(ref)
	require.NoError(t, err, "compile a schema")
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(raw))
	require.NoError(t, err, "decode %s", raw)
	require.NoError(t, schema.Validate(value), "openapi.yaml does not allow %s", raw)
}

// checked checks a body and returns true, if the document has a JSON schema for its type.
func (b *bodySchemas) checked(t *testing.T, content openapi3.Content, header http.Header, raw []byte) bool {
	t.Helper()
	typ, _, _ := strings.Cut(header.Get("Content-Type"), ";")
	if media := content[typ]; len(raw) > 0 && media != nil && media.Schema != nil && (typ == "application/json" || strings.HasSuffix(typ, "+json")) {
		b.require(t, media.Schema, raw)
		return true
	}
	return false
}

// requireContract asserts that an answer is one that openapi.yaml allows. A request that
// was granted must itself be one that the document allows.
func requireContract(t *testing.T, req *http.Request, c call, res *http.Response, raw []byte) {
	t.Helper()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	require.NotEmpty(t, res.Header.Get("X-Request-Id"), "every answer has a request id")
	at := req.Clone(t.Context())
	at.URL.Scheme, at.URL.Host, at.Host = "", "", "" // the document's server is relative
	if parts := strings.SplitN(at.URL.Path, "/", 4); len(parts) == 4 && parts[1] == "proxy" {
		at.URL.Path, at.URL.RawPath = "/proxy/"+parts[2]+"/rest", "" // of any number of segments, which OpenAPI cannot say
	}
	route, params, err := spec.router.FindRoute(at)
	if err != nil { // no such address or method: a problem all the same
		requireSchema(t, spec, "Problem", raw)
		return
	}
	if req.Method == http.MethodHead { // the header is that of a body which is not sent
		require.Empty(t, raw, "the body of an answer to HEAD")
		return
	}
	at.Body = http.NoBody
	if c.body != "" {
		at.Body, at.ContentLength = readCloser(c.body), int64(len(c.body))
	}
	options := &openapi3filter.Options{
		IncludeResponseStatus: true, AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, MultiError: true,
	}
	in := &openapi3filter.RequestValidationInput{Request: at, PathParams: params, Route: route, Options: options}
	if response := route.Operation.Responses.Status(res.StatusCode); response != nil {
		options.ExcludeResponseBody = spec.bodies.checked(t, response.Value.Content, res.Header, raw)
	}
	if res.StatusCode < 400 {
		if body := route.Operation.RequestBody; body != nil {
			options.ExcludeRequestBody = spec.bodies.checked(t, body.Value.Content, req.Header, []byte(c.body))
		}
		require.NoError(t, openapi3filter.ValidateRequest(t.Context(), in),
			"%s %s was granted, but openapi.yaml does not have it", req.Method, req.URL.Path)
	}
	out := &openapi3filter.ResponseValidationInput{
		RequestValidationInput: in, Status: res.StatusCode, Header: res.Header, Options: options,
	}
	require.NoError(t, openapi3filter.ValidateResponse(t.Context(), out.SetBodyBytes(raw)),
		"answer %d to %s %s: %s", res.StatusCode, req.Method, req.URL.Path, raw)
}

type stringBody struct{ *strings.Reader }

func (stringBody) Close() error { return nil }

func readCloser(s string) stringBody { return stringBody{strings.NewReader(s)} }

func requireSchema(t *testing.T, spec contract, name string, raw []byte) {
	t.Helper()
	spec.bodies.require(t, spec.doc.Components.Schemas[name], raw)
}

func TestOpenAPIIsValid(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	require.Equal(t, "3.1", spec.doc.OpenAPIMajorMinor(), "version of OpenAPI")
	require.NoError(t, spec.doc.Validate(t.Context()), "validate openapi.yaml")
}

func TestEveryRouteIsInOpenAPIAndViceVersa(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	b := setupOn(t, broken{}, func(c *api.Config) { c.Slack = http.NotFoundHandler() })
	var documented []string
	for path, item := range spec.doc.Paths.Map() {
		for method := range item.Operations() {
			documented = append(documented, method+" "+path)
		}
	}
	slices.Sort(documented)
	require.Equal(t, documented, api.Routes(b.server), "addresses of the server against those of openapi.yaml")
}

func TestNoOperationIsOpenByMistake(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	b := setupOn(t, broken{})
	for path, item := range spec.doc.Paths.Map() {
		for method, op := range item.Operations() {
			if !needsKey(op) {
				continue
			}
			t.Run(method+" "+path, func(t *testing.T) {
				t.Parallel()
				b.clock.move(6 * time.Second) // failed authentications are slowed down
				r := b.do(t, call{method: method, path: strings.ReplaceAll(path, "{id}", "tkt_00000000000000000000000000"), key: "csk_wrong"})
				require.Equal(t, http.StatusUnauthorized, r.status, "status")
				if method != http.MethodHead {
					requireProblem(t, r, http.StatusUnauthorized, "unauthenticated")
				}
				require.Equal(t, `Bearer realm="countersign", error="invalid_token"`, r.header.Get("Www-Authenticate"), "challenge")
			})
		}
	}
}

// needsKey reports whether an operation takes a key or token of ours, of whomever.
func needsKey(op *openapi3.Operation) bool {
	if op.Security == nil {
		return true // the document's default
	}
	return slices.ContainsFunc(*op.Security, func(s openapi3.SecurityRequirement) bool {
		_, caller := s["apiKey"]
		_, person := s["person"]
		return caller || person
	})
}

func TestQueryParametersMatchOpenAPI(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	documented := make(map[string][]string)
	for _, item := range spec.doc.Paths.Map() {
		for _, op := range item.Operations() {
			for _, p := range op.Parameters {
				if p.Value.In == "query" {
					documented[op.OperationID] = append(documented[op.OperationID], p.Value.Name)
				}
			}
		}
	}
	require.Equal(t, documented, api.QueryParameters(), "query parameters of the server against those of openapi.yaml")
}

func TestEveryProblemIsDocumented(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	var enum []string
	for _, code := range spec.doc.Components.Schemas["ProblemCode"].Value.Enum {
		text, _ := code.(string)
		enum = append(enum, text)
	}
	require.ElementsMatch(t, enum, api.ProblemCodes(), "codes of the server against the enum of openapi.yaml")
	for _, code := range enum {
		row := "| `" + code + "` | " + api.ProblemStatus(code) + " |"
		require.Contains(t, spec.doc.Info.Description, row, "the table of problems")
	}
}

func TestTheTableOfRefusedFieldsIsComplete(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	var documented []string
	for line := range strings.Lines(spec.doc.Info.Description) {
		names, fate, _ := strings.Cut(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		if !strings.HasPrefix(fate, "refused") && !strings.HasSuffix(strings.TrimSpace(fate), "otherwise refused") {
			continue
		}
		for i, part := range strings.Split(names, "`") {
			if i%2 == 1 {
				documented = append(documented, strings.ToLower(part))
			}
		}
	}
	require.ElementsMatch(t, api.RefusedFields(), documented, "fields that the front refuses against the table in openapi.yaml")
}

func TestEnumsMatchTheDomain(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	for name, want := range map[string][]string{
		"State":             words(approvals.States()),
		"CallbackState":     words(approvals.CallbackStates()),
		"EventType":         words(slices.DeleteFunc(approvals.EventTypes(), func(e approvals.EventType) bool { return stream.EventName(e) != e })),
		"CallbackEventType": words(approvals.CallbackEvents()),
		"SentEventType":     words(append(approvals.CallbackEvents(), approvals.EventChecked)),
	} {
		require.ElementsMatch(t, want, words(spec.doc.Components.Schemas[name].Value.Enum), "enum %s", name)
	}
}

func words[T any](values []T) []string {
	out := make([]string, 0, len(values))
	for _, v := range values {
		raw, _ := json.Marshal(v)
		out = append(out, strings.Trim(string(raw), `"`))
	}
	return out
}

func TestTicketHasExactlyTheDocumentedFields(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	b := setup(t)
	want := make(map[string]bool)
	for _, part := range spec.doc.Components.Schemas["Ticket"].Value.AllOf {
		for name := range part.Value.Properties {
			want[name] = true
		}
	}
	for _, name := range []string{"summary", "grant", "grant_offer", "run", "in_run"} { // only under a rule or run that configures them
		require.Contains(t, want, name)
		delete(want, name)
	}
	delete(want, "waiting") // only while an approved call waits
	delete(want, "names")   // only with people who are not listed
	delete(want, "requester_proved")
	delete(want, "finding")
	delete(want, "report")
	delete(want, "warnings")
	delete(want, "minor_warnings")
	delete(want, "remarks")
	delete(want, "result_truncated")
	delete(want, "reads")
	delete(want, "upstream_key")
	delete(want, "duplicate")
	delete(want, "result") // only with fields
	delete(want, "result_omitted")
	delete(want, "your_vote")
	id := b.submit(t, deletion).id(t)
	fields := func(r reply) map[string]bool {
		got := make(map[string]bool)
		for name := range r.json(t) {
			got[name] = true
		}
		return got
	}
	require.Equal(t, want, fields(b.as(t, "bo", "GET", "/v1/tickets/"+id, "")), "fields of a ticket for a person")
	delete(want, "call") // callers know what they sent
	require.Equal(t, want, fields(b.get(t, "/v1/tickets/"+id)), "fields of a ticket for its caller")
}

func TestOpenAPIIsServedAsItIs(t *testing.T) {
	t.Parallel()
	b := setupOn(t, broken{})
	r := b.do(t, call{method: "GET", path: "/openapi.yaml", key: "-"})
	require.Equal(t, http.StatusOK, r.status, "status")
	require.Equal(t, "application/yaml", r.header.Get("Content-Type"), "media type")
	require.True(t, bytes.Equal(countersign.OpenAPI, r.raw), "the document")
}

func TestCallbackPayloadsFitTheDocument(t *testing.T) {
	t.Parallel()
	spec, err := loadContract()
	require.NoError(t, err, "load openapi.yaml")
	b := setup(t)
	id := b.submit(t, strings.Replace(deletion, "{", `{"callback":{"url":"https://hooks.example.com/x"},`, 1)).id(t)
	b.approve(t, id, "bo")
	b.begin(t, id)
	b.finish(t, id, http.StatusOK, `{"gone":true}`)
	payloads := b.payloads(t)
	require.Len(t, payloads, 1, "callbacks")
	requireSchema(t, spec, "CallbackEvent", payloads[0])
}
