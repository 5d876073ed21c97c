package screens

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/cli"
	"countersign/slack/emulator"
)

// briefingWorld is one service, whose upstream keeps a ledger.
type briefingWorld struct {
	formWorld
	keys int

	mu     sync.Mutex
	ledger map[string]int // by path and body
}

// newBriefingWorld starts a service with more configuration, which must have its rules.
func newBriefingWorld(t *testing.T, more string) *briefingWorld {
	t.Helper()
	x := &team{suffix: "00"}
	w := &world{steps: map[string]int{}, teams: []*team{x}}
	b := &briefingWorld{ledger: map[string]int{}}
	b.incidentWorld = &incidentWorld{history: &history{t: t, w: w, team: x}}
	w.log = slog.NewTextHandler(&b.lines, &slog.HandlerOptions{Level: slog.LevelWarn})
	api := httptest.NewServer(http.HandlerFunc(b.serveLedger))
	t.Cleanup(api.Close)
	w.run(t, w.workspace(), func() {
		text := fmt.Sprintf(`server: {public_url: %q}
slack: {bot_token: env:BOT_TOKEN, signing_secrets: [env:SIGNING_SECRET], api_url: %q, team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: %s}
encryption: {keyset: env:KEYSET}
operators: [%s]
upstreams:
  - {name: billing, base_url: %q}
  - {name: vault, base_url: "%[5]s/rejects", retry_on: [401], credentials: {header: Authorization, value: env:BOT_TOKEN}}
callers:
`, w.url, w.slack.APIURL(), x.channel(0), operator, api.URL)
		for name, owner := range map[string]string{"bot00": "ana00", "bot01": "ana00", "bot02": "gus00"} {
			text += fmt.Sprintf("  - {name: %s, key_sha256: \"%x\", upstreams: [billing, vault], owners: [%s]}\n", name, sha256.Sum256([]byte(keyOf(name))), owner)
		}
		text += "people:\n"
		for _, name := range append(x.people(), operator) {
			text += entry(name)
		}
		b.config = text + more
		b.writeFile("countersign.yaml", b.config)
	})
	return b
}

