package webapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress/egresstest"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/slack/emulator"
)

const canary = "xoxb-canary-4711"

// clientFor returns a client whose calls all go to one handler.
func clientFor(t *testing.T, handler http.HandlerFunc) *webapi.Client {
	t.Helper()
	srv := httptest.NewServer(handler)
	t.Cleanup(srv.Close)
	client, err := webapi.New(webapi.Config{Token: canary, APIURL: srv.URL + "/api", HTTP: srv.Client()})
	require.NoError(t, err)
	return client
}

func saying(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		for i := 0; i+1 < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// calls make each call of the API once.
func calls(t *testing.T, c *webapi.Client) map[string]error {
	t.Helper()
	v := pendingView(t)
	_, posted := c.Post(t.Context(), channel, render.Card(v), webapi.PostOptions{})
	_, asked := c.Auth(t.Context())
	all := map[string]error{
		"chat.postMessage": posted, "auth.test": asked,
		"chat.update": c.Update(t.Context(), webapi.Ref{Channel: channel, TS: "1.1"}, render.Card(v)),
		"views.open":  c.OpenView(t.Context(), "1.2.3", render.DenyModal(v)),
	}
	for method, f := range methods(v) {
		all[method] = f(t.Context(), c)
	}
	return all
}

// methods are the calls that read or that may be made twice.
func methods(v render.View) map[string]func(context.Context, *webapi.Client) error {
	drop := func(_ any, err error) error { return err }
	return map[string]func(context.Context, *webapi.Client) error{
		"views.update": func(ctx context.Context, c *webapi.Client) error {
			return c.UpdateView(ctx, "V1", "1.h", render.DenyModal(v))
		},
		"views.publish": func(ctx context.Context, c *webapi.Client) error {
			return c.PublishHome(ctx, "U0ANA", render.HomeView{Type: "home"})
		},
		"users.info":          func(ctx context.Context, c *webapi.Client) error { return drop(c.UserInfo(ctx, "U0ANA")) },
		"users.lookupByEmail": func(ctx context.Context, c *webapi.Client) error { return drop(c.UserByEmail(ctx, "ana@example.com")) },
		"usergroups.list":     func(ctx context.Context, c *webapi.Client) error { return drop(c.UserGroups(ctx)) },
		"conversations.info":  func(ctx context.Context, c *webapi.Client) error { return drop(c.Conversation(ctx, channel)) },
		"conversations.list":  func(ctx context.Context, c *webapi.Client) error { return drop(c.Conversations(ctx)) },
		"conversations.open":  func(ctx context.Context, c *webapi.Client) error { return drop(c.OpenDirect(ctx, "U0ANA")) },
		"chat.getPermalink": func(ctx context.Context, c *webapi.Client) error {
			return drop(c.Permalink(ctx, webapi.Ref{Channel: channel, TS: "1.1"}))
		},
	}
}

func TestErrorsAreClassified(t *testing.T) {
	t.Parallel()
	word := func(w string) http.HandlerFunc { return saying(200, `{"ok":false,"error":"`+w+`"}`) }
	for _, c := range []struct {
		name         string
		answer       http.HandlerFunc
		post, others webapi.Class
		code         string
	}{
		{"unknown channel", word("channel_not_found"), webapi.Permanent, webapi.Permanent, "channel_not_found"},
		{"not in channel", word("not_in_channel"), webapi.Permanent, webapi.Permanent, "not_in_channel"},
		{"archived", word("is_archived"), webapi.Permanent, webapi.Permanent, "is_archived"},
		{"restricted", word("restricted_action_thread_locked"), webapi.Permanent, webapi.Permanent, "restricted_action_thread_locked"},
		{"edit window", word("edit_window_closed"), webapi.Permanent, webapi.Permanent, "edit_window_closed"},
		{"expired trigger", word("expired_trigger_id"), webapi.Permanent, webapi.Permanent, "expired_trigger_id"},
		{"unheard of", word("brand_new_error"), webapi.Permanent, webapi.Permanent, "brand_new_error"},
		{"revoked", word("token_revoked"), webapi.App, webapi.App, "token_revoked"},
		{"inactive", word("account_inactive"), webapi.App, webapi.App, "account_inactive"},
		{"bad token", word("invalid_auth"), webapi.App, webapi.App, "invalid_auth"},
		{"scope", word("missing_scope"), webapi.App, webapi.App, "missing_scope"},
		{"internal", word("internal_error"), webapi.Ambiguous, webapi.Retryable, "internal_error"},
		{"fatal", word("fatal_error"), webapi.Ambiguous, webapi.Retryable, "fatal_error"},
		{"duplicate", word("duplicate_message"), webapi.Ambiguous, webapi.Retryable, "duplicate_message"},
		{"slow Slack", word("request_timeout"), webapi.Ambiguous, webapi.Retryable, "request_timeout"},
		{"update failed", word("update_failed"), webapi.Retryable, webapi.Retryable, "update_failed"},
		{"limited in words", word("ratelimited"), webapi.RateLimited, webapi.RateLimited, "ratelimited"},
		{"limited", saying(429, `{"ok":false}`, "Retry-After", "7"), webapi.RateLimited, webapi.RateLimited, "ratelimited"},
		{"limited, no time", saying(429, `{"ok":false,"error":"message_limit_exceeded"}`), webapi.RateLimited, webapi.RateLimited, "http_429"},
		{"limited, odd time", saying(429, "", "Retry-After", "soon"), webapi.RateLimited, webapi.RateLimited, "ratelimited"},
		{"silent no", saying(200, `{"ok":false}`), webapi.Ambiguous, webapi.Retryable, "empty_answer"},
		{"empty object", saying(200, `{}`), webapi.Ambiguous, webapi.Retryable, "empty_answer"},
		{"HTML", saying(200, "<!doctype html><p>Maintenance"), webapi.Ambiguous, webapi.Retryable, "bad_answer"},
		{"a list", saying(200, "[]"), webapi.Ambiguous, webapi.Retryable, "bad_answer"},
		{"too long", saying(200, `{"ok":true,"x":"`+strings.Repeat("x", 8<<20)+`"}`), webapi.Ambiguous, webapi.Retryable, "bad_answer"},
		{"500", saying(500, "oops"), webapi.Ambiguous, webapi.Retryable, "http_500"},
		{"503 in HTML", saying(503, "<html>"), webapi.Ambiguous, webapi.Retryable, "http_503"},
		{"403 of a proxy", saying(403, "<html>"), webapi.Retryable, webapi.Retryable, "http_403"},
		{"302", saying(302, ""), webapi.Retryable, webapi.Retryable, "http_302"},
		{"dropped", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, webapi.Ambiguous, webapi.Retryable, "network"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for method, err := range calls(t, clientFor(t, c.answer)) {
				var e *webapi.Error
				require.ErrorAs(t, err, &e, method)
				want := c.others
				if method == "chat.postMessage" {
					want = c.post
				}
				require.Equal(t, want, e.Class, "%s: %v", method, err)
				require.Equal(t, c.code, e.Code, method)
				require.Equal(t, method, e.Method)
				require.Equal(t, e.Class == webapi.RateLimited, e.RetryAfter > 0, method)
			}
		})
	}
}

