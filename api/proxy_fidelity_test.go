package api_test

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
)

func TestProxyRefusesUnlistedSelectors(t *testing.T) {
	t.Parallel()
	w := setupFront(t, false)
	for _, name := range []string{
		"Stripe-Account", "Stripe-Context", "X-Vault-Namespace", "X-Vault-Wrap-Ttl", "X-Dry-Run", "X_dry_run", "X-Amz-Copy-Source", "X-Amz-Target",
		"X-Amz-Object-Lock-Retain-Until-Date", "X-Goog-User-Project", "X-Goog-If-Generation-Match", "X-Ms-Lease-Id", "Openai-Organization",
		"Xero-Tenant-Id", "X-Scope-Orgid", "Sudo", "Content-Profile",
	} {
		r := w.send(t, "PUT", "/proxy/billing/things/1", "", name, "x")
		requireProblem(t, r, 422, "call_invalid")
		require.Contains(t, r.field(t, "detail"), name)
		require.Contains(t, r.field(t, "detail"), "request_headers", name)
	}
	require.Equal(t, 0, w.tickets(t))
}

func TestProxyRefusesUnlistedHeadersThatRulesRead(t *testing.T) {
	t.Parallel()
	w := setupFront(t, false)
	for _, c := range []struct {
		upstream, header string
		status           int
	}{
		{"storage", "X-Cascade", 422},
		{"storage", "User-Agent", 202}, // cannot be listed
		{"scanned", "X-B3-Sampled", 422},
		{"storage", "X-B3-Sampled", 202}, // the rule is for another upstream
		{"scanned", "Referer", 202},
	} {
		r := w.send(t, "PUT", "/proxy/"+c.upstream+"/x", "", c.header, "1", "Dnt", "1", "X-Timer", "1")
		require.Equal(t, c.status, r.status, "%v: %s", c, r.raw)
		if c.status == 422 {
			require.Contains(t, r.field(t, "detail"), c.header+": is read by the condition of a rule")
		}
	}
}

func TestProxyReportsDroppedHeaders(t *testing.T) {
	t.Parallel()
	w := setupFront(t, true)
	noise := []string{
		"Amz-Sdk-Request", "User-Agent", "X-Amz-Content-Sha256", "X-Amz-Date", "X-Goog-Api-Client",
		"X-Ms-Client-Request-Id", "X-Stainless-Retry-Count", "X-Stripe-Client-User-Agent", "X-Vault-Request",
	}
	pairs := []string{"Accept", "*/*", "Countersign-Justification", "why", "Prefer", "wait=0"}
	for _, name := range noise {
		pairs = append(pairs, name, "1")
	}
	for path, status := range map[string]int{"/open/x": 200, "/secret": 200, "/waits": 202, "/closed": 403} {
		r := w.send(t, "POST", "/proxy/billing"+path, "", pairs...)
		require.Equal(t, status, r.status, "%s", r.raw)
		require.Equal(t, strings.Join(noise, ", "), r.header.Get("Countersign-Dropped-Headers"), path)
	}
	for i := range 300 {
		pairs = append(pairs, fmt.Sprintf("X-Stainless-%d", i), "1")
	}
	names := w.send(t, "POST", "/proxy/billing/waits", "", pairs...).header.Get("Countersign-Dropped-Headers")
	require.Less(t, len(names), 1100)
	require.True(t, strings.HasSuffix(names, ", ..."), names)
}

func TestWildcardAdmitsVendorHeadersButNoReservedOnes(t *testing.T) {
	t.Parallel()
	w := setupFront(t, true)
	r := w.send(t, "GET", "/proxy/storage/b", "", "x-amz-copy-source", "/bucket/a", "X-Amz-Tagging", "")
	require.Equal(t, 200, r.status, "%s", r.raw)
	got := w.arrival(t).header
	require.Equal(t, "/bucket/a", got.Get("X-Amz-Copy-Source"))
	require.Equal(t, []string{""}, got["X-Amz-Tagging"], "an empty value is sent too")

	submit := func(name string) reply {
		return w.submit(t, `{"upstream":"storage","method":"PUT","path":"/b","headers":{"`+name+`":"x"}}`)
	}
	require.Equal(t, 202, submit("x-amz-acl").status)
	for _, name := range []string{"X-Amz-Security-Token", "X-Amz-Security_token", "X-Amz-S3session-Token", "X-Amz-Gate", "X-Http-Method-Override"} {
		requireProblem(t, w.send(t, "PUT", "/proxy/storage/b", "", name, "x"), 422, "call_invalid")
		requireProblem(t, w.do(t, call{
			method: "POST", path: "/v1/tickets", header: headers("Idempotency-Key", freshKey()),
			body: `{"upstream":"storage","method":"PUT","path":"/b","headers":{"` + name + `":"x"}}`,
		}), 422, "call_invalid")
	}
}

