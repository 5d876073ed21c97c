package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/briefing"
	"countersign/internal/call/describe"
	"countersign/internal/call/repeat"
	"countersign/internal/slack/render"
)

func TestTicketPageRemembersTheSameCall(t *testing.T) {
	t.Parallel()
	h := setup(t)
	bo := h.as(t, "bo")
	first := h.submit(t, "/customers/7", `{"a":1}`)
	require.NotContains(t, bo.get("/console/t/"+first.ID).body, "The same call")
	h.submit(t, "/customers/7", `{"a":2}`)
	second := h.submit(t, "/customers/7", `{"a":1}`)
	page := bo.get("/console/t/" + second.ID).body
	require.Contains(t, page, `The same call is still waiting on 1 other ticket (<a href="/console/t/`+first.ID)
	require.NotContains(t, page, "different call", "the order of two POSTs does not matter")

	bo.post("/console/t/"+first.ID+"/decide", with(bo.form(first.ID), "verdict", "deny", "comment", "no"))
	require.Contains(t, bo.get("/console/t/"+second.ID).body, "The same call was denied by bo on ")
}

func TestDuplicateIsShownToApproversOnly(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.NewReplacer("confirm: code", "batch: true", "auditors: [vera]", "auditors: [vera, ana]").Replace(configuration))
	first := h.submit(t, "/transfers", `{"a":1,"b":2}`)
	second := h.submit(t, "/transfers", `{"b": 2, "a": 1}`)
	approver, requester := h.as(t, "bo"), h.as(t, "ana")
	path := "/console/t/" + second.ID
	page := approver.get(path).body
	require.Contains(t, page, briefing.DuplicateWaitsLine+"</p>")
	require.NotContains(t, page, first.ID)
	require.Contains(t, approver.get("/console/").body, briefing.DuplicateWaitsLine)
	require.NotContains(t, requester.get(path).body, briefing.DuplicateWaitsLine)

	card := render.NewView(describe.Subject{Ticket: second, Directory: h.policy().Directory(), Now: realTime()})
	card.History = repeat.History{Duplicate: true, DuplicatesWaiting: []repeat.Past{{ID: first.ID}}}
	hash, err := h.store.KeepRendering(t.Context(), second.ID, render.Card(card).JSON())
	require.NoError(t, err)
	require.Contains(t, h.as(t, "vera").get(path+"/shown/"+hash).body, briefing.DuplicateWaitsLine)
	stored := requester.get(path + "/shown/" + hash).body
	require.Contains(t, stored, "Approval needed")
	require.NotContains(t, stored, "The same call")
	require.NotContains(t, stored, ":warning:")

	h.submit(t, "/transfers", `{"b": 2, "a": 1}`)
	require.Contains(t, approver.get(path).body, briefing.DuplicateWaitsLine, "the caller's own ticket must not hide it")
}

func TestPagesSayThatTheResponseWasTruncated(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.sent(t)
	h.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		r := &approvals.Result{ResultSummary: approvals.ResultSummary{Status: 200, Digest: strings.Repeat("a", 64), Truncated: true, ExecutedAt: now}}
		return x.FinishExecution(x.Epoch, "w1", approvals.Outcome{Kind: approvals.Answered, Success: true, Result: r}, now)
	})
	for path, person := range map[string]string{"": "bo", "t/" + id: "bo", "tickets": "vera", "audit": "vera"} {
		require.Contains(t, h.as(t, person).get("/console/"+path).body, describe.TruncatedMark, path)
	}
	require.Contains(t, h.as(t, "ana").get("/console/t/"+id+"/result").body, describe.Truncated)
}
