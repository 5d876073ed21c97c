package webapi_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// searcherFor is clientFor for a client that searches history. Its auth.test always succeeds.
func searcherFor(t *testing.T, handler http.HandlerFunc) *webapi.Client {
	t.Helper()
	return clientFor(t, func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "auth.test" {
			_, _ = io.WriteString(w, `{"ok":true,"team_id":"T1","user_id":"U0BOT","bot_id":"B0BOT"}`)
			return
		}
		handler(w, r)
	})
}

// everyMethod returns a call of each Web API method, by its name. The handler responds to all of them.
func everyMethod(t *testing.T, handler http.HandlerFunc) map[string]func() error {
	t.Helper()
	ctx, v := t.Context(), pendingView(t)
	client, searcher := clientFor(t, handler), searcherFor(t, handler)
	srv := httptest.NewServer(handler)
	t.Cleanup(srv.Close)
	now := func() time.Time { return start }
	tokens, err := webapi.NewTokens(webapi.TokensConfig{
		Store: &memoryTokens{now: now}, AppID: "A1", ClientID: "id", ClientSecret: "s3cret", RefreshToken: firstRefresh,
		APIURL: srv.URL, HTTP: srv.Client(), Now: now,
	})
	require.NoError(t, err)

	second := func(_ any, err error) error { return err }
	third := func(_, _ any, err error) error { return err }
	search := func(thread string) error {
		return third(searcher.FindByMetadata(ctx, channel, thread, time.Unix(5, 6000), "card", "id", "one"))
	}
	all := map[string]func() error{
		"apps.connections.open": func() error { return client.CheckSocketMode(ctx) },
		"auth.test":             func() error { return second(client.Auth(ctx)) },
		"bots.info":             func() error { return second(client.AppID(ctx, "B1")) },
		"chat.postMessage":      func() error { return second(client.Post(ctx, channel, render.Card(v), webapi.PostOptions{})) },
		"chat.update":           func() error { return client.Update(ctx, webapi.Ref{Channel: channel, TS: "1.1"}, render.Card(v)) },
		"conversations.history": func() error { return search("") },
		"conversations.members": func() error { return third(client.ChannelMembers(ctx, channel, "next")) },
		"conversations.replies": func() error { return search("1.1") },
		"oauth.v2.access":       func() error { return second(tokens.Token(ctx, "")) },
		"users.conversations":   func() error { return third(client.JoinedChannels(ctx, "", "")) },
		"users.list":            func() error { return third(client.Users(ctx, "", "")) },
		"views.open":            func() error { return client.OpenView(ctx, "1.2.3", render.DenyModal(v)) },
		"views.push":            func() error { return client.PushView(ctx, "1.2.3", render.DenyModal(v)) },
	}
	for method, call := range methods(v) {
		all[method] = func() error { return call(ctx, client) }
	}
	return all
}

// padded responds with success, and with at least size bytes.
func padded(size int) http.HandlerFunc {
	padding := strings.Repeat(" ", size)
	return func(w http.ResponseWriter, r *http.Request) {
		saying(http.StatusOK, everything(r, `"C1"`)+padding)(w, r)
	}
}

func TestEachMethodHasItsSizeLimit(t *testing.T) {
	t.Parallel()
	lists := []string{"users.list", "users.conversations", "usergroups.list", "conversations.list", "conversations.history", "conversations.replies"}
	large, tooLarge := everyMethod(t, padded(1<<20)), everyMethod(t, padded(8<<20))
	for method, call := range large {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			err := call()
			if slices.Contains(lists, method) {
				require.NoError(t, err)
				err = tooLarge[method]()
			}
			require.ErrorContains(t, err, "bad_answer")
		})
	}
}

func TestResponseWithNeitherOKNorErrorIsRefused(t *testing.T) {
	t.Parallel()
	respond := func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, strings.Replace(everything(r, `"C1"`), `"ok":true,`, "", 1))
	}
	for method, call := range everyMethod(t, respond) {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			class := webapi.Retryable
			if method == "chat.postMessage" {
				class = webapi.Ambiguous
			}
			requireCode(t, call(), class, "empty_answer")
		})
	}
}

func TestEveryMethodKeepsTheDetailsOfAnError(t *testing.T) {
	t.Parallel()
	respond := saying(http.StatusOK, `{"ok":false,"error":"missing_scope","needed":"a:read","provided":"b:read",
		"errors":[{"of":"an unknown form"}],"response_metadata":{"messages":["why"]}}`)
	for method, call := range everyMethod(t, respond) {
		want := &webapi.Error{Class: webapi.App, Method: method, Code: "missing_scope", Details: []string{"why", "needed: a:read", "provided: b:read"}}
		require.Equal(t, want, call())
	}
}

