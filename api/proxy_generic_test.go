package api_test

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

const droppedResponseHeaders = "Countersign-Dropped-Response-Headers"

func TestE2EGenericPreset(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "plain, watch]", "plain, watch, any, registry, own, hook]", "  - {name: plain,", `  - {name: any, base_url: "UPSTREAM", preset: generic, key_from: [authorization]}
  - {name: registry, base_url: "UPSTREAM", preset: generic, key_from: [basic]}
  - {name: hook, base_url: "UPSTREAM/allowed/T0/aB3dE5gH7jK9mN1pQ3", preset: generic}
  - {name: own, base_url: "UPSTREAM", request_headers: [preset, paypal-request-id], ignore_headers: [preset, x-shard, cookie]}
  - {name: plain,`, "rules:\n", `runs: [{name: script, callers: [payroll], covers: [change], stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}]
rules:
  - {name: hook, match: {upstream: hook}, action: allow}
`)
	for name, test := range map[string]func(*testing.T, *holdWorld){
		"PassesAllButCredentialsAndOriginHeaders": passesAllHeaders,
		"RefusesAHeaderUntilItIsListed":           refusesUnknownHeaders,
		"DropsWhatAnIngressAdds":                  dropsNoise,
		"WebhookKeepsItsKey":                      keepsWebhookKey,
		"AListNamesWhatItDropped":                 namesDroppedHeaders,
		"KeyFromAuthorizationTakesAnyScheme":      takesAnyScheme,
		"ChallengesFollowKeyFrom":                 ordersChallenges,
		"LateApprovalNamesTheRun":                 namesTheRun,
		"UploadJoinsWithABoundaryOfAnotherLength": joinsUpload,
		"ResponseEndsWhileItsRecordStalls":        endsUnrecordedResponse,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w)
		})
	}
}

func keepsWebhookKey(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/allowed/T0/aB3dE5gH7jK9mN1pQ3", func(rw http.ResponseWriter, r *http.Request) {
		http.Error(rw, "Cannot POST "+r.URL.Path, http.StatusNotFound)
	})
	require.Equal(t, "Cannot POST /allowed/T0/[redacted]\n", string(w.a.send(t, "POST", "/proxy/hook", "").raw))
}

func respondWithHeaders(names ...string) http.HandlerFunc {
	return func(rw http.ResponseWriter, _ *http.Request) {
		for _, name := range names {
			rw.Header().Set(name, "from the upstream")
		}
	}
}

func passesAllHeaders(t *testing.T, w *holdWorld) {
	t.Helper()
	passed := []string{"Next-Range", "X-Next-Page-Token", "X-Ms-Continuation-Token", "Docker-Content-Digest"}
	dropped := []string{
		"Access-Control-Allow-Origin", "Alt-Svc", "Authorization", "Cdn-Cache-Control", "Clear-Site-Data", droppedResponseHeaders,
		"Set-Cookie", "Strict-Transport-Security", "Www-Authenticate", "X-Accel-Redirect", "X-Subject-Token",
	}
	w.handle("/allowed/star", respondWithHeaders(slices.Concat(passed, dropped)...))
	for _, upstream := range []string{"any", "plain"} {
		got := w.a.send(t, "GET", "/proxy/"+upstream+"/allowed/star", "").header
		fromUpstream := slices.DeleteFunc(slices.Collect(maps.Keys(got)), func(name string) bool { return got.Get(name) != "from the upstream" })
		require.ElementsMatch(t, passed, fromUpstream, upstream)
		require.Equal(t, strings.Join(dropped, ", "), got.Get(droppedResponseHeaders), upstream)
	}
}

func refusesUnknownHeaders(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/allowed/unknown"
	for _, upstream := range []string{"api", "plain"} {
		for _, name := range []string{"Paypal-Request-Id", "X-Ms-Version", "Notion-Version", "Last-Event-Id", "Fastly-Soft-Purge", "Cf-Aig-Skip-Cache"} {
			r := w.read(t, "/proxy/"+upstream+path, name, "1", "X-Shard", "1")
			require.Equal(t, http.StatusUnprocessableEntity, r.status)
			for _, entry := range []string{strings.ToLower(name), "x-shard"} {
				require.Contains(t, r.field(t, "message"), "request_headers: [preset, "+entry+"], or drop it with ignore_headers: [preset, "+entry+"]")
			}
		}
	}
	require.Zero(t, w.sent(path))

	w.handle(path, func(rw http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(rw, r.Header.Get("Paypal-Request-Id")+r.Header.Get("Range")+r.Header.Get("X-Shard")+r.Header.Get("Cookie"))
	})
	require.Equal(t, "ab", string(w.read(t, "/proxy/own"+path, "Paypal-Request-Id", "a", "Range", "b", "X-Shard", "c", "Cookie", "d").raw))
	require.Contains(t, w.read(t, "/proxy/stripe"+path, "X-Shard", "c").header.Get("Countersign-Dropped-Headers"), "X-Shard", "a named preset")
}

