package db_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

func TestE2ECachedTicketEqualsStoredTicket(t *testing.T) {
	t.Parallel()
	f := setup(t)
	for name, v := range verbs {
		id := prepare(t, f.store, v)
		changed, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, v.do)
		require.NoError(t, err, name)
		known, err := f.store.Ticket(t.Context(), tickets.Ref{ID: id})
		require.NoError(t, err, name)
		f.store.Unlearn()
		read, err := f.store.Ticket(t.Context(), tickets.Ref{ID: id})
		require.NoError(t, err, name)
		require.Equal(t, read, known, name)
		require.Equal(t, read.Version, changed.Version, name)
	}
}

func TestAChangeByAnotherProcessIsSeenAtOnce(t *testing.T) {
	t.Parallel()
	f := setup(t)
	other := dbtest.Store(t, dbtest.BatchPool(t, f.url), f.outbox)
	ids := []string{f.open(t, eventful(), nil).ID, f.open(t, eventful(), nil).ID, f.open(t, eventful(), nil).ID}
	for i, id := range ids {
		_, err := other.Advance(t.Context(), tickets.Ref{ID: id}, verbs["Decide"].do)
		require.NoError(t, err)
		if i == 0 {
			one, err := f.store.Ticket(t.Context(), tickets.Ref{ID: id})
			require.NoError(t, err)
			require.Len(t, one.Decisions, 1)
		}
	}
	all, err := f.store.TicketsByID(t.Context(), ids)
	require.NoError(t, err)
	require.Len(t, all, len(ids))
	for _, x := range all {
		require.Len(t, x.Decisions, 1)
	}
	_, err = other.Advance(t.Context(), tickets.Ref{ID: ids[0]}, verbs["Claim"].do)
	require.NoError(t, err)
	x, err := f.store.Advance(t.Context(), tickets.Ref{ID: ids[0]}, verbs["BeginExecution"].do)
	require.NoError(t, err, "it is claimed")
	require.Equal(t, approvals.Executing, x.State)
}

// The test changes rows behind the store. Only a ticket that is not cached shows the change.
func TestOnlySmallTicketsAreCached(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	small := f.open(t, eventful(), nil).ID
	long := f.open(t, eventful(), func(r *tickets.SubmitRequest) {
		r.Submission.Call.Body = []byte(`"` + strings.Repeat("x", 100<<10) + `"`)
	}).ID
	crowded := f.open(t, eventful(), func(r *tickets.SubmitRequest) {
		r.Directory.People, r.Directory.Groups = maps.Clone(directory.People), maps.Clone(directory.Groups)
		for i := range 1000 {
			name := fmt.Sprintf("p%d", i)
			r.Directory.People[name] = approvals.Person{Name: name}
			r.Directory.Groups["security"] = append(r.Directory.Groups["security"], name)
		}
	}).ID
	exec(t, conn, `SET session_replication_role = replica; UPDATE calls SET justification = 'changed'`)
	require.NotEqual(t, "changed", f.ticket(t, small).Justification)
	require.Equal(t, "changed", f.ticket(t, long).Justification, "its body is large")
	require.Equal(t, "changed", f.ticket(t, crowded).Justification, "its group is large")
}