func TestRetryAfterIsBounded(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]time.Duration{"7": 7 * time.Second, "99999999": time.Hour, "0": time.Minute, "-3": time.Minute} {
		_, err := clientFor(t, saying(429, "", "Retry-After", header)).Auth(t.Context())
		var e *webapi.Error
		require.ErrorAs(t, err, &e)
		require.Equal(t, want, e.RetryAfter, header)
	}
}

func TestUnsentCallIsRetryable(t *testing.T) {
	t.Parallel()
	client, err := webapi.New(webapi.Config{Token: canary, APIURL: "http://" + egresstest.Refusing(t), HTTP: http.DefaultClient})
	require.NoError(t, err)
	for method, err := range calls(t, client) {
		var e *webapi.Error
		require.ErrorAs(t, err, &e)
		require.Equal(t, webapi.Retryable, e.Class, method)
	}
	done, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = client.Post(done, channel, render.Card(pendingView(t)), webapi.PostOptions{})
	var e *webapi.Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, webapi.Retryable, e.Class)
	require.ErrorIs(t, err, context.Canceled)
}

func TestEveryCallHasADeadline(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case <-release:
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(srv.Close)
	t.Cleanup(func() { close(release) })
	client, err := webapi.New(webapi.Config{Token: canary, APIURL: srv.URL, HTTP: srv.Client(), Timeout: 50 * time.Millisecond})
	require.NoError(t, err)
	all := calls(t, client)
	all["response_url"] = client.Respond(t.Context(), srv.URL+"/actions/1", "x")
	for method, err := range all {
		var e *webapi.Error
		require.ErrorAs(t, err, &e)
		require.Equal(t, "timeout", e.Code, method)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	}
}

