package jobs_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

func TestE2EResponseAfterAResolutionIsAFindingIfItContradicts(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		resolved approvals.State
		status   int
		found    approvals.State
		title    string
	}{
		"failed, but 200":    {approvals.Failed, 200, approvals.Succeeded, "Took effect"},
		"succeeded, but 422": {approvals.Succeeded, 422, approvals.Failed, "No effect"},
		"succeeded, and 200": {approvals.Succeeded, 200, "", "Succeeded"},
		"succeeded, and 303": {approvals.Succeeded, 303, "", "Succeeded"},
		"succeeded, and 502": {approvals.Succeeded, 502, "", "Succeeded"},
		"failed, and 422":    {approvals.Failed, 422, "", "Failed:"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, space := setup(t), jobstest.NewWorkspace(t)
			respond := make(chan struct{})
			w.Upstream.Answers(func(rw http.ResponseWriter, r *http.Request) {
				select {
				case <-respond:
					rw.WriteHeader(test.status)
				case <-r.Context().Done():
				}
			})
			w.Run(w.WithSlack(space.Client()))
			id := w.Submit(jobstest.Call{Behalf: "dora"}).ID
			w.Await(id, "posted", func(x approvals.Ticket) bool { return x.Version > 1 })
			w.Decide(id, "ana", approvals.Approve)
			dbtest.Eventually(t, "the call is sent", func() bool { return w.Upstream.CallsOf(id) == 1 })
			w.Advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) { return x.Abandon(x.Epoch, now) })
			w.AwaitTold(id, approvals.OutcomeUnknown, approvals.CallbackDelivered)
			w.Advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
				return x.Resolve(operator, test.resolved == approvals.Succeeded, "I read the ledger", now)
			})
			w.AwaitTold(id, test.resolved, approvals.CallbackDelivered)
			auditor := jobstest.Superuser(t, w.URL)
			viewRow := func() (row string) {
				require.NoError(t, auditor.QueryRow(t.Context(), `SELECT c::text FROM audit.calls c`).Scan(&row))
				return row
			}
			before := viewRow()

			close(respond)
			settle.Wait(t, w.URL)
			w.Enqueue(approvals.UpdateCard{TicketID: id}) // it must not repeat the announcement
			settle.Wait(t, w.URL)

			got := w.Ticket(id)
			require.Equal(t, test.resolved, got.State)
			require.Nil(t, got.Result)
			require.Equal(t, before, viewRow())
			last := approvals.EventResolved
			if test.found != "" {
				last = approvals.EventChecked
			}
			callbacks := w.callbacks(id)
			require.EqualValues(t, last, callbacks[len(callbacks)-1].Type)
			incidents, err := w.Store.Incidents(t.Context())
			require.NoError(t, err)
			require.Empty(t, incidents)
			w.RequireWhole(id)
			space.AwaitTitles(test.title)
			var told []string
			for _, user := range []string{"U0DORA", "U0HAL"} {
				for _, m := range space.Messages(space.DM(user)) {
					if strings.HasPrefix(m.Text, "A late response") {
						told = append(told, user)
					}
				}
			}
			if test.found == "" {
				require.Nil(t, got.Finding)
				require.Empty(t, told)
				return
			}
			require.Equal(t, test.found, got.NewestFinding().Outcome)
			require.Equal(t, []string{"U0DORA", "U0HAL"}, told)
			for _, m := range space.Messages(space.DM("U0DORA")) {
				require.NotContains(t, m.Text, "No response was recorded")
			}
			history, err := w.Store.CallHistory(t.Context(), w.Submit(jobstest.Call{}), "")
			require.NoError(t, err)
			require.Equal(t, test.found == approvals.Failed, history.Sent[0].Failed, "the warning on the card of a repeat")
		})
	}
}
