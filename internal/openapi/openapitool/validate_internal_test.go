package openapitool

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/stretchr/testify/require"

	"countersign/internal/call/callcheck"
	"countersign/internal/openapi/openapidoc"
)

const seeds = 3

var errNoSample = errors.New("no valid arguments were found")

// tally counts the results for one document.
type tally struct {
	operations, tools, largest int
	valid, noSample            int
	// unreadable counts the requests that openapi3filter has no decoder for.
	unreadable int
}

// validateAll has openapi3filter check the requests that every tool of a document makes from seeded arguments.
func validateAll(t *testing.T, path string) (n tally) {
	t.Helper()
	text, err := openapidoc.ReadFile(path)
	require.NoError(t, err)
	doc, err := openapidoc.Parse(text)
	require.NoError(t, err)
	theirs, err := openapi3.NewLoader().LoadFromData(text)
	require.NoError(t, err)
	all, _, err := doc.Select(nil, methods)
	require.NoError(t, err)
	n.operations = len(all)
	for some := range slices.Chunk(all, MaxTools) {
		o := Options{Methods: methods, Allowed: callcheck.Allowlist{Names: []string{"*"}}}
		for _, op := range some {
			o.Operations = append(o.Operations, op.String())
		}
		set, err := newSet(doc, o)
		require.NoError(t, err)
		for _, warning := range set.Warnings {
			t.Log(warning)
		}
		for _, tool := range set.Tools {
			n.tools, n.largest = n.tools+1, max(n.largest, len(tool.InputSchema))
			for seed := range uint64(seeds) {
				switch err := validate(t, theirs, tool, sampler{rand.New(rand.NewPCG(seed, uint64(n.tools)))}); { //nolint:gosec // seeded test data
				case err == nil:
					n.valid++
				case errors.Is(err, errNoSample):
					n.noSample++
				case noDecoder.MatchString(err.Error()):
					n.unreadable++
				default:
					t.Errorf("%s, seed %d: %v", tool.operation, seed, err)
				}
			}
		}
	}
	return n
}

// noDecoder matches the errors for what openapi3filter cannot decode, however it is written.
var noDecoder = regexp.MustCompile(strings.Join([]string{
	`unsupported schema of request body`,                               // a form that has objects
	`schema has non primitive type object`,                             // a list of objects in a query
	`Error at "/Parameter": Value is not nullable`,                     // a field without a type (Twilio)
	`parameter "has" in query`,                                         // a string or a list, which it always reads as a list (GitHub)
	`(?s)^parameter "(query|form)".* from "anyOf".*Value:\s+"\d+"\s*$`, // a number in brackets that may also be text (Stripe)
}, "|"))

func validate(t *testing.T, doc *openapi3.T, tool *Tool, g sampler) error {
	t.Helper()
	_, path, _ := strings.Cut(tool.operation, " ")
	route := &routers.Route{Spec: doc, Path: path, PathItem: doc.Paths.Value(path), Method: tool.Method}
	route.Operation = route.PathItem.GetOperation(tool.Method)
	arguments, err := sampleArguments(route, tool, g)
	if err != nil {
		return err
	}
	r, err := tool.Request([]byte(jsonText(arguments)))
	if err != nil {
		return fmt.Errorf("the tool refuses valid arguments: %w", err)
	}
	if usesBrackets(tool) {
		nest(t, route, &r)
	}
	request := httptest.NewRequestWithContext(t.Context(), tool.Method, r.Path+"?"+r.Query.Encode(), bytes.NewReader(r.Body))
	for name, value := range r.Headers {
		request.Header.Set(name, value)
	}
	return openapi3filter.ValidateRequest(t.Context(), &openapi3filter.RequestValidationInput{
		Request: request, Route: route, PathParams: pathValues(t, path, r.Path),
		Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, SkipSettingDefaults: true},
	})
}

func usesBrackets(tool *Tool) bool {
	var encodings []openapidoc.Encoding
	for _, a := range tool.arguments {
		encodings = append(encodings, a.parameter.Encoding)
	}
	for _, b := range tool.bodies {
		encodings = slices.AppendSeq(encodings, maps.Values(b.fields))
	}
	return slices.ContainsFunc(encodings, func(e openapidoc.Encoding) bool { return e.Style == "deepObject" })
}

// nest moves the query and the form into one deepObject parameter each, so that expand[0] becomes query[expand][0].
// openapi3filter reads a list in brackets only inside an object, and Stripe has them at the top.
func nest(t *testing.T, route *routers.Route, r *Request) {
	t.Helper()
	form, err := url.ParseQuery(string(r.Body))
	require.NoError(t, err)
	op, query, nested := openapi3.NewOperation(), openapi3.NewObjectSchema(), url.Values{}
	for _, p := range route.Operation.Parameters {
		if p.Value.In != "query" {
			op.AddParameter(p.Value)
		} else if query.Properties[p.Value.Name] = p.Value.Schema; p.Value.Required {
			query.Required = append(query.Required, p.Value.Name)
		}
	}
	add := func(name string, s *openapi3.Schema, values url.Values) {
		op.AddParameter(&openapi3.Parameter{Name: name, In: "query", Style: "deepObject", Explode: new(true), Required: len(s.Required) > 0, Schema: s.NewRef()})
		for key, list := range values {
			first, _, _ := strings.Cut(key, "[")
			nested[name+"["+first+"]"+key[len(first):]] = list
		}
	}
	add("query", query, r.Query)
	if body := route.Operation.RequestBody; body != nil {
		add("form", body.Value.Content.Get(openapidoc.FormType).Schema.Value, form)
	}
	route.Operation, r.Query, r.Body = op, nested, nil
}