func TestClientNeverRetries(t *testing.T) {
	t.Parallel()
	for _, answer := range []http.HandlerFunc{saying(500, ""), saying(429, "", "Retry-After", "1"), func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }} {
		var mu sync.Mutex
		n := 0
		client := clientFor(t, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			n++
			mu.Unlock()
			answer(w, r)
		})
		_, err := client.Post(t.Context(), channel, render.Card(pendingView(t)), webapi.PostOptions{})
		require.Error(t, err)
		mu.Lock()
		require.Equal(t, 1, n)
		mu.Unlock()
	}
}

// echo responds with everything that it received, as a hostile or broken server might.
func echo(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		all := r.Header.Get("Authorization")
		answer, _ := json.Marshal(map[string]any{
			"ok": false, "error": all, "needed": all, "provided": all, "response_metadata": map[string]any{"messages": []string{all}},
		})
		w.Header().Set("Retry-After", all)
		w.WriteHeader(status)
		_, _ = w.Write(answer)
	}
}

func TestTheTokenIsInNoErrorAndNoLog(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var log strings.Builder
	for _, answer := range []http.HandlerFunc{
		echo(200), echo(429), echo(500), echo(302), saying(200, canary), saying(200, `{"ok":false,"error":"x_`+canary+`"}`),
		saying(200, `{"ok":false,"error":"xoxb-canary-4711"}`), saying(200, `{"ok":"`+canary+`"}`),
		func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		srv := httptest.NewServer(answer)
		client, err := webapi.New(webapi.Config{
			Token: canary, APIURL: srv.URL, HTTP: srv.Client(),
			Logger: slog.New(slog.NewTextHandler(writer(func(p []byte) (int, error) {
				mu.Lock()
				defer mu.Unlock()
				return log.Write(p)
			}), &slog.HandlerOptions{Level: slog.LevelDebug})),
		})
		require.NoError(t, err)
		all := calls(t, client)
		all["response_url"] = client.Respond(t.Context(), srv.URL+"/actions/1", "x")
		for method, err := range all {
			require.Error(t, err, method)
			for e := err; e != nil; e = errors.Unwrap(e) {
				require.NotContains(t, fmt.Sprintf("%v %+v %#v %q", e, e, e, e), "canary", method)
			}
		}
		require.NotContains(t, fmt.Sprintf("%v %+v", client, *client), "canary")
		srv.Close()
	}
	mu.Lock()
	require.NotContains(t, log.String(), "canary")
	require.Contains(t, log.String(), "slack call failed")
	mu.Unlock()
}

type writer func([]byte) (int, error)

func (w writer) Write(p []byte) (int, error) { return w(p) }

func TestTheTokenTravelsInAHeaderAndNowhereElse(t *testing.T) {
	t.Parallel()
	client := clientFor(t, func(w http.ResponseWriter, r *http.Request) {
		raw, _ := io.ReadAll(r.Body)
		if r.Header.Get("Authorization") != "Bearer "+canary || strings.Contains(string(raw)+r.URL.String(), "canary") {
			http.Error(w, "token in the wrong place", http.StatusTeapot)
			return
		}
		_, _ = io.WriteString(w, everything(r, `"C1"`))
	})
	for method, err := range calls(t, client) {
		require.NoError(t, err, method)
	}
}

// everything is a response with the fields that any method needs.
func everything(r *http.Request, posted string) string {
	where := `{"id":"C1","name":"x","latest":{"blocks":[{"type":7}]}}`
	if strings.Contains(r.URL.Path, "/chat.") {
		where = posted
	}
	return `{"ok":true,"channel":` + where + `,"ts":"1.1","team_id":"T1","user_id":"U1","permalink":"https://acme.slack.com/archives/C1/p11",
		"user":{"id":"U0ANA","profile":{"email":"ana@example.com"}},"usergroups":[],"channels":[],
		"bot":{"app_id":"A1"},"access_token":"xoxe.xoxb-1-a","refresh_token":"xoxe-1-b","expires_in":43200,
		"message":{"blocks":[{"type":7}]},"view":{"blocks":"?"},"errors":[{"of":"an unknown form"}]}`
}

func TestEchoedContentCannotFailACall(t *testing.T) {
	t.Parallel()
	respond := func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, everything(r, `"D1"`)) }
	for method, call := range everyMethod(t, respond) {
		require.NoError(t, call(), method)
	}
}

