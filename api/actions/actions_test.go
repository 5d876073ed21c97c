package actions_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/dbtest"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

// TestE2EInterfacesAgree runs each case through the API, the console and Slack, as far as they offer the action. All must
// write the same event.
func TestE2EInterfacesAgree(t *testing.T) {
	t.Parallel()
	const hidden = `{"card":{"number":"1"},"card":{"number":"2"` // redaction cannot parse it
	for _, c := range []struct {
		name, person, action, body string
		// before changes the ticket after its card was posted. change then changes the installation.
		before func(*installation, string)
		change func(*installation)
		// want is the first event. refusal and words describe it if it is a refusal.
		want    approvals.EventType
		refusal approvals.Code
		words   string
	}{
		{name: "approve", person: "bo", action: "approve", want: approvals.EventDecided},
		{name: "approve as requester", person: "ana", action: "approve", refusal: approvals.CodeSelfApproval},
		{name: "approve as non-approver", person: "olga", action: "approve", refusal: approvals.CodeNotApprover},
		{name: "approve twice", person: "bo", action: "approve", before: approvedBy("bo"), refusal: approvals.CodeAlreadyDecided},
		{name: "approve after the quorum", person: "dev", action: "approve", before: approvedBy("bo", "chen"), refusal: approvals.CodeConflict},
		{name: "approve after cancel", person: "bo", action: "approve", before: (*installation).cancel, refusal: approvals.CodeAlreadyFinal},
		{name: "approve for a changed upstream", person: "bo", action: "approve", change: moveUpstream, refusal: approvals.CodeConflict, words: "configuration changed"},
		{name: "approve what cannot be redacted", person: "bo", action: "approve", body: hidden, refusal: approvals.CodeConflict, words: "cannot be approved"},
		{name: "approve without PagerDuty", person: "bo", action: "approve", change: failPagerDuty, refusal: approvals.CodeUnchecked},
		{name: "approve after the shift", person: "bo", action: "approve", change: onCall("chen"), refusal: approvals.CodeNotApprover},

		{name: "deny", person: "bo", action: "deny", want: approvals.EventDecided},
		{name: "deny as non-approver", person: "olga", action: "deny", refusal: approvals.CodeNotApprover},
		{name: "deny for a changed upstream", person: "bo", action: "deny", change: moveUpstream, want: approvals.EventDecided},
		{name: "deny what cannot be redacted", person: "bo", action: "deny", body: hidden, want: approvals.EventDecided},
		{name: "deny without PagerDuty", person: "bo", action: "deny", change: failPagerDuty, refusal: approvals.CodeUnchecked},

		{name: "break glass", person: "olga", action: "break_glass", want: approvals.EventGlassBroken},
		{name: "break glass without the right", person: "bo", action: "break_glass", refusal: approvals.CodeNotApprover},
		{name: "break glass for a changed upstream", person: "olga", action: "break_glass", before: viewedBy("olga"), change: moveUpstream, refusal: approvals.CodeConflict, words: "configuration changed"},

		{name: "ask", person: "bo", action: "ask", want: approvals.EventQuestionAsked},
		{name: "ask as non-approver", person: "olga", action: "ask", refusal: approvals.CodeNotApprover},
		{name: "ask a second question", person: "bo", action: "ask", before: (*installation).ask, refusal: approvals.CodeConflict},
		{name: "ask without PagerDuty", person: "bo", action: "ask", change: failPagerDuty, want: approvals.EventQuestionAsked},
		{name: "ask after the shift", person: "bo", action: "ask", change: onCall("chen"), refusal: approvals.CodeNotApprover},

		{name: "answer", person: "ana", action: "answer", before: (*installation).ask, want: approvals.EventAnswered},
		{name: "answer as approver", person: "bo", action: "answer", before: (*installation).ask, refusal: approvals.CodeNotRequester},

		{name: "cancel", person: "ana", action: "cancel", want: approvals.EventCancelled},
		{name: "cancel as approver", person: "bo", action: "cancel", refusal: approvals.CodeNotRequester},

		{name: "resolve", person: "olga", action: "resolve", before: (*installation).loseOutcome, want: approvals.EventResolved},
		{name: "resolve as approver", person: "bo", action: "resolve", before: (*installation).loseOutcome, refusal: approvals.CodeNotOperator},
		{name: "resolve as requester", person: "ana", action: "resolve", before: (*installation).loseOutcome, refusal: approvals.CodeSelfApproval},

		{name: "revoke", person: "bo", action: "revoke", before: (*installation).grant, want: approvals.EventGrantEnded},
		{name: "revoke as auditor", person: "fay", action: "revoke", before: (*installation).grant, refusal: approvals.CodeNotApprover},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			in := install(t)
			attempts := map[string]func() bool{}
			tickets := map[string]string{}
			for via, prepare := range interfaces {
				id := in.submit(c.body)
				if c.before != nil {
					c.before(in, id)
				}
				if attempt := prepare(in, id, c.person, c.action); attempt != nil {
					attempts[via], tickets[via] = attempt, id
				}
			}
			require.NotEmpty(t, attempts)
			if c.change != nil {
				c.change(in)
			}
			var refusals []approvals.Refusal
			for via, attempt := range attempts {
				seen := len(in.events(tickets[via]))
				require.Equal(t, c.refusal == "", attempt(), "%s reports success", via)
				written := slices.DeleteFunc(in.events(tickets[via])[seen:], func(e approvals.Event) bool { return e.Type == approvals.EventViewed })
				require.NotEmpty(t, written, "events through %s", via)
				require.Equal(t, via, written[0].Actor.Via)
				if c.refusal == "" {
					require.Equal(t, c.want, written[0].Type, via)
					continue
				}
				require.Len(t, written, 1, via)
				require.Equal(t, []any{approvals.EventRefused, c.person}, []any{written[0].Type, written[0].Actor.Name}, via)
				got := *written[0].Data.Refusal
				require.Equal(t, []any{c.action, c.refusal}, []any{got.Tried, got.Code}, "%s: %s", via, got.Message)
				require.Contains(t, got.Message, c.words, via)
				refusals = append(refusals, got)
				require.Equal(t, refusals[0], got, via)
			}
		})
	}
}