func (b *briefingWorld) serveLedger(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	switch {
	case strings.HasPrefix(r.URL.Path, "/rejects"):
		w.WriteHeader(http.StatusUnauthorized)
	case strings.HasPrefix(r.URL.Path, "/doubt"):
		w.WriteHeader(http.StatusBadGateway)
	case strings.Contains(r.URL.Path, "failed"):
		w.WriteHeader(http.StatusPaymentRequired)
	case r.Method == http.MethodGet:
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"name": "Ada"}`)
	default:
		b.mu.Lock()
		defer b.mu.Unlock()
		b.ledger[r.URL.Path+" "+strings.ReplaceAll(string(body), " ", "")]++
	}
}

// open submits a call with a new key, and returns the id of its ticket.
func (b *briefingWorld) open(caller string, request fields) string {
	b.keys++
	b.name = fmt.Sprintf("a-new-key-for-request-%d", b.keys)
	var ticket struct{ ID string }
	status, body := b.request(caller, http.MethodPost, "/v1/tickets", request, &ticket)
	require.Less(b.t, status, http.StatusMultipleChoices, body)
	return ticket.ID
}

// decide decides through the API. more has other fields of the decision.
func (b *briefingWorld) decide(person, id, verdict string, more fields) {
	decision := fields{"verdict": verdict, "digest": b.ticket(id)["digest"], "comment": "as agreed"}
	for name, value := range more {
		decision[name] = value
	}
	b.post(keyOf(person), "/v1/tickets/"+id+"/decisions", decision)
}

// drawn is what an approver has in front of them.
type drawn struct {
	text string
	// approve approves on it, however old it is. It returns the text that the approver sees next. Nil: it has no such button.
	approve func() string
}

// way is a way to approve. open shows a person a ticket, or the list that has it. It fails c if that is not possible yet.
type way struct {
	name string
	list bool
	open func(b *briefingWorld, c require.TestingT, person, id string) drawn
}

var ways = []way{
	{"the channel's card", false, func(b *briefingWorld, c require.TestingT, person, id string) drawn {
		return b.cardScreen(c, person, b.team.channel(0), id)
	}},
	{"the direct message", false, func(b *briefingWorld, c require.TestingT, person, id string) drawn {
		return b.cardScreen(c, person, b.w.slack.DM(slackID(person)), id)
	}},
	{"Review", false, dialogWay("cs.view")},
	{"the dialog for a standing approval", false, dialogWay("cs.similar")},
	{"the dialog for break glass", false, dialogWay("cs.break_glass")},
	{"Slack's list", true, (*briefingWorld).slackList},
	{"the console's list", true, (*briefingWorld).consoleList},
	{"the console's page", false, (*briefingWorld).consolePage},
	{"the command line", false, (*briefingWorld).prompt},
	{"the API", false, func(b *briefingWorld, _ require.TestingT, person, id string) drawn {
		var ticket struct{ Warnings, Remarks []string }
		b.request(person, http.MethodGet, "/v1/tickets/"+id, nil, &ticket)
		return drawn{text: strings.Join(append(ticket.Warnings, ticket.Remarks...), "\n")}
	}},
}

// message returns the newest message in a conversation that has a button and a text.
func (b *briefingWorld) message(c require.TestingT, channel, button, text string) emulator.Message {
	for _, m := range slices.Backward(b.w.slack.Messages(channel)) {
		if _, offered := m.Button(button); offered && strings.Contains(m.Text, text) {
			return m
		}
	}
	require.Fail(c, "no such message", "%s in %s", text, channel)
	return emulator.Message{}
}

// card returns a ticket's card. The ticket's link follows the requester, unlike those of other tickets.
func (b *briefingWorld) card(c require.TestingT, channel, id string) emulator.Message {
	return b.message(c, channel, "cs.approve", " · "+approvals.ShortenID(id)+" · rule")
}

// topText returns the text of a person's top dialog, or "".
func (b *briefingWorld) topText(person string) string {
	views := b.w.slack.OpenViews(slackID(person))
	if len(views) == 0 {
		return ""
	}
	return views[len(views)-1].Text
}

// closeDialogs closes a person's dialogs.
func (b *briefingWorld) closeDialogs(person string) {
	for _, view := range slices.Backward(b.w.slack.OpenViews(slackID(person))) {
		_, err := b.w.slack.CloseView(b.t.Context(), slackID(person), view.ID)
		require.NoError(b.t, err)
	}
}

func (b *briefingWorld) cardScreen(c require.TestingT, person, channel, id string) drawn {
	m := b.card(c, channel, id)
	b.closeDialogs(person)
	click, err := b.w.slack.Payload(emulator.Action{User: slackID(person), Channel: channel, TS: m.TS, ActionID: "cs.approve", Confirm: true})
	require.NoError(c, err)
	return drawn{m.Text, func() string {
		_, err := b.w.slack.SendRaw(b.t.Context(), emulator.Raw{Body: url.Values{"payload": {string(click)}}.Encode(), Sign: true})
		require.NoError(b.t, err)
		return b.topText(person)
	}}
}

// dialog clicks a button, and returns the dialog that it opens.
func (b *briefingWorld) dialog(c require.TestingT, person string, m emulator.Message, button string) *emulator.View {
	seen, err := b.w.slack.Click(b.t.Context(), slackID(person), m.Channel, m.TS, button, true)
	require.NoError(c, err)
	require.NotNil(c, seen.OpenedView, "%v", b.w.slack.Ephemerals(slackID(person)))
	return seen.OpenedView
}

// submitTop submits a person's top dialog, and returns the text of the next one.
func (b *briefingWorld) submitTop(person string, values map[string]map[string]string) string {
	views := b.w.slack.OpenViews(slackID(person))
	values["comment"] = map[string]string{"v": "checked"}
	seen, err := b.w.slack.SubmitView(b.t.Context(), slackID(person), views[len(views)-1].ID, values)
	require.NoError(b.t, err)
	require.Empty(b.t, seen.Warning)
	return b.topText(person)
}

func dialogWay(button string) func(*briefingWorld, require.TestingT, string, string) drawn {
	return func(b *briefingWorld, c require.TestingT, person, id string) drawn {
		view := b.dialog(c, person, b.card(c, b.team.channel(0), id), button)
		if view.Submit == "" {
			return drawn{text: view.Text}
		}
		return drawn{view.Text, func() string { return b.submitTop(person, map[string]map[string]string{}) }}
	}
}

// slackList opens the newest list of a ticket's rule. Its approver ticks every checkbox.
func (b *briefingWorld) slackList(c require.TestingT, person, id string) drawn {
	m := b.message(c, b.team.channel(0), "cs.batch.approve", fmt.Sprint("Rule ", b.ticket(id)["rule"], " "))
	view := b.dialog(c, person, m, "cs.batch.approve")
	ticks := map[string]map[string]string{}
	for _, part := range view.Parts {
		for _, e := range part.Elements {
			if e.ActionID == "cs.batch.select" {
				ticks[e.BlockID] = map[string]string{e.ActionID: e.Options[0].Value}
			}
		}
	}
	if len(ticks) == 0 {
		return drawn{text: view.Text}
	}
	return drawn{view.Text, func() string { return b.submitTop(person, ticks) }}
}

var rowInput = regexp.MustCompile(`name="row" id="[^"]*" value="([^"]*)"`)

// consoleList opens the inbox. Its approver ticks every row.
func (b *briefingWorld) consoleList(c require.TestingT, person, id string) drawn {
	b.id = id
	browser, _ := b.openPage(person)
	_, page := b.send(browser, http.MethodGet, "/console/", http.Header{}, nil)
	require.Contains(c, page, `id="row-`+id)
	form := hiddenFields(page)
	for _, m := range rowInput.FindAllStringSubmatch(page, -1) {
		form.Add("row", m[1])
	}
	return drawn{pageText(page), func() string {
		_, page := b.postForm(browser, "/console/", form)
		return pageText(page)
	}}
}

func hiddenFields(page string) url.Values {
	form := url.Values{"verdict": {"approve"}, "comment": {"checked"}}
	for _, m := range hiddenInput.FindAllStringSubmatch(page, -1) {
		form.Set(m[1], m[2])
	}
	return form
}

var timeline = regexp.MustCompile(`(?s)<section class="card timeline".*?</section>`)

func (b *briefingWorld) consolePage(_ require.TestingT, person, id string) drawn {
	b.id = id
	browser, page := b.openPage(person)
	return drawn{pageText(timeline.ReplaceAllString(page, "")), func() string {
		_, page := b.postForm(browser, "/console/t/"+id+"/decide", hiddenFields(page))
		return pageText(page)
	}}
}

// terminal is the input and the output of a command. It passes on what was printed whenever the command asks.
type terminal struct {
	lockedBuffer
	printed, typed chan string
}

func (*terminal) Terminal() bool { return true }

func (x *terminal) Read(p []byte) (int, error) {
	x.printed <- x.String()
	return copy(p, cmp.Or(<-x.typed, "no")+"\n"), nil
}

func (b *briefingWorld) prompt(_ require.TestingT, person, id string) drawn {
	env := map[string]string{"COUNTERSIGN_URL": b.w.url, "COUNTERSIGN_KEY": keyOf(person)}
	x := &terminal{printed: make(chan string, 3), typed: make(chan string, 1)}
	b.t.Cleanup(func() { close(x.typed) })
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		cli.Run(b.t.Context(), "test", []string{"approve", id}, func(name string) string { return env[name] }, x, x, x)
	}()
	screen := func() string {
		select {
		case text := <-x.printed:
			return text
		case <-ended: // it asks nothing if the approval cannot count
			return x.String()
		}
	}
	shown := screen()
	return drawn{shown, func() string {
		x.typed <- "yes"
		return strings.TrimPrefix(screen(), shown)
	}}
}

// await has bo00 open a way until its screen matches a pattern, or any screen if that is "".
func (b *briefingWorld) await(w way, id, pattern string) (s drawn) {
	b.t.Helper()
	b.eventually(func(c *assert.CollectT) {
		s = w.open(b, c, "bo00", id)
		assert.Regexp(c, "(?s)"+pattern, s.text, w.name)
	})
	return s
}
