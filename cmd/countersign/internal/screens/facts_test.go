package screens

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

// facts are what every output must have, by their names in JSON.
type facts struct {
	State           string   `json:"state"`
	SendState       string   `json:"send_state"`
	MayHaveBeenMade bool     `json:"may_have_been_made"`
	Reason          string   `json:"reason"`
	Query           string   `json:"query"`
	Requesters      []string `json:"requesters"`
	Approvers       []string `json:"approvers"`
}

// secret is the value of the query's hidden parameter.
const secret = "hunter2"

func (h *history) query(token string) string { return "customer=" + h.name + "&token=" + token }

// mayHaveBeenMade says whether the gate must be in doubt, by the upstream's ledger.
func (h *history) mayHaveBeenMade() bool {
	return h.sendState() == "unknown" || h.sendState() == "sent" && h.answersBadGateway()
}

// checkFacts compares an output's facts with the record and the upstream's ledger.
func (h *history) checkFacts(t assert.TestingT, name string, got facts) {
	want := facts{
		State: h.state, SendState: h.sendState(), MayHaveBeenMade: h.mayHaveBeenMade(), Reason: h.reason,
		Query: h.query("[redacted]"), Requesters: plainNames(h.requesters()),
	}
	for _, v := range h.votes {
		if v.verdict != "deny" && !v.lapsed {
			want.Approvers = append(want.Approvers, v.person)
		}
	}
	if h.reason == "" && h.state != "succeeded" { // the words are the gate's own
		want.Reason = cmp.Or(got.Reason, "any reason")
	}
	want.Approvers, got.Approvers, got.Requesters = plainNames(want.Approvers), plainNames(got.Approvers), plainNames(got.Requesters)
	assert.Equal(t, want, got, name)
}

// plainNames returns the sorted names that the record has for some people, however an output writes them.
func plainNames(people []string) (out []string) {
	for _, person := range people {
		person, _, _ = strings.Cut(strings.TrimPrefix(strings.TrimSpace(person), "slack:U0"), " ")
		out = append(out, strings.ToLower(person))
	}
	slices.Sort(out)
	return out
}

// listed is a ticket in a list.
type listed struct {
	facts
	ID      string `json:"id"`
	Finding struct {
		Outcome string `json:"outcome"`
	} `json:"finding"`
}

// checkLists checks the ticket's row in the API's list, on the command line, in the spreadsheet and in the audit log.
func (h *history) checkLists() {
	var page struct {
		Tickets []listed `json:"items"`
	}
	_, body := h.request(operator, http.MethodGet, "/v1/tickets?path="+h.name, nil, &page)
	require.Len(h.t, page.Tickets, 1, body)
	h.checkFacts(h.t, "the list item", page.Tickets[0].facts)
	assert.Equal(h.t, h.finding, page.Tickets[0].Finding.Outcome, "the list item")

	var line listed
	require.NoError(h.t, json.Unmarshal([]byte(h.run(operator, "tickets", "--path", h.name, "--json")), &line))
	assert.Equal(h.t, page.Tickets[0], line, "the command line's JSON")
	table := screen{h.t, "the command line's list", h.run(operator, "tickets", "--path", h.name)}
	table.says(h.status(), h.team.owner(), fmt.Sprintf("%.50s", h.reason))
	table.saysIf(h.sendState() == "sent" && h.mayHaveBeenMade() && h.finding == "", "yes; it may have taken effect")

	sheet := h.spreadsheet("tickets", "--path", h.name, "--csv")
	people := func(column string) []string {
		return strings.FieldsFunc(sheet[column], func(r rune) bool { return r == ',' })
	}
	h.checkFacts(h.t, "the spreadsheet", facts{
		sheet["state"], sheet["send_state"], sheet["may_have_been_made"] == "true", sheet["reason"], sheet["query"], people("requesters"), people("approved_by"),
	})
	assert.Equal(h.t, h.finding, sheet["finding"], "the spreadsheet")
	assert.Equal(h.t, h.report(), sheet["report"], "the spreadsheet")

	events := screen{h.t, "audit query", h.run(operator, "audit", "query", "--ticket", h.id)}
	events.says(h.query("[redacted]"))
	events.saysIf(false, secret)
}

func (h *history) report() string { return `{"amount":"` + h.amount + `","token":null}` }

// spreadsheet runs a command that writes one row, and returns the row by the names of its columns.
func (h *history) spreadsheet(args ...string) map[string]string {
	rows := rowsOfSheet(h.t, h.run(operator, args...))
	require.Len(h.t, rows, 1)
	return rows[0]
}

func (h *history) checkCallsView() {
	rows := h.column(`SELECT to_json(c)::text FROM audit.calls c WHERE ticket = $1`)
	require.Len(h.t, rows, 1)
	var got struct {
		facts
		Finding string  `json:"finding"`
		Report  rawJSON `json:"report"`
		Channel string  `json:"slack_channel"`
		Message string  `json:"slack_message"`
	}
	require.NoError(h.t, json.Unmarshal([]byte(rows[0]), &got))
	h.checkFacts(h.t, "audit.calls", got.facts)
	assert.Equal(h.t, h.finding, got.Finding, "audit.calls")
	assert.JSONEq(h.t, h.report(), string(got.Report))
	if got.Channel != "" { // a quick ticket can end before its card is posted
		assert.True(h.t, slices.ContainsFunc(h.messagesIn(got.Channel), func(m emulator.Message) bool { return m.TS == got.Message }), "the first card")
	}
}