// No interface can produce these two tickets, so they are tested on the function that all interfaces call.
func TestDecideRefusesDamagedCalls(t *testing.T) {
	t.Parallel()
	in := install(t)
	id := in.submit("")
	bo := actions.User{Actor: person("bo"), Config: in.config.Load(), Status: in.store}
	for words, damage := range map[string]func(*approvals.Ticket){
		"erased":         func(t *approvals.Ticket) { t.ShreddedAt = t.CreatedAt },
		"does not match": func(t *approvals.Ticket) { t.Call.Path = "/other" },
	} {
		ticket := in.ticket(id)
		damage(&ticket)
		tr, err := bo.Decide(actions.Vote{Decision: approvals.Decision{Verdict: approvals.Approve, Digest: ticket.Digest}})(ticket, ticket.CreatedAt.Add(time.Second))
		require.ErrorContains(t, err, words)
		require.Len(t, tr.Events, 1)
		require.Equal(t, approvals.CodeConflict, tr.Events[0].Data.Refusal.Code)
	}
}

// The API once counted such an approval for one call, and dropped the terms without a word.
func TestAPIRefusesGrantThatCannotResult(t *testing.T) {
	t.Parallel()
	in := install(t)
	id := in.submit("")
	approvedBy("bo")(in, id)
	status, body := in.post("chen", "/v1/tickets/"+id+"/decisions", map[string]any{
		"verdict": "approve", "digest": in.ticket(id).Digest, "grant": map[string]int{"duration_seconds": 600, "calls": 2},
	})
	require.Equal(t, 422, status, body)
	require.Contains(t, body, "approve only this call")
	require.Len(t, in.ticket(id).Decisions, 1)
}
