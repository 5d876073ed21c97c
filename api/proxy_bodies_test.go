package api_test

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2EPresetsEditResponses(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "plain, watch]", "plain, watch, github, gitlab, anthropic]", "  - {name: plain,", `  - {name: github, base_url: "UPSTREAM/v3", preset: github, max_response: 4KiB, retry_on: [throttled]}
  - {name: gitlab, base_url: "UPSTREAM", preset: gitlab, max_response: 4KiB}
  - {name: anthropic, base_url: "UPSTREAM", preset: anthropic}
  - {name: plain,`, "rules:\n", "rules:\n  - {name: reads, match: {reads: true}, action: allow}\n")
	for name, test := range map[string]func(*testing.T, *holdWorld){
		"LinksLeadToTheProxy":                 rewritesBodyLinks,
		"AStoredResponseGetsLinksOnTheWayOut": rewritesStoredLinks,
		"ALargeResponseIsEdited":              editsLargeResponse,
		"FilesStreamsAndSignedBodiesStay":     leavesBodiesAlone,
		"TokensAreNeverStored":                storesNoToken,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w)
		})
	}
}

// respondJSON responds with a body and pairs of header names and values.
func respondJSON(body string, pairs ...string) http.HandlerFunc {
	return func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "application/json; charset=utf-8")
		for i := 0; i < len(pairs); i += 2 {
			rw.Header().Set(pairs[i], pairs[i+1])
		}
		_, _ = io.WriteString(rw, body)
	}
}

// read makes a GET as a client that knows nothing of tickets.
func (w *holdWorld) read(t *testing.T, path string, pairs ...string) reply {
	t.Helper()
	return w.a.send(t, "GET", path, "", append(pairs, held...)...)
}

// proxyURL returns the address of an upstream at the proxy, as the header Link has it.
func (w *holdWorld) proxyURL(t *testing.T, upstream, base string) string {
	t.Helper()
	w.handle(base+"/self", respondJSON("{}", "Link", "<"+w.upstream.URL+base+"/self>"))
	return strings.TrimSuffix(strings.Trim(w.read(t, "/proxy/"+upstream+"/self").header.Get("Link"), "<>"), "/self")
}

func rewritesBodyLinks(t *testing.T, w *holdWorld) {
	t.Helper()
	document := strings.ReplaceAll(`{ "url" : "BASE/repos/a/b", "issues_url":"BASE/repos/a/b/issues{/number}", "n": 1.50,
		"items": [{"search_url": "BASE/search?q={query}{&page}", "contents_url": "BASE/contents/{+path}", "root_url": "BASE", "mirror_url": null}],
		"body": "HOST/v3/text", "html_url": "HOST/a/b", "other_url": "HOST/v30", "up_url": "HOST/v3/%2e%2e/x", "urls": ["url", "HOST/v3/x"],
		"avatar_url": "https://avatars.example.com/v3/u", "relative_url": "/v3/x", "note": "\u00e9"}`, "HOST", w.upstream.URL)
	original := strings.ReplaceAll(document, "BASE", w.upstream.URL+"/v3")
	w.handle("/v3/links", respondJSON(original, "Etag", `"7"`))
	got := w.read(t, "/proxy/github/links")
	require.Equal(t, strings.ReplaceAll(document, "BASE", w.proxyURL(t, "github", "/v3")), string(got.raw))
	require.Equal(t, `"7"`, got.header.Get("Etag"))
	require.Equal(t, original, string(w.a.send(t, "GET", "/proxy/github/links", "", "Countersign-Async", "true").raw), "the Go transport")
	require.Equal(t, original, string(w.read(t, "/proxy/plain/v3/links").raw), "an unknown API")

	batch := `{"results_url":"BASE/v1/messages/batches/b/results"}`
	w.handle("/v1/messages/batches/b", respondJSON(strings.Replace(batch, "BASE", w.upstream.URL, 1)))
	require.Equal(t, strings.Replace(batch, "BASE", w.proxyURL(t, "anthropic", ""), 1), string(w.read(t, "/proxy/anthropic/v1/messages/batches/b").raw))
}

func rewritesStoredLinks(t *testing.T, w *holdWorld) {
	t.Helper()
	original := `{"url":"` + w.upstream.URL + `/v3/issues/1"}`
	w.handle("/v3/issues", respondJSON(original))
	w.approveLate(t, "POST", "/proxy/github/issues", "a", "Idempotency-Key", "issue")
	got := w.a.send(t, "POST", "/proxy/github/issues", "a", "Idempotency-Key", "issue")
	require.Equal(t, `{"url":"`+w.proxyURL(t, "github", "/v3")+`/issues/1"}`, string(got.raw))
	require.Equal(t, original, w.storedBody(t, requireTheirs(t, got)))
}

