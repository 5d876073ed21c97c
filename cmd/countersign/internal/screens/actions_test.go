package screens

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/concurrency/sleep"
	"countersign/slack/emulator"
)

// patience is how long a screen may take to catch up. It is generous, for a busy machine.
const patience = 90 * time.Second

type (
	fields  = map[string]any
	rawJSON = json.RawMessage
)

// action is something that a person or the caller does, as each interface takes it.
type action struct {
	person, text string
	// path and fields make the API request. The console's form has the same fields, and text.
	path   string
	fields fields
	form   string
	// button is the action id in Slack, or "" if Slack does not offer the action. Its dialog takes text in block.
	button, block string
}

// do performs an action through a random interface. It returns false if the request expired first.
func (h *history) do(step string, a action) bool {
	interfaces := []string{"the API"}
	if a.person != h.team.caller() {
		interfaces = append(interfaces, "the console")
		if a.button != "" && h.deadline.IsZero() { // a click does not say whether it came in time
			interfaces = append(interfaces, "Slack")
		}
	}
	switch {
	case h.unlisted(a.person) && a.person == h.team.colleague():
		interfaces = []string{"Slack"}
	case h.unlisted(a.person):
		interfaces = interfaces[1:] // they have no key
	}
	via := pick(h, interfaces...)
	h.note(step+" through "+via, a.person, a.fields)
	status, body := http.StatusOK, ""
	switch via {
	case "the API":
		status, body = h.request(a.person, http.MethodPost, h.ticketPath(a.path), a.fields, nil)
	case "the console":
		status, body = h.submitForm(a)
	default:
		if a.button == "cs.approve" {
			h.approveFromCard(a)
		} else {
			h.click(a)
		}
	}
	refused := status >= http.StatusBadRequest && status < http.StatusInternalServerError
	if refused && h.overdue() {
		return false
	}
	require.Equal(h.t, http.StatusOK, status, body)
	return true
}

func (h *history) ticketPath(action string) string { return "/v1/tickets/" + h.id + "/" + action }

// request calls the API with the key of a person or caller. It decodes the response into out, unless that is nil.
func (h *history) request(as, method, path string, in fields, out any) (status int, body string) {
	var raw []byte
	header := http.Header{"Authorization": {"Bearer " + keyOf(as)}}
	if in != nil {
		var err error
		raw, err = json.Marshal(in)
		require.NoError(h.t, err)
		header.Set("Content-Type", "application/json")
	}
	if path == "/v1/tickets" {
		header.Set("Idempotency-Key", h.name)
	}
	status, body = h.send(apiClient, method, path, header, raw)
	if out != nil {
		require.NoError(h.t, json.Unmarshal([]byte(body), out), body)
	}
	return status, body
}

var apiClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 2 * teamCount}}

func (h *history) send(client *http.Client, method, path string, header http.Header, in []byte) (status int, body string) {
	req, err := http.NewRequestWithContext(h.t.Context(), method, cmp.Or(h.url, h.w.url)+path, bytes.NewReader(in))
	require.NoError(h.t, err)
	req.Header = header
	resp, err := client.Do(req)
	require.NoError(h.t, err)
	defer func() { _ = resp.Body.Close() }()
	raw, err := io.ReadAll(resp.Body)
	require.NoError(h.t, err)
	return resp.StatusCode, string(raw)
}

func (h *history) postForm(browser *http.Client, path string, form url.Values) (status int, page string) {
	return h.send(browser, http.MethodPost, path, http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, []byte(form.Encode()))
}

// openPage logs a person in to the console, and returns the ticket's page.
func (h *history) openPage(person string) (browser *http.Client, page string) {
	jar, err := cookiejar.New(nil)
	require.NoError(h.t, err)
	browser = &http.Client{Jar: jar, Transport: apiClient.Transport}
	status, page := h.postForm(browser, "/console/login", url.Values{"person": {h.stored(person)}, "to": {"/console/t/" + h.id}})
	require.Equal(h.t, http.StatusOK, status, pageText(page))
	return browser, page
}

var hiddenInput = regexp.MustCompile(`<input type="hidden" name="([a-z]+)" value="([^"]*)">`)