func TestPostSendsItsOptionsAndUnfurlsNothing(t *testing.T) {
	t.Parallel()
	forms := make(chan url.Values, 1)
	client := clientFor(t, func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		forms <- r.PostForm
		_, _ = io.WriteString(w, `{"ok":true,"channel":"D1","ts":"1.2"}`)
	})
	m := render.Card(pendingView(t))
	ref, err := client.Post(t.Context(), "#billing", m, webapi.PostOptions{
		ThreadTS: "1.1", Broadcast: true, ClientMsgID: "c9a1", Metadata: &webapi.Metadata{EventType: "card", Payload: map[string]string{"h": "x"}},
	})
	require.NoError(t, err)
	require.Equal(t, webapi.Ref{Channel: "D1", TS: "1.2"}, ref)
	form := <-forms
	for name, want := range map[string]string{
		"channel": "#billing", "text": m.Text, "thread_ts": "1.1", "reply_broadcast": "true", "client_msg_id": "c9a1", "unfurl_links": "false",
		"unfurl_media": "false", "link_names": "", "parse": "", "token": "", "metadata": `{"event_type":"card","event_payload":{"h":"x"}}`,
	} {
		require.Equal(t, want, form.Get(name), name)
	}
}

func TestInvalidCallIsNotSent(t *testing.T) {
	t.Parallel()
	client := clientFor(t, func(http.ResponseWriter, *http.Request) { t.Error("it was sent") })
	good := render.Card(pendingView(t))
	_, tooMuch := client.Post(t.Context(), channel, good, webapi.PostOptions{Metadata: &webapi.Metadata{Payload: map[string]string{"x": strings.Repeat("x", 500)}}})
	_, bad := client.Post(t.Context(), channel, render.Message{}, webapi.PostOptions{})
	view := render.DenyModal(pendingView(t))
	for name, err := range map[string]error{
		"metadata": tooMuch, "empty": bad, "no trigger": client.OpenView(t.Context(), "", view),
		"update": client.Update(t.Context(), webapi.Ref{Channel: channel, TS: "1.1"}, render.Message{Blocks: good.Blocks}),
	} {
		var e *webapi.Error
		require.ErrorAs(t, err, &e, name)
		require.Equal(t, webapi.Permanent, e.Class, name)
		require.Equal(t, "refused_here", e.Code, name)
	}
}

func TestNewSaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	for _, cfg := range []webapi.Config{
		{HTTP: http.DefaultClient},
		{Token: canary},
		{Token: canary, HTTP: http.DefaultClient, APIURL: "slack.com/api"},
		{Token: canary, HTTP: http.DefaultClient, APIURL: "ftp://slack.com/api"},
	} {
		_, err := webapi.New(cfg)
		require.Error(t, err)
	}
	_, err := webapi.New(webapi.Config{Token: canary, HTTP: http.DefaultClient})
	require.NoError(t, err)
}

// hosts records the hosts that a client calls.
type hosts struct {
	mu   sync.Mutex
	urls []string
}

func (h *hosts) Do(r *http.Request) (*http.Response, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.urls = append(h.urls, r.URL.String())
	if r.Header.Get("Authorization") != "" {
		h.urls = append(h.urls, "with a token")
	}
	return &http.Response{StatusCode: 200, Body: io.NopCloser(strings.NewReader("ok")), Header: http.Header{}, Request: r}, nil
}

func TestRespondOnlyCallsSlackAndWithoutTheToken(t *testing.T) {
	t.Parallel()
	h := &hosts{}
	client, err := webapi.New(webapi.Config{Token: canary, APIURL: "http://127.0.0.1:8065/api/", HTTP: h, ResponseHosts: []string{"hooks.slack-gov.com"}})
	require.NoError(t, err)
	good := []string{
		"https://hooks.slack.com/actions/T1/2/abc", "https://HOOKS.slack.com/actions/T1/2/abc", "http://127.0.0.1:8065/actions/x",
		"https://hooks.slack-gov.com/actions/T1/2/abc",
	}
	for _, u := range good {
		require.NoError(t, client.Respond(t.Context(), u, "x"), u)
	}
	require.Len(t, h.urls, len(good))
	for _, u := range []string{
		"", "x", "//hooks.slack.com/x", "http://hooks.slack.com/x", "https://hooks.slack.com.evil.example/x", "https://evil.example/hooks.slack.com",
		"https://hooks.slack.com@evil.example/x", "https://u:p@hooks.slack.com/x", "https://hooks.slack.com:8443/x", "https://hooks.slack.com./x",
		"https://127.0.0.1:8065/x", "http://127.0.0.1:80/x", "http://127.0.0.1/x", "http://localhost:8065/x", "http://169.254.169.254/latest",
		"https://hooks.slack.com/x#f", "file:///etc/passwd", "https:hooks.slack.com/x", "https://evil.example\\@hooks.slack.com/x",
		"https://hooks.slack.com%2f@evil.example/", "https://ehooks.slack.com/x", "https://hooks.slack.com/" + strings.Repeat("x", 3000),
	} {
		err := client.Respond(t.Context(), u, "x")
		var e *webapi.Error
		require.ErrorAs(t, err, &e, u)
		require.Equal(t, webapi.Permanent, e.Class, u)
	}
	require.Len(t, h.urls, len(good))
}

func TestRespondClassifiesErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		answer http.HandlerFunc
		class  webapi.Class
		code   string
	}{
		{saying(200, "ok"), "", ""},
		{saying(200, `{"ok":true}`), "", ""},
		{saying(404, "used_url"), webapi.Permanent, "used_url"},
		{saying(404, `{"ok":false,"error":"expired_url"}`), webapi.Permanent, "expired_url"},
		{saying(404, "<html>"), webapi.Permanent, "unreadable_code"},
		{saying(429, "rate_limited"), webapi.RateLimited, "http_429"},
		{saying(500, "server_error"), webapi.Ambiguous, "http_500"},
		{saying(200, "<html>"), webapi.Ambiguous, "bad_answer"},
		{saying(200, `{"ok":false}`), webapi.Ambiguous, "bad_answer"},
	} {
		srv := httptest.NewServer(c.answer)
		client, err := webapi.New(webapi.Config{Token: canary, APIURL: srv.URL, HTTP: srv.Client()})
		require.NoError(t, err)
		err = client.Respond(t.Context(), srv.URL+"/actions/1", "x")
		srv.Close()
		if c.class == "" {
			require.NoError(t, err)
			continue
		}
		var e *webapi.Error
		require.ErrorAs(t, err, &e)
		require.Equal(t, c.class, e.Class, err)
		require.Equal(t, c.code, e.Code)
		require.NotContains(t, err.Error(), "/actions/1")
	}
}

func TestAgainstTheEmulatorsFaults(t *testing.T) {
	t.Parallel()
	emu, client := workspace(t)
	m := render.Card(pendingView(t))
	for kind, want := range map[emulator.FaultKind]webapi.Class{
		emulator.RateLimited: webapi.RateLimited, emulator.ServerError: webapi.Ambiguous, emulator.ErrorReply: webapi.Ambiguous,
		emulator.SilentFailure: webapi.Ambiguous, emulator.HTML: webapi.Ambiguous, emulator.CommitThenDrop: webapi.Ambiguous, emulator.Drop: webapi.Ambiguous,
	} {
		emu.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: kind, RetryAfter: 3})
		before := len(emu.Messages(channel))
		_, err := client.Post(t.Context(), channel, m, webapi.PostOptions{})
		var e *webapi.Error
		require.ErrorAs(t, err, &e, kind)
		require.Equal(t, want, e.Class, kind)
		require.Equal(t, kind == emulator.CommitThenDrop, len(emu.Messages(channel)) > before, kind)
	}
	emu.SetAuthError("token_revoked")
	_, err := client.Auth(t.Context())
	var e *webapi.Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, webapi.App, e.Class)

	emu.SetAuthError("")
	for _, scope := range []string{"commands", "chat:write"} {
		emu.SetScopes([]string{scope})
		_, err = client.Auth(t.Context())
		require.NoError(t, err)
		require.Equal(t, scope != "chat:write", webapi.TokenRefused(client), "a token that cannot post is still refused")
	}
}

func TestAuthReportsIdentityAndScopes(t *testing.T) {
	t.Parallel()
	_, client := workspace(t)
	id, err := client.Auth(t.Context())
	require.NoError(t, err)
	require.Equal(t, "T0EMULATOR", id.TeamID)
	require.Equal(t, "U0BOT", id.UserID)
	require.NotEmpty(t, id.BotID)
	require.False(t, id.Date.IsZero())
	want := emulator.DefaultScopes()
	slices.Sort(want)
	require.Equal(t, want, id.Scopes)
}
