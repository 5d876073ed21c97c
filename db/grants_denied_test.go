package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
)

func TestGrantDoesNotCoverACallThatAPersonDeniedOrStopped(t *testing.T) {
	t.Parallel()
	for name, redact := range map[string][]string{"plain": nil, "with a hidden value": {"body.pin"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, p := setup(t), grantPlan("c")
			p.Redact = redact
			submit := func(path, body string) approvals.Ticket {
				req := request(t, p)
				req.Submission.Call.Path, req.Submission.Call.Body = path, []byte(body)
				req.Submission.Call.Headers = []approvals.Header{{Name: "Content-Type", Value: "application/json"}}
				res, err := f.store.Submit(t.Context(), req)
				require.NoError(t, err)
				return res.Ticket
			}
			const body = `{"hard":true,"pin":1}`
			denied := f.advance(t, submit("/db/prod", body).ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
				return x.Decide(person("ana"), approvals.Decision{Person: "ana", Verdict: approvals.Deny, Digest: x.Digest, Comment: "no"}, directory, now)
			})
			owner := f.advance(t, submit("/db/test", body).ID, approveWithGrant(50))

			require.Equal(t, approvals.Pending, submit("/db/prod", body).State)
			require.Equal(t, approvals.Pending, submit("/db/prod", `{"pin": 1, "hard": true}`).State, "another spelling")
			require.True(t, submit("/db/staging", body).UsesGrant(), "another path")
			require.True(t, submit("/db/prod", `{"hard":false,"pin":1}`).UsesGrant(), "another body")
			owner, err := f.store.Ticket(t.Context(), tickets.Ref{ID: owner.ID})
			require.NoError(t, err)
			require.Equal(t, 2, owner.Grant.Used)

			_, err = superuser(t, f.url).Exec(t.Context(), `SET session_replication_role = replica;
				UPDATE decisions SET at = at - interval '25 hours' WHERE ticket_id = '`+denied.ID+`'`)
			require.NoError(t, err)
			covered := submit("/db/prod", body)
			require.True(t, covered.UsesGrant(), "a day later")

			cancel := func(id string, by approvals.Actor) {
				f.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
					return x.Cancel(by, "not now", now)
				})
			}
			cancel(covered.ID, approvals.Actor{Kind: approvals.ActorCaller, Name: covered.Caller})
			covered = submit("/db/prod", body)
			require.True(t, covered.UsesGrant(), "after its caller has cancelled it")
			cancel(covered.ID, person("ana"))
			asks := submit("/db/prod", body)
			require.Equal(t, approvals.Pending, asks.State, "after a person has stopped it")
			require.True(t, submit("/db/prod", `{"hard":false,"pin":1}`).UsesGrant(), "another body than the stopped one")
			history, err := f.store.CallHistory(t.Context(), asks, "")
			require.NoError(t, err)
			require.Equal(t, []any{covered.ID, []string{"ana"}, true}, []any{history.Denied[0].ID, history.Denied[0].DeniedBy, history.Denied[0].Stopped})
		})
	}
}