func dropsNoise(t *testing.T, w *holdWorld) {
	t.Helper()
	for _, upstream := range []string{"api", "plain", "stripe"} {
		path := "/proxy/" + upstream + "/allowed/noise?a=1"
		pairs := []string{"X-Original-Url", path, "Te", "trailers", "Cookie", "AWSALB=a; AWSALBCORS=a; __cf_bm=b"}
		for name := range strings.FieldsSeq(`X-Amzn-Trace-Id X-Amzn-Oidc-Data X-Amzn-Mtls-Clientcert X-Amz-Cf-Id Cloudfront-Viewer-Country
			X-Cloud-Trace-Context X-Goog-Iap-Jwt-Assertion X-Goog-Authenticated-User-Email X-Azure-Ref X-Appgw-Trace-Id X-Ms-Client-Principal-Id
			Cf-Ray Cf-Ipcountry Cf-Visitor Cdn-Loop Cf-Access-Jwt-Assertion Fastly-Ff X-Varnish Akamai-Origin-Hop X-Envoy-Attempt-Count L5d-Dst-Canonical
			X-Original-Forwarded-For Baggage X-B3-Traceid X-Datadog-Trace-Id Sentry-Trace X-Newrelic-Id Elastic-Apm-Traceparent X-Dynatrace
			Sec-Ch-Ua Origin Referer Dnt Priority Pragma X-Stainless-Lang X-Fern-Language Postman-Token`) {
			pairs = append(pairs, name, "1")
		}
		r := w.read(t, path, pairs...)
		require.Equal(t, http.StatusOK, r.status, "%s", r.raw)
	}
}

func namesDroppedHeaders(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/allowed/list", respondWithHeaders("Next-Range", "Etag"))
	require.Equal(t, "Next-Range", w.a.send(t, "GET", "/proxy/stripe/allowed/list", "").header.Get(droppedResponseHeaders))
	require.NotContains(t, w.a.send(t, "GET", "/proxy/stripe/allowed/nothing", "").header, droppedResponseHeaders)

	w.handle("/list", respondWithHeaders("Next-Range"))
	w.approveLate(t, "POST", "/proxy/stripe/list", "a", "Idempotency-Key", "list")
	require.Equal(t, "Next-Range", w.a.send(t, "POST", "/proxy/stripe/list", "a", "Idempotency-Key", "list").header.Get(droppedResponseHeaders), "a stored response")
}

func takesAnyScheme(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/allowed/key", func(rw http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(rw, r.Header.Get("Authorization"))
	})
	for _, form := range []string{"KEY", "Bearer KEY", "GenieKey  KEY", "Token token=KEY", `Token token="KEY"`} {
		r := w.a.send(t, "GET", "/proxy/any/allowed/key", "", "Authorization", strings.Replace(form, "KEY", w.a.key, 1))
		requireTheirs(t, r)
		require.Empty(t, r.raw, "the key was forwarded")
	}
	require.Equal(t, http.StatusUnauthorized, w.a.send(t, "GET", "/proxy/any/allowed/key", "", "Authorization", "csk_wrong").status)
}

func ordersChallenges(t *testing.T, w *holdWorld) {
	t.Helper()
	const basic, bearer = `Basic realm="countersign"`, `Bearer realm="countersign"`
	for upstream, want := range map[string][]string{"registry": {basic}, "api": {basic, bearer}, "stripe": {bearer, basic}, "cluster": {bearer}} {
		require.Equal(t, want, w.a.sendLines(t, "GET", "/proxy/"+upstream+"/v2/").header.Values("WWW-Authenticate"), upstream)
	}
}

func namesTheRun(t *testing.T, w *holdWorld) {
	t.Helper()
	var body struct{ Message, Error string }
	require.NoError(t, json.Unmarshal(w.a.send(t, "POST", "/proxy/api/script", "a", "Prefer", "wait=0").raw, &body))
	require.Regexp(t, `^Countersign: .* For several writes, use: countersign run script -- COMMAND\.`, body.Message)
	require.Equal(t, body.Message, body.Error)
	other := w.a.send(t, "POST", "/proxy/api/script", "a", "Prefer", "wait=0", "Authorization", "Bearer "+w.a.other)
	require.Contains(t, string(other.raw), "an operator can configure countersign run")
}

func joinsUpload(t *testing.T, w *holdWorld) {
	t.Helper()
	upload := func(boundary, text string) string {
		body := strings.NewReplacer("BOUNDARY", boundary, "TEXT", text).
			Replace("--BOUNDARY\r\nContent-Disposition: form-data; name=file\r\n\r\nTEXT\r\n--BOUNDARY--\r\n")
		r := w.a.send(t, "POST", "/proxy/api/files", body, "Prefer", "wait=0", "Content-Type", "multipart/form-data; boundary="+boundary)
		return requireOurs(t, r, approvals.Pending)
	}
	first := upload("openai-abcdefghijk", "text")
	require.Equal(t, first, upload("x1", "text"))
	require.Equal(t, first, upload(strings.Repeat("y", 70), "text"))
	require.NotEqual(t, first, upload("openai-abcdefghij", "text22"), "the same size with another text")
}

func endsUnrecordedResponse(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/allowed/stall"
	lock, err := w.pool.Begin(t.Context())
	require.NoError(t, err)
	defer lock.Rollback(t.Context()) //nolint:errcheck // a test's
	w.handle(path, func(rw http.ResponseWriter, r *http.Request) {
		if _, err := lock.Exec(r.Context(), `SELECT FROM tickets WHERE id = $1 FOR UPDATE`, r.Header.Get("Idempotency-Key")); err == nil {
			_, _ = io.WriteString(rw, "refunded")
		}
	})
	r := w.a.send(t, "POST", "/proxy/api"+path, "amount=5")
	require.Equal(t, "refunded", string(r.raw))
	id := requireTheirs(t, r)
	w.b.until(t, id, approvals.Executing)
	require.NoError(t, lock.Rollback(t.Context()))
	w.b.until(t, id, approvals.Succeeded)
	require.Equal(t, 1, w.sent(path))
}