func TestEveryMethodBoundsRetryAfterAndDoesNotRetry(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	respond := func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		saying(http.StatusTooManyRequests, "", "Retry-After", "9999999999")(w, r) // overflows a Duration
	}
	for method, call := range everyMethod(t, respond) {
		var e *webapi.Error
		require.ErrorAs(t, call(), &e, method)
		require.Equal(t, time.Hour, e.RetryAfter, method)
		require.EqualValues(t, 1, requests.Swap(0), method)
	}
}

func TestUnknownContentCannotFailASearch(t *testing.T) {
	t.Parallel()
	const blocks = `"blocks":[{"type":"actions","elements":[{"type":"brand_new_element"}]}]`
	client := searcherFor(t, saying(http.StatusOK, `{"ok":true,"messages":[
		{"ts":"1.1",`+blocks+`},
		{"ts":"2.2","attachments":[{`+blocks+`}]},
		{"ts":"3.3","subtype":"thread_broadcast","root":{`+blocks+`}},
		{"ts":"4.4","files":[{"size":"unknown"}]},
		{"ts":"5.5","bot_id":"B0BOT",`+blocks+`,"metadata":{"event_type":"card","event_payload":{"blocks":"one"}}}]}`))
	for _, thread := range []string{"", "1.1"} {
		ref, _, err := client.FindByMetadata(t.Context(), channel, thread, start, "card", "blocks", "one")
		require.NoError(t, err)
		require.Equal(t, webapi.Ref{Channel: channel, TS: "5.5"}, ref.Ref)
	}
}

func TestListedChannelsKeepTheirFacts(t *testing.T) {
	t.Parallel()
	client := clientFor(t, saying(http.StatusOK, `{"ok":true,"channels":[
		{"id":"C1","pending_connected_team_ids":["T2"]},
		{"id":"C2","is_pending_ext_shared":true},
		{"id":"C3","is_org_shared":true,"is_private":true,"properties":{"tabs":"of an unknown form"}}]}`))
	got, err := client.Conversations(t.Context())
	require.NoError(t, err)
	require.Equal(t, []webapi.ConversationFacts{
		{ID: "C1", ExternallyShared: true},
		{ID: "C2", ExternallyShared: true},
		{ID: "C3", OrgShared: true, Private: true},
	}, got)
}

func TestListThatWouldTakeTooMuchMemoryIsRefused(t *testing.T) {
	t.Parallel()
	calls := everyMethod(t, saying(http.StatusOK, `{"ok":true,"messages":[`+strings.Repeat(`{"ts":"1.1"},`, 20_000)+`{}]}`))
	requireCode(t, calls["conversations.history"](), webapi.Retryable, "bad_answer")
}

func TestMethodsSendTheirArguments(t *testing.T) {
	t.Parallel()
	requests := make(chan *http.Request, 1)
	calls := everyMethod(t, func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		requests <- r
		_, _ = io.WriteString(w, everything(r, `"C1"`))
	})
	const history = "channel=C01BILLING&include_all_metadata=1&inclusive=1&limit=200&oldest=5.000006"
	for method, args := range map[string]string{
		"bots.info":             "bot=B1",
		"chat.getPermalink":     "channel=C01BILLING&message_ts=1.1",
		"conversations.history": history,
		"conversations.list":    "limit=999&types=public_channel,private_channel",
		"conversations.members": "channel=C01BILLING&cursor=next&limit=999",
		"conversations.open":    "return_im=false&users=U0ANA",
		"conversations.replies": history + "&ts=1.1",
		"oauth.v2.access":       "client_id=id&client_secret=s3cret&grant_type=refresh_token&refresh_token=" + firstRefresh,
	} {
		want, err := url.ParseQuery(args)
		require.NoError(t, err)
		require.NoError(t, calls[method](), method)
		r := <-requests
		require.Equal(t, want, r.Form, method)
		require.Equal(t, method == "oauth.v2.access", r.Header.Get("Authorization") == "", method)
	}
}

func TestUpdateViewSendsItsHashAsJSONWithACharset(t *testing.T) {
	t.Parallel()
	requests := make(chan string, 1)
	calls := everyMethod(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.Header.Get("Content-Type") + "\n" + string(body)
		_, _ = io.WriteString(w, `{"ok":true}`)
	})
	require.NoError(t, calls["views.update"]())
	got := <-requests
	for _, want := range []string{"application/json; charset=utf-8\n", `"view_id":"V1"`, `"hash":"1.h"`} {
		require.Contains(t, got, want)
	}
}
