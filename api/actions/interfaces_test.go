package actions_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// text is every comment, question, answer and reason.
const text = "see case 991"

// interfaces prepare an action, by opening the page or posting the card. The result performs it, and reports whether
// the user was told that it worked. It is nil if the interface does not offer the action.
var interfaces = map[string]func(in *installation, id, person, action string) func() bool{
	"api": throughAPI, "console": throughConsole, "slack": throughSlack,
}

func throughAPI(in *installation, id, person, action string) func() bool {
	path, body := "/v1/tickets/"+id+"/"+action, map[string]any{"reason": text}
	switch action {
	case "approve", "deny", "break_glass":
		path, body = "/v1/tickets/"+id+"/decisions", map[string]any{"verdict": action, "comment": text, "digest": in.ticket(id).Digest}
	case "ask":
		path, body = "/v1/tickets/"+id+"/questions", map[string]any{"question": text}
	case "answer":
		path, body = "/v1/tickets/"+id+"/answers", map[string]any{"answer": text}
	case "resolve":
		body["outcome"] = "succeeded"
	case "revoke":
		path = "/v1/grants/" + id + "/revoke"
	case "cancel":
		if person != "ana" {
			return nil
		}
		person = "payroll" // only the caller cancels through the API
	}
	return func() bool {
		status, _ := in.post(person, path, body)
		return status == http.StatusOK
	}
}

// post sends JSON to the API, with the key of a person or of the caller.
func (in *installation) post(name, path string, body any) (status int, response string) {
	raw, err := json.Marshal(body)
	require.NoError(in.t, err)
	return in.send(http.DefaultClient, http.MethodPost, path, bytes.NewReader(raw), "Content-Type", "application/json", "Authorization", "Bearer "+keyOf(name))
}

func (in *installation) send(client *http.Client, method, path string, body io.Reader, headers ...string) (status int, response string) {
	req, err := http.NewRequestWithContext(in.t.Context(), method, in.url+path, body)
	require.NoError(in.t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1]) //nolint:gosec // headers come in pairs
	}
	resp, err := client.Do(req)
	require.NoError(in.t, err)
	defer resp.Body.Close() //nolint:errcheck // read to its end
	raw, err := io.ReadAll(resp.Body)
	require.NoError(in.t, err)
	return resp.StatusCode, string(raw)
}

var hiddenInput = regexp.MustCompile(`<input type="hidden" name="([a-z]+)" value="([^"]*)">`)

func throughConsole(in *installation, id, person, action string) func() bool {
	jar, err := cookiejar.New(nil)
	require.NoError(in.t, err)
	browser := &http.Client{Jar: jar}
	post := func(path string, form url.Values) bool {
		status, _ := in.send(browser, http.MethodPost, path, strings.NewReader(form.Encode()), "Content-Type", "application/x-www-form-urlencoded")
		return status == http.StatusOK
	}
	require.True(in.t, post("/console/login", url.Values{"person": {person}}), "log in")
	form := url.Values{
		"verdict": {action}, "stage": {"1"}, "digest": {in.ticket(id).Digest}, "outcome": {"succeeded"},
		"comment": {text}, "text": {text}, "reason": {text},
	}
	_, page := in.send(browser, http.MethodGet, "/console/t/"+id, nil)
	for _, m := range hiddenInput.FindAllStringSubmatch(page, -1) {
		form.Set(m[1], m[2])
	}
	if action == "approve" || action == "deny" || action == "break_glass" {
		action = "decide"
	}
	return func() bool { return post("/console/t/"+id+"/"+action, form) }
}

func throughSlack(in *installation, id, person, action string) func() bool {
	if action == "cancel" || action == "resolve" {
		return nil
	}
	user, button, ctx := "U02"+strings.ToUpper(person), "cs."+action, in.t.Context()
	at := in.postCard(id, user, action)
	return func() bool {
		seen, err := in.slack.Click(ctx, user, at.Channel, at.TS, button, true)
		require.NoError(in.t, err)
		if seen.OpenedView == nil {
			return len(in.slack.Ephemerals(user)) == 0
		}
		seen, err = in.slack.SubmitView(ctx, user, seen.OpenedView.ID, map[string]map[string]string{render.InputOf(button): {render.InputAction: text}})
		require.NoError(in.t, err)
		return seen.Closed
	}
}

// postCard posts a message with the action's button. A stage's card is rendered as if it were outdated: open, and with
// nothing that would take the Approve button away.
func (in *installation) postCard(id, user, action string) webapi.Ref {
	t, ctx := in.ticket(id), in.t.Context()
	card, to := slackstate.NewCard{TicketID: id, Channel: "C01BILLING", Digest: t.Digest}, "C01BILLING"
	layOut := render.Card
	switch action {
	case "answer":
		card.Kind, card.Channel, card.SlackUser, to = slackstate.CardAnswer, slackstate.AnswerPlace(user, t.Version), user, user
		layOut = func(v render.View) render.Message { return render.AnswerRequest(v, *t.Question) }
	case "revoke":
	default:
		t.State, t.Question, t.Decisions, t.Plan.Redact = approvals.Pending, nil, nil, nil
	}
	prepared, err := in.store.PrepareCard(ctx, card)
	require.NoError(in.t, err)
	dir := in.config.Load().Directory()
	message := layOut(render.View{Ticket: t, Directory: dir, Now: now(), Handle: prepared.Handle})
	at, err := in.client.Post(ctx, to, message, webapi.PostOptions{})
	require.NoError(in.t, err)
	require.NoError(in.t, in.store.SentPost(ctx, slackstate.Post{Kind: slackstate.PostCard, Handle: prepared.Handle}, slackstate.Shown{Channel: at.Channel, TS: at.TS, Version: t.Version}, nil))
	return at
}
