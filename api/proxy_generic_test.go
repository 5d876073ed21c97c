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
	w := setupHold(t, "plain, watch]", "plain, watch, any, registry]", "  - {name: plain,", `  - {name: any, base_url: "UPSTREAM", preset: generic, response_headers: ["*"], key_from: [authorization]}
  - {name: registry, base_url: "UPSTREAM", preset: generic, key_from: [basic]}
  - {name: plain,`, "rules:\n", `runs: [{name: script, callers: [payroll], covers: [change], stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}]
rules:
`)
	for name, test := range map[string]func(*testing.T, *holdWorld){
		"StarPassesAllButCredentialsAndOriginHeaders": passesAllHeaders,
		"AListNamesWhatItDropped":                     namesDroppedHeaders,
		"KeyFromAuthorizationTakesAnyScheme":          takesAnyScheme,
		"ChallengesFollowKeyFrom":                     ordersChallenges,
		"LateApprovalNamesTheRun":                     namesTheRun,
		"UploadJoinsWithABoundaryOfAnotherLength":     joinsUpload,
		"ResponseEndsWhileItsRecordStalls":            endsUnrecordedResponse,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w)
		})
	}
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
	got := w.a.send(t, "GET", "/proxy/any/allowed/star", "").header
	fromUpstream := slices.DeleteFunc(slices.Collect(maps.Keys(got)), func(name string) bool { return got.Get(name) != "from the upstream" })
	require.ElementsMatch(t, passed, fromUpstream)
	require.Equal(t, strings.Join(dropped, ", "), got.Get(droppedResponseHeaders))
}

func namesDroppedHeaders(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/allowed/list", respondWithHeaders("Next-Range", "Etag"))
	require.Equal(t, "Next-Range", w.a.send(t, "GET", "/proxy/api/allowed/list", "").header.Get(droppedResponseHeaders))
	require.NotContains(t, w.a.send(t, "GET", "/proxy/api/allowed/nothing", "").header, droppedResponseHeaders)

	w.handle("/list", respondWithHeaders("Next-Range"))
	w.approveLate(t, "POST", "/proxy/api/list", "a", "Idempotency-Key", "list")
	require.Equal(t, "Next-Range", w.a.send(t, "POST", "/proxy/api/list", "a", "Idempotency-Key", "list").header.Get(droppedResponseHeaders), "a stored response")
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
