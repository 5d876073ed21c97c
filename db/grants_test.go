package db_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

func grantPlan(customer string) approvals.Plan {
	p := plan(stage(1))
	p.Grants = &approvals.GrantOffer{MaxDuration: time.Hour, MaxCalls: 50, Same: []string{"body.customer"}, Values: []string{customer}}
	return p
}

func approveWithGrant(calls int) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: x.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: calls}}
		return x.Decide(person("ana"), d, directory, now)
	}
}

// granted makes a request that a new grant covers.
func granted(t *testing.T, s *db.Store, r *tickets.SubmitRequest) {
	t.Helper()
	r.Plan = grantPlan(r.Submission.ID)
	owner, err := s.Submit(t.Context(), request(t, r.Plan))
	require.NoError(t, err)
	_, err = s.Advance(t.Context(), tickets.Ref{ID: owner.Ticket.ID}, approveWithGrant(1))
	require.NoError(t, err)
}

func TestGrants(t *testing.T) {
	t.Parallel()
	f := setup(t)
	other := dbtest.Store(t, dbtest.BatchPool(t, f.url), &dbtest.Outbox{}) // as in a second process
	revoked := approvals.GrantEnd{State: approvals.GrantRevoked, By: "bo"}
	grant := func(t *testing.T, calls int) (approvals.Ticket, approvals.Plan) {
		t.Helper()
		p := grantPlan(t.Name())
		return f.advance(t, f.submit(t, p).ID, approveWithGrant(calls)), p
	}
	// submitAll submits each request to both stores at once, so one of the two is a replay.
	submitAll := func(t *testing.T, p approvals.Plan, n int, midway func()) map[string]approvals.Ticket {
		t.Helper()
		var wg sync.WaitGroup
		var mu sync.Mutex
		tickets := make(map[string]approvals.Ticket)
		for i := range n {
			req := request(t, p)
			for _, s := range []*db.Store{f.store, other} {
				wg.Go(func() {
					res, err := s.Submit(t.Context(), req)
					mu.Lock()
					defer mu.Unlock()
					if tickets[res.Ticket.ID] = res.Ticket; err != nil {
						t.Errorf("submit: %v", err)
					}
				})
			}
			if i == n/2 {
				midway()
			}
		}
		wg.Wait()
		require.Len(t, tickets, n)
		return tickets
	}

	t.Run("UsesAreExactAcrossProcessesAndReplays", func(t *testing.T) {
		t.Parallel()
		owner, p := grant(t, 17)
		var numbers, want []int
		for _, x := range submitAll(t, p, 40, func() {}) {
			if x.UsesGrant() {
				numbers, want = append(numbers, x.Grant.Used), append(want, len(want)+1)
				requireChain(t, f.store, x.ID)
			}
		}
		require.Len(t, numbers, 17)
		require.ElementsMatch(t, want, numbers)
		uses, err := f.store.GrantUses(t.Context(), owner.ID)
		require.NoError(t, err)
		require.Len(t, uses, 17)
		requireChain(t, f.store, owner.ID)
	})

	t.Run("RevocationLeavesNoUnsentUse", func(t *testing.T) {
		t.Parallel()
		owner, p := grant(t, 50)
		first := f.submit(t, p)
		require.True(t, first.UsesGrant())
		all := submitAll(t, p, 20, func() {
			_, err := other.EndGrant(t.Context(), tickets.Ref{ID: owner.ID}, person("bo"), revoked, directory)
			require.NoError(t, err)
		})
		all[first.ID] = first
		for id := range all {
			x, err := f.store.Ticket(t.Context(), tickets.Ref{ID: id})
			require.NoError(t, err)
			require.Equal(t, approvals.Pending, x.State)
		}
		listed, err := f.store.Grants(t.Context(), "payroll-bot")
		require.NoError(t, err)
		for _, x := range listed {
			require.NotEqual(t, owner.ID, x.ID)
		}
	})

	t.Run("RevocationIsAllOrNothing", func(t *testing.T) {
		t.Parallel()
		f := setup(t)
		owner := f.advance(t, f.submit(t, grantPlan("a")).ID, approveWithGrant(2))
		use := f.submit(t, grantPlan("a"))
		_, err := f.store.EndGrant(t.Context(), tickets.Ref{ID: use.ID}, person("bo"), revoked, directory)
		require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err))
		_, err = f.store.EndGrant(t.Context(), tickets.Ref{ID: owner.ID, Caller: "other"}, person("bo"), revoked, directory)
		require.Equal(t, approvals.CodeNotFound, approvals.ErrorCode(err))
		saboteur := sabotage(t, f.url)
		before := contents(t, saboteur.conn)
		saboteur.arm(t, "audit_events", "commit", "raise")
		_, err = f.store.EndGrant(t.Context(), tickets.Ref{ID: owner.ID}, person("bo"), revoked, directory)
		require.ErrorContains(t, err, "injected")
		_, err = f.store.Submit(t.Context(), request(t, grantPlan("a")))
		require.ErrorContains(t, err, "injected")
		require.Equal(t, before, contents(t, saboteur.conn))
	})

	t.Run("EditedRowCoversNothing", func(t *testing.T) {
		t.Parallel()
		owner, p := grant(t, 1)
		require.True(t, f.submit(t, p).UsesGrant())
		_, err := superuser(t, f.url).Exec(t.Context(), `SET session_replication_role = replica;
			UPDATE tickets SET grant_state = grant_state - 'used' WHERE id = '`+owner.ID+`'`)
		require.NoError(t, err)
		require.Equal(t, approvals.Pending, f.submit(t, p).State)
	})
}
