package request_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// probes are the names whose values are compared.
var probes = []string{"amount", "dry_run", "note", "a b"}

// generator makes calls out of pieces that parsers are known to treat differently.
type generator struct{ *rand.Rand }

func (g generator) pick(from ...string) string { return from[g.IntN(len(from))] }

// rarely returns plain most of the time, so that many values stay certain.
func (g generator) rarely(plain string, odd ...string) string {
	if g.IntN(6) > 0 {
		return plain
	}
	return g.pick(odd...)
}

func (g generator) name() string {
	name := g.pick("amount", "dry_run", "note", "a b", "other", "x", "_method")
	return g.rarely(name, name+"[]", name+"[0]", name+"[k]", "["+name+"]", name+"]", name+"[", name+".k", strings.ToUpper(name), " "+name, "\ufeff"+name, "dryRun")
}

func (g generator) pairs() string {
	escape := strings.NewReplacer(" ", g.pick("+", "%20"), "\ufeff", "%EF%BB%BF", "[", g.pick("[", "%5B"), "]", g.pick("]", "%5D"), "m", g.pick("m", "%6d"))
	out := ""
	if g.IntN(100) == 0 {
		out = strings.Repeat(g.pick("&", "z&"), 998+g.IntN(3))
	}
	for range g.IntN(4) {
		value := g.rarely(g.pick("1", "2", "x+y", "%C3%A9"), "", "%zz", "%FF", "a=b", "a]=b", "%5D=", "a,b", "%26%231%3B", "%00", "%2B")
		out += escape.Replace(g.name()) + g.rarely("=", "") + value + g.rarely("&", ";", "&&")
	}
	return strings.TrimSuffix(out, "&")
}

func (g generator) object() string {
	var members []string
	for range g.IntN(4) {
		value := g.rarely(g.pick(`1`, `2.5`, `"x"`, `true`, `null`), `1e400`, `"\ud800"`, `"\u00e9\n"`, `9007199254740993`, `{"k":1}`, `[1]`, `01`, `-0`)
		members = append(members, `"`+strings.Replace(g.name(), "m", g.pick("m", `\u006d`), 1)+`":`+value)
	}
	return "{" + strings.Join(members, ",") + g.rarely("}", ",}", "} ", "}{}")
}

func (g generator) call() (call approvals.Call) {
	mark := g.rarely("", "\ufeff")
	switch query := g.pick("", g.pairs(), g.pairs()); g.IntN(8) {
	case 0:
		return post("", query, "")
	case 1:
		call = post(multipartType, query, part(`name="`+g.name()+`"`))
	case 2, 3, 4:
		call = post(g.rarely(formType, "", jsonType, formType+"; charset=utf-8", formType+"; charset=iso-8859-1"), query, mark+g.pairs())
	default:
		call = post(g.rarely(jsonType, "", formType, "Application/JSON; charset=utf-16le"), query, mark+g.object())
		if strings.HasSuffix(request.Read(call).ContentType(), "16le") {
			call.Body = []byte(utf16LE(string(call.Body)))
		}
	}
	if coding := g.rarely("", "gzip", "deflate", "br"); coding != "" {
		return compressed(coding, call)
	}
	return call
}

// seen is what a server read.
type seen struct{ Query, Body map[string]any }

// compare sends seeded calls to a server. What is certain to us must be the only value that the server has for the name,
// and what is absent must be absent. The guard must find every _method that the server finds.
func compare(t *testing.T, url string, calls int) {
	t.Helper()
	g := generator{rand.New(rand.NewPCG(32, 1))} //nolint:gosec // the calls must be repeatable
	certain, overrides := 0, 0
	for range calls {
		call := g.call()
		got, accepted := send(t, url, call)
		if !accepted {
			continue
		}
		r, about := request.Read(call), fmt.Sprintf("%v ?%.200s %.200q read as %.300v", call.Headers, call.Query, call.Body, got)
		for _, name := range probes {
			certain += agree(t, r.Query().Get(name), name, got.Query, got.Body, about)
			certain += agree(t, r.Form().Get(name), name, got.Body, got.Query, about)
			certain += agree(t, r.Body().Get(name), name, got.Body, got.Query, about)
		}
		if got.Query["_method"] != nil || got.Body["_method"] != nil {
			found, err := r.Sets("_method")
			require.True(t, found || err != nil, about)
			overrides++
		}
	}
	require.Greater(t, certain, calls/5, "too few values were compared")
	require.Greater(t, overrides, calls/20, "too few overrides were compared")
}