func TestProxyDoesNotReplayAKeyForAnotherAccount(t *testing.T) {
	t.Parallel()
	w := setupFront(t, false)
	send := func(account, date string) reply {
		return w.send(t, "POST", "/proxy/storage/refunds", "", "Idempotency-Key", "k", "Stripe-Account", account, "X-Amz-Date", date)
	}
	id := requireOurs(t, send("acct_1", "1"), approvals.Pending)
	require.Equal(t, id, requireOurs(t, send("acct_1", "2"), approvals.Pending), "a retry")
	requireProblem(t, send("acct_2", "1"), 422, "idempotency_key_reused")
}

func TestE2EProxyRewritesLinksAtAnyStatus(t *testing.T) {
	t.Parallel()
	w := setupFront(t, true)
	const public = "https://countersign.example.com/proxy/storage"
	for _, c := range []struct {
		status            int
		name, value, want string
		dropped           bool
	}{
		{200, "Link", `<THEIRS/v1/x?page=2&a=1,2>; rel="next"; title="a, <b>",</v1/x?page=9>;rel=last`, `<` + public + `/x?page=2&a=1,2>; rel="next"; title="a, <b>", </proxy/storage/x?page=9>;rel=last`, false},
		{429, "Link", `<https://docs.example.org/limits>; rel=help, <urn:x:y>; rel=type`, `<https://docs.example.org/limits>; rel=help, <urn:x:y>; rel=type`, false},
		{200, "Link", `<THEIRS/v2/x>; rel=next, <?page=1>; rel=first`, `</proxy/storage/list/x?page=1>; rel=first`, true},
		{200, "Link", `<https://countersign.example.com/v1/tickets>; rel=next`, "", true},
		{200, "Link", `THEIRS/v1/x; rel=next`, "", true},
		{201, "Location", "THEIRS/v1/things/7", public + "/things/7", false},
		{202, "Location", "/v1/tickets", "/proxy/storage/tickets", false},
		{201, "Location", "/console", "", true},
		{200, "Content-Location", "THEIRS/v1/things/7.json", public + "/things/7.json", false},
		{404, "Content-Location", "7.json", "/proxy/storage/list/7.json", false},
	} {
		w.answers <- func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set(c.name, strings.ReplaceAll(c.value, "THEIRS", w.upstream))
			rw.WriteHeader(c.status)
		}
		key := freshKey()
		for _, how := range []string{"streamed", "stored"} {
			r := w.send(t, "GET", "/proxy/storage/list/x", "", "Idempotency-Key", key)
			require.Equal(t, c.status, r.status, "%s", r.raw)
			require.Equal(t, c.want, r.header.Get(c.name), "%s, %s", c.value, how)
			require.Equal(t, c.dropped, r.header.Get("Countersign-Dropped-Links") == c.name, "%s, %s", c.value, how)
		}
	}
}

func TestProxyLinksUseTheRequestHostWithoutAPublicURL(t *testing.T) {
	t.Parallel()
	w := setupFront(t, true, func(c *api.Config) { c.PublicURL = "" })
	w.answers <- func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Link", "<"+w.upstream+"/v1/x?page=2>; rel=next")
	}
	require.Equal(t, "<"+w.url+"/proxy/storage/x?page=2>; rel=next", w.send(t, "GET", "/proxy/storage/x", "").header.Get("Link"))
}

func TestProxyReturnsAGzipResponseDecodedAndScrubbed(t *testing.T) {
	t.Parallel()
	w := setupFront(t, true)
	w.answers <- func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("Content-Encoding", "gzip")
		out := gzip.NewWriter(rw)
		_, _ = io.WriteString(out, "key "+r.Header.Get("X-Api-Key"))
		_ = out.Close()
	}
	for _, how := range []string{"streamed", "stored"} {
		r := w.send(t, "GET", "/proxy/billing/x", "", "Idempotency-Key", "k")
		require.Equal(t, "key [redacted]", string(r.raw), how)
		require.Empty(t, r.header.Get("Content-Encoding"), how)
	}
}
