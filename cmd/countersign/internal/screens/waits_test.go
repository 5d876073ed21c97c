package screens

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/cmd/countersign/internal/cli"
)

// approvedCall has a team submit and approve a call. Its upstream responds as the word respond says.
func (w *world) approvedCall(t *testing.T, team int, upstream, respond string) *history {
	t.Helper()
	x := w.teams[team]
	h := newHistory(t, w, x, 0, rand.New(rand.NewPCG(1, uint64(team)))) //nolint:gosec // histories must be repeatable
	h.name, h.escalates = fmt.Sprintf("case-%06d", team), false
	h.stages = []*stage{{name: "finance", need: 1, members: x.approvers(0)}}
	h.configure()
	h.submitTo(upstream, h.name, respond)
	h.vote(x.approvers(0)[0], "approve")
	return h
}

func (h *history) submitTo(upstream, name, respond string) {
	var got ticket
	request := fields{"upstream": upstream, "method": "POST", "path": "/refunds/" + name, "body": fields{"respond": respond}}
	status, body := h.request(h.team.caller(), http.MethodPost, "/v1/tickets", request, &got)
	require.Equal(h.t, http.StatusAccepted, status, body)
	h.id, h.digest = got.ID, got.Digest
}

// screenTexts returns what each screen says about the ticket.
func (h *history) screenTexts() map[string]string {
	_, api := h.request(h.team.caller(), http.MethodGet, "/v1/tickets/"+h.id, nil, nil)
	_, page := h.openPage(operator)
	out := map[string]string{"API": api, "console": pageText(page), "command line": h.command("tickets")}
	for _, m := range h.w.slack.Messages(h.team.channel(0)) {
		out["card"] += m.Text
	}
	return out
}

func (h *history) command(name string) string {
	env := map[string]string{"COUNTERSIGN_URL": h.w.url, "COUNTERSIGN_KEY": keyOf(h.team.caller())}
	var out strings.Builder
	cli.Run(h.t.Context(), "test", []string{name, h.id}, func(name string) string { return env[name] }, strings.NewReader(""), &out, &out)
	return out.String()
}

var allScreens = []string{"API", "console", "command line", "card"}

func (h *history) awaitPhrase(phrase string, screens ...string) {
	h.t.Helper()
	h.eventually(func(c *assert.CollectT) {
		texts := h.screenTexts()
		for _, name := range screens {
			assert.Contains(c, texts[name], phrase, name)
		}
	})
}

func TestE2EScreensExplainAFailingUpstream(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	offline := w.approvedCall(t, 0, "offline", respondOK)
	offline.awaitPhrase("its upstream cannot be reached", allScreens...)
	(&incidentWorld{history: offline}).awaitPage(operator, "/console/operations", "delayed 1 call waits")
	w.approvedCall(t, 1, "sealed", respondOK).awaitPhrase("its credential cannot be read", allScreens...)

	limited := w.approvedCall(t, 2, "limited", "status-429")
	limited.awaitPhrase("the upstream answered 429", allScreens...)
	limited.awaitPhrase("until", allScreens...)
	limited.awaitPhrase("responded with 429; the call waits for another attempt", "console")
	w.approvedCall(t, 3, "limited", respondOK).awaitPhrase("paused after a rate limit", allScreens...)
	limited.click(action{person: limited.team.approvers(0)[0], text: "enough", button: "cs.stop", block: "reason"})
	limited.awaitPhrase("it was stopped by", allScreens...)

	accepted := w.approvedCall(t, 4, "paced", "status-202")
	accepted.awaitPhrase("Accepted", "card", "console")
	require.Contains(t, accepted.command("wait"), "accepted: the upstream returned 202")
	paced := w.approvedCall(t, 5, "paced", respondOK)
	paced.awaitPhrase("configured rate limit", allScreens...)

	failed := w.approvedCall(t, 6, "billing", "status-502")
	failed.awaitPhrase("may have taken effect", allScreens...)
	failed.awaitPhrase(`"may_have_been_made":true`, "API")
	path := failed.name
	failed.name += "-again" // a new key
	failed.submitTo("billing", path, "status-502")
	failed.awaitPhrase("already sent and failed, but may have taken effect", "card", "console")

	lost := w.approvedCall(t, 7, "billing", respondNever)
	lost.awaitPhrase("outcome_unknown", "API")
	lost.resolve()
	require.Regexp(t, `resolved as succeeded.*\n$`, lost.command("wait"))

	gate, err := client.New(client.Config{BaseURL: w.url, Key: client.Secret(keyOf(operator))})
	require.NoError(t, err)
	require.NoError(t, gate.Halt(t.Context(), "a test"))
	paced.awaitPhrase("an operator has halted all calls", allScreens...)
}

func TestE2ERemovedBreakerIsNotOpen(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.approvedCall(t, 0, "fragile", "status-502")
	h.awaitPhrase("may have taken effect", "API")
	overview := func() string {
		browser, _ := h.openPage(operator)
		status, page := h.send(browser, http.MethodGet, "/console/operations", http.Header{}, nil)
		require.Equal(t, http.StatusOK, status)
		return page
	}
	require.Contains(t, overview(), "circuit open")
	w.base = strings.Replace(w.base, breaker, "", 1)
	h.configure()
	require.NotContains(t, overview(), "circuit open")
}