// agree returns 1 if it compared a scalar.
func agree(t *testing.T, ours request.Value, name string, here, elsewhere map[string]any, about string) int {
	t.Helper()
	if ours.Kind() == request.Ambiguous {
		return 0
	}
	require.NotContains(t, elsewhere, name, about)
	var want any
	switch ours.Kind() {
	case request.Absent:
		require.NotContains(t, here, name, about)
		return 0
	case request.Ambiguous, request.List, request.Object:
		require.Contains(t, here, name, about)
		return 0
	case request.String:
		want = ours.Text()
	case request.Null, request.Bool, request.Int, request.Float:
		require.NoError(t, json.Unmarshal([]byte(ours.Text()), &want))
	}
	require.Contains(t, here, name, about)
	require.Equal(t, want, here[name], "%s in %s", name, about)
	return 1
}

func send(t *testing.T, url string, call approvals.Call) (got seen, accepted bool) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), call.Method, url+"?"+call.Query, bytes.NewReader(call.Body))
	require.NoError(t, err)
	for _, h := range call.Headers {
		req.Header.Add(h.Name, h.Value)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	if resp.StatusCode == http.StatusBadRequest {
		return got, false
	}
	require.NoError(t, json.Unmarshal(body, &got))
	return got, true
}

// report reads a request as a careless Go handler does: it ignores errors, and matches JSON names in any case.
func report(w http.ResponseWriter, r *http.Request) {
	flatten := func(values map[string][]string) map[string]any {
		out := map[string]any{}
		for name, list := range values {
			if out[name] = list; len(list) == 1 {
				out[name] = list[0]
			}
		}
		return out
	}
	r.Body = http.MaxBytesReader(w, r.Body, 1<<20)
	_ = r.ParseMultipartForm(1 << 20) //nolint:gosec // the test's own requests
	got := seen{Query: flatten(r.URL.Query()), Body: flatten(r.PostForm)}
	var fields struct {
		Amount json.RawMessage `json:"amount,omitempty"`
		DryRun json.RawMessage `json:"dry_run,omitempty"`
		Note   json.RawMessage `json:"note,omitempty"`
		Spaced json.RawMessage `json:"a b,omitempty"`
		Method json.RawMessage `json:"_method,omitempty"`
	}
	if media := strings.ToLower(r.Header.Get("Content-Type")); media == "" || strings.Contains(media, "json") {
		_ = json.NewDecoder(r.Body).Decode(&fields)
	}
	if text, err := json.Marshal(fields); err != nil || json.Unmarshal(text, &got.Body) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	_ = json.NewEncoder(w).Encode(got)
}

func TestE2ECertainValuesAreWhatNetHTTPReads(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(report))
	t.Cleanup(server.Close)
	compare(t, server.URL, 1500)
}

func TestE2ECertainValuesAreWhatExpressReads(t *testing.T) {
	t.Parallel()
	node := exec.CommandContext(t.Context(), "node", "../../../scripts/sdks/express-server.js")
	node.Stderr = t.Output()
	out, err := node.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, node.Start())
	t.Cleanup(func() { _ = node.Wait() })
	port, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err, "run scripts/ensure-sdks")
	for _, parser := range []string{"/extended", "/simple"} {
		compare(t, "http://127.0.0.1:"+strings.TrimSpace(port)+parser, 4000)
	}
}