func sampleArguments(route *routers.Route, tool *Tool, g sampler) (map[string]any, error) {
	plain, odd := []string{"a", "Zq7"}, []string{"a", "b c", "é&=+?#"}
	arguments, ok := map[string]any{}, true
	for _, a := range tool.arguments {
		in, name := a.parameter.In, a.parameter.Name
		p := cmp.Or(route.Operation.Parameters.GetByInAndName(in, name), route.PathItem.Parameters.GetByInAndName(in, name))
		switch {
		case p == nil: // the document does not declare it
			arguments[a.name] = "a"
		case in == "header" && p.Required:
			arguments[a.name], ok = g.valid(p.Schema, plain)
		case in != "header" && (p.Required || g.IntN(2) == 0):
			arguments[a.name], ok = g.valid(p.Schema, odd)
		}
		if !ok {
			return nil, errNoSample
		}
	}
	if len(tool.bodies) == 0 {
		return arguments, nil
	}
	content := route.Operation.RequestBody.Value.Content
	preferred := slices.IndexFunc(tool.bodies, func(b body) bool { return b.mediaType != "application/json-patch+json" })
	media := content.Get(tool.bodies[max(preferred, 0)].mediaType)
	if media == nil || media.Schema == nil && tool.bodies[0].kind >= asText {
		arguments[bodyArgument] = "aGk="
	} else if arguments[bodyArgument], ok = g.valid(media.Schema, odd); !ok {
		return nil, errNoSample
	}
	return arguments, nil
}

// pathValues does what a router does.
func pathValues(t *testing.T, template, path string) map[string]string {
	t.Helper()
	template, _, _ = strings.Cut(template, "#")
	literals := openapidoc.Placeholder.Split(template, -1)
	for i := range literals {
		literals[i] = regexp.QuoteMeta(literals[i])
	}
	found := regexp.MustCompile("^" + strings.Join(literals, "([^/]+)") + "$").FindStringSubmatch(path)
	require.NotNil(t, found, "%s is not %s", path, template)
	values := map[string]string{}
	for i, placeholder := range openapidoc.Placeholder.FindAllString(template, -1) {
		values[strings.Trim(placeholder, "{}")], _ = url.PathUnescape(found[i+1])
	}
	return values
}

func TestMain(m *testing.M) {
	for _, name := range []string{"application/merge-patch+json", "application/strategic-merge-patch+json"} {
		openapi3filter.RegisterBodyDecoder(name, openapi3filter.JSONBodyDecoder)
	}
	if path := os.Getenv("OPENAPI_MEASURE"); path != "" {
		measure(path)
		return
	}
	m.Run()
}

func TestRequestsValidate(t *testing.T) {
	t.Parallel()
	n := validateAll(t, "../../../openapi.yaml")
	require.Equal(t, n.operations, n.tools)
	require.Equal(t, seeds*n.tools, n.valid, "%+v", n)
}

// measure loads the selected tools in a process of its own, and prints its peak memory.
func measure(path string) {
	var o Options
	err := json.NewDecoder(os.Stdin).Decode(&o)
	if err == nil {
		_, err = Load(path, o)
	}
	status, readErr := os.ReadFile("/proc/self/status")
	if err := errors.Join(err, readErr); err != nil {
		panic(err)
	}
	_, _ = os.Stdout.Write(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1])
}

// cost returns the CPU time and the peak memory of loading a document's first n operations.
func cost(t *testing.T, path string, n int) string {
	t.Helper()
	text, err := openapidoc.ReadFile(path)
	require.NoError(t, err)
	doc, err := openapidoc.Parse(text)
	require.NoError(t, err)
	all, _, err := doc.Select(nil, methods)
	require.NoError(t, err)
	o := Options{Methods: methods}
	for _, op := range all[:min(n, len(all))] {
		o.Operations = append(o.Operations, op.String())
	}
	child := exec.CommandContext(t.Context(), os.Args[0]) //nolint:gosec // this test
	child.Env, child.Stdin = []string{"OPENAPI_MEASURE=" + path}, strings.NewReader(jsonText(o))
	out, err := child.Output()
	require.NoError(t, err)
	var kilobytes int
	require.NoError(t, json.Unmarshal(out, &kilobytes))
	return fmt.Sprintf("%.2f s, %d MB", (child.ProcessState.UserTime() + child.ProcessState.SystemTime()).Seconds(), kilobytes*1024/1e6)
}

// TestVendors runs in make test-openapi, which installs the documents.
func TestVendors(t *testing.T) { //nolint:paralleltest // one large document at a time
	paths := filepath.SplitList(os.Getenv("OPENAPI_DOCUMENTS"))
	if len(paths) == 0 {
		t.Skip("run make test-openapi")
	}
	table := "\n| document | operations | tools | valid requests | no decoder | no sample | largest schema | load 1 | load 256 |"
	for _, path := range paths {
		_, name, _ := strings.Cut(strings.Replace(path, "/generated/", "/api/", 1), "node_modules/")
		_, name, _ = strings.Cut(name, "/api/")
		n := validateAll(t, path)
		require.LessOrEqual(t, n.largest, MaxSchema)
		require.Positive(t, n.valid)
		table += fmt.Sprintf("\n| %s | %d | %d | %d of %d | %d | %d | %d KiB | %s | %s |",
			name, n.operations, n.tools, n.valid, seeds*n.tools, n.unreadable, n.noSample, n.largest>>10, cost(t, path, 1), cost(t, path, MaxTools))
	}
	t.Log(table)
}