func (h *history) submitForm(a action) (status int, text string) {
	browser, page := h.openPage(a.person)
	path := "/console/t/" + h.id + "/" + a.form
	if !strings.Contains(page, `action="`+path+`"`) {
		return http.StatusNotFound, "the page has no such form: " + pageText(page)
	}
	form := url.Values{"text": {a.text}}
	for name, value := range a.fields {
		form.Set(name, fmt.Sprint(value))
	}
	for _, m := range hiddenInput.FindAllStringSubmatch(page, -1) {
		form.Set(m[1], m[2])
	}
	status, page = h.postForm(browser, path, form)
	return status, pageText(page)
}

var tag = regexp.MustCompile(`<[^>]*>`)

// pageText returns the words of a page, with one space between them.
func pageText(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(tag.ReplaceAllString(page, " "))), " ")
}

// click presses a button in Slack, and fills in its dialog.
func (h *history) click(a action) {
	if a.person == operator { // all teams share her, and a person has one dialog at a time
		h.w.operatorsDialog.Lock()
		defer h.w.operatorsDialog.Unlock()
	}
	user := slackID(a.person)
	var dialog *emulator.View
	h.eventually(func(c *assert.CollectT) {
		channel, about := h.team.channel(h.stage), h.name
		if a.button == "cs.answer" {
			channel, about = h.w.slack.DM(user), h.questions[len(h.questions)-1].text
		}
		messages := h.messagesIn(channel)
		at := slices.IndexFunc(messages, func(m emulator.Message) bool {
			_, offered := m.Button(a.button)
			withdraws := a.button == "cs.stop" && h.open() && strings.Contains(m.Text, "expires") // it is in the menu
			return (offered || withdraws) && strings.Contains(m.Text, about)
		})
		require.GreaterOrEqual(c, at, 0, "no message has the button %s", a.button)
		seen, err := h.w.slack.Click(h.t.Context(), user, channel, messages[at].TS, a.button, true)
		require.NoError(c, err)
		dialog = seen.OpenedView
		if a.text != "" { // on a busy machine, the click's trigger can expire
			require.NotNil(c, dialog, "no dialog opens: %v", h.w.slack.Ephemerals(user))
		}
	})
	if a.text != "" {
		h.fillIn(user, dialog, a.block, a.text)
	}
}

// approveFromCard clicks Approve until that counts. A busy service that cannot read a call's history in time opens the full
// view instead. If that fails too, it says so in one of two ways.
func (h *history) approveFromCard(a action) {
	user, decided := slackID(a.person), len(h.ticket().Decisions)
	for again := true; again; {
		told := len(h.w.slack.Ephemerals(user))
		h.click(a)
		h.eventually(func(c *assert.CollectT) {
			again = slices.ContainsFunc(h.w.slack.Ephemerals(user)[told:], func(m emulator.Message) bool {
				return strings.Contains(m.Text, "did not open the dialog in time") || strings.Contains(m.Text, "that you must read first")
			})
			if again || len(h.ticket().Decisions) > decided {
				return
			}
			for _, view := range h.w.slack.OpenViews(user) {
				_, _ = h.w.slack.SubmitView(h.t.Context(), user, view.ID, nil) // the next check shows whether that counted
			}
			c.Errorf("the approval has not counted")
		})
	}
}

// fillIn submits a dialog with a text in one block.
func (h *history) fillIn(user string, dialog *emulator.View, block, text string) {
	var seen emulator.Seen
	h.eventually(func(c *assert.CollectT) { // a slow check of the user shows a placeholder first
		var err error
		seen, err = h.w.slack.SubmitView(h.t.Context(), user, dialog.ID, map[string]map[string]string{block: {"v": text}})
		require.NoError(c, err)
	})
	require.Empty(h.t, seen.Errors)
}

// messagesIn returns the messages about this history's ticket in a Slack conversation.
func (h *history) messagesIn(channel string) (out []emulator.Message) {
	for _, m := range h.w.slack.Messages(channel) {
		if strings.Contains(m.Summary, h.name) || strings.HasSuffix(m.Summary, " · "+approvals.ShortenID(h.id)) {
			out = append(out, m)
		}
	}
	return out
}

// eventually repeats a check until it passes. Its pauses grow with the wait, because many histories that poll at once
// slow down the service that they wait for.
func (h *history) eventually(check func(*assert.CollectT)) {
	h.t.Helper()
	var running sync.Mutex
	defer running.Lock() // after a timeout, a check that is still running must not outlive the test
	began := now()
	require.EventuallyWithT(h.t, func(c *assert.CollectT) {
		sleep.For(h.t.Context(), min(now().Sub(began)/3, time.Second))
		if running.TryLock() {
			defer running.Unlock()
			check(c)
		}
	}, patience, 20*time.Millisecond)
}
