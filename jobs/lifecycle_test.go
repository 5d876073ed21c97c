package jobs_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/test/jobstest"
)

// payload is the part of a callback that the tests look at.
type payload struct {
	Type string `json:"type"`
	Data struct {
		TicketID string             `json:"ticket_id"`
		State    approvals.State    `json:"state"`
		Sequence int64              `json:"sequence"`
		Error    *approvals.Problem `json:"error"`
		Result   *struct {
			Status int             `json:"status"`
			Body   json.RawMessage `json:"body"`
		} `json:"result"`
	} `json:"data"`
}

// callbacks returns a ticket's callbacks, and asserts that each is signed.
func (w *world) callbacks(id string) []payload {
	w.TB.Helper()
	var out []payload
	for _, r := range w.Receiver.Requests() {
		requireSigned(w.TB, r)
		var p payload
		require.NoError(w.TB, json.Unmarshal([]byte(r.Body), &p))
		if p.Data.TicketID == id {
			out = append(out, p)
		}
	}
	return out
}

func TestAllowedCallIsMadeAndItsResultDelivered(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)

	calls := w.Upstream.Requests()
	require.Len(t, calls, 1)
	require.Equal(t, "GET", calls[0].Method)
	require.Equal(t, "/customers/42", calls[0].Path)
	require.Equal(t, "Bearer first", calls[0].Header.Get("Authorization"))
	require.Equal(t, id, calls[0].Header.Get("Idempotency-Key"))

	told := w.callbacks(id)
	require.Len(t, told, 1)
	require.Equal(t, string(approvals.EventSucceeded), told[0].Type)
	require.Equal(t, 200, told[0].Data.Result.Status)
	require.JSONEq(t, `{"ok":true}`, string(told[0].Data.Result.Body))
	result, err := w.Store.Result(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.JSONEq(t, `{"ok":true}`, string(result.Body))
}

func TestApprovedCallIsMadeWithTheBytesThatWereApproved(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	id := w.approved(jobstest.Call{
		Body: `{"reason":"gdpr"}`, Header: approvals.Header{Name: "Content-Type", Value: "application/json"},
		Events: []approvals.EventType{approvals.EventApproved},
	}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	calls := w.Upstream.Requests()
	require.Len(t, calls, 1)
	require.Equal(t, `{"reason":"gdpr"}`, calls[0].Body)
	require.Equal(t, "application/json", calls[0].Header.Get("Content-Type"))
	dbtest.Eventually(t, "both callbacks arrive", func() bool { return len(w.callbacks(id)) == 2 })
	w.RequireWhole(id)
}

func TestCallersOwnIdempotencyKeyIsSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	id := w.approved(jobstest.Call{Header: approvals.Header{Name: "Idempotency-Key", Value: "caller-chose-this"}}).ID
	w.AwaitState(id, approvals.Succeeded)
	require.Equal(t, []string{"caller-chose-this"}, w.Upstream.Requests()[0].Header.Values("Idempotency-Key"))
}

func TestDeniedCallIsNeverMadeAndTheCallerIsTold(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, method, code string
		events             []approvals.EventType
	}{
		{"by a person", "DELETE", "denied", []approvals.EventType{
			approvals.EventCreated, approvals.EventDecided, approvals.EventDenied, approvals.EventCallbackDelivered,
		}},
		{"by a rule", "PATCH", "denied_by_policy", []approvals.EventType{
			approvals.EventCreated, approvals.EventDenied, approvals.EventCallbackDelivered,
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			w.Run()
			id := w.Submit(jobstest.Call{Method: test.method}).ID
			if test.method == "DELETE" {
				w.Decide(id, "bo", approvals.Deny)
			}
			w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
			w.RequireEvents(id, test.events...)
			require.Equal(t, test.code, w.callbacks(id)[0].Data.Error.Code)
			require.Empty(t, w.Upstream.Requests())
		})
	}
}

func TestE2ETicketExpiresAtItsDeadline(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExpiresIn = 300 * time.Millisecond }}).ID
	w.AwaitTold(id, approvals.Expired, approvals.CallbackDelivered)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventExpired, approvals.EventCallbackDelivered)
	require.Equal(t, "expired", w.callbacks(id)[0].Data.Error.Code)
}

func TestE2ERemindersAndEscalationsFireInTheirOrder(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		p.Stages[0].RemindEvery = 400 * time.Millisecond
		p.Stages[0].Escalate = []approvals.Tier{{After: 600 * time.Millisecond, To: []string{"chen"}, Mode: approvals.ModeAdd}}
	}}).ID
	w.Await(id, "reminded twice and escalated", func(x approvals.Ticket) bool { return x.Reminders >= 2 && x.Tiers[0] == 1 })
	w.Decide(id, "bo", approvals.Deny)
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
	for _, e := range w.RequireWhole(id) {
		switch e.Type { //nolint:exhaustive // the others are not timers
		case approvals.EventReminded:
			require.False(t, e.At.Before(w.Ticket(id).CreatedAt.Add(time.Duration(e.Data.Number)*400*time.Millisecond)), "early: %v", e)
		case approvals.EventEscalated:
			require.False(t, e.At.Before(w.Ticket(id).CreatedAt.Add(600*time.Millisecond)), "early: %v", e)
		}
	}
}

func TestE2EEarlyTimerIsSnoozedAndDuplicateTimerIsIgnored(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t)
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExpiresIn = time.Hour }}).ID
	w.SQL(`DELETE FROM river_job`)
	w.Enqueue(approvals.ExpireAt{TicketID: id}, approvals.ExpireAt{TicketID: id}, approvals.RemindAt{TicketID: id, Number: 1})
	w.Run()
	dbtest.Eventually(t, "the early jobs are put off", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'expire' AND (metadata->>'snoozes')::int > 0`) == 2
	})
	require.Equal(t, approvals.Pending, w.Ticket(id).State)
	w.SkipTo(w.Ticket(id).ExpiresAt.Add(time.Minute))
	w.AwaitState(id, approvals.Expired)
	dbtest.Eventually(t, "the others end, too", func() bool { // one more if the timer scheduler ran first
		return w.Number(`SELECT count(*) FROM river_job WHERE kind IN ('expire', 'remind') AND state <> 'completed'`) == 0
	})
	require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), approvals.EventExpired))
}

func TestE2EApprovalThatIsNotUsedInTimeExpires(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExecuteWithin = 200 * time.Millisecond }}).ID
	approved := w.Decide(id, "ana", approvals.Approve)
	dbtest.Eventually(t, "the time to execute is over", func() bool {
		return w.Number(`SELECT count(*) FROM tickets WHERE id = $1 AND execute_by < clock_timestamp()`, approved.ID) == 1
	})
	w.Run() // only now is there a worker
	x := w.AwaitTold(id, approvals.Expired, approvals.CallbackDelivered)
	require.Equal(t, "approval_stale", x.Problem.Code)
	require.Empty(t, w.Upstream.Requests())
	w.RequireWhole(id)
}