// storedBody returns the body of a ticket's result, and checks its digest and its size.
func (w *holdWorld) storedBody(t *testing.T, id string) string {
	t.Helper()
	var result struct {
		Digest string
		Size   int
	}
	require.NoError(t, json.Unmarshal(w.a.send(t, "GET", "/v1/tickets/"+id+"/result", "").raw, &result))
	body := w.a.send(t, "GET", "/v1/tickets/"+id+"/result?raw=true", "").raw
	sum := sha256.Sum256(body)
	require.Equal(t, hex.EncodeToString(sum[:]), result.Digest)
	require.Len(t, body, result.Size)
	return string(body)
}

func editsLargeResponse(t *testing.T, w *holdWorld) {
	t.Helper()
	list := func(base, token string) string {
		return `{"data":[` + strings.Repeat(`{"url":"`+base+`/repos/a/b","temp_clone_token":"`+token+`"},`, 30_000) + "0]}"
	}
	want := list(w.proxyURL(t, "github", "/v3"), "")
	for _, path := range []string{"/v3/large", "/v3/graphql"} {
		w.handle(path, respondJSON(list(w.upstream.URL+"/v3", "SECRET")))
	}
	got := w.read(t, "/proxy/github/large")
	require.True(t, want == string(got.raw), "%.300s", got.raw)
	require.NotContains(t, w.storedBody(t, requireTheirs(t, got)), "SECRET", "the part that is stored")

	response := postAsync(t, w.a, "/proxy/github/graphql") // its start is held, because it may be a rate limit
	w.b.approve(t, w.awaitHeld(t, "/graphql", 1), "bo")
	got = receive(t, response)
	require.True(t, want == string(got.raw), "%.300s", got.raw)
}

func leavesBodiesAlone(t *testing.T, w *holdWorld) {
	t.Helper()
	link := `{"url":"` + w.upstream.URL + `/v3/x"}`
	body := strings.Replace(link, "{", `{"temp_clone_token":"stored","runners_token":"stored",`, 1)
	for path, pairs := range map[string][]string{
		"/v3/raw":                               {"Content-Type", "application/vnd.github.raw+json"},
		"/v3/text":                              {"Content-Type", "text/plain"},
		"/v3/lines":                             {"Content-Type", "application/x-ndjson"},
		"/v3/asset":                             {"Content-Disposition", "attachment"},
		"/v3/digest":                            {"Content-Digest", "sha-256=:x:"},
		"/v3/signed":                            {"Signature", "sig=:x:"},
		"/v3/repos/a/b/contents/c.json":         nil,
		"/api/v4/projects/1/terraform/state/tf": nil,
	} {
		w.handle(path, respondJSON(body, pairs...))
		target := "/proxy/gitlab" + path
		if rest, ok := strings.CutPrefix(path, "/v3"); ok {
			target = "/proxy/github" + rest
		}
		require.Equal(t, body, string(w.read(t, target, "Accept", "application/vnd.github.raw+json").raw), path)
	}
	for _, incomplete := range []string{link + "\n" + link, strings.TrimSuffix(link, "}"), ""} {
		w.handle("/v3/incomplete", respondJSON(incomplete))
		require.Equal(t, incomplete, string(w.read(t, "/proxy/github/incomplete").raw))
	}
}

func storesNoToken(t *testing.T, w *holdWorld) {
	t.Helper()
	const want = `{"id":1,"projects":[{"runners_token":""}]}`
	w.handle("/api/v4/groups/1", func(rw http.ResponseWriter, r *http.Request) {
		respondJSON("", "Content-Encoding", "gzip")(rw, r)
		packed := gzip.NewWriter(rw)
		_, _ = io.WriteString(packed, strings.Replace(want, `""`, `"SECRET"`, 1))
		_ = packed.Close()
	})
	got := w.read(t, "/proxy/gitlab/api/v4/groups/1")
	require.Equal(t, want, string(got.raw))
	require.Equal(t, want, w.storedBody(t, requireTheirs(t, got)))

	w.approveLate(t, "PUT", "/proxy/gitlab/api/v4/groups/1", "", "Idempotency-Key", "group")
	got = w.a.send(t, "PUT", "/proxy/gitlab/api/v4/groups/1", "", "Idempotency-Key", "group")
	require.Equal(t, want, w.storedBody(t, requireTheirs(t, got)), "a worker sent the call")
}
