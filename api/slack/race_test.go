package slack_test

import (
	"context"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// together calls f(0) and f(1) at the same instant.
func together(f func(i int)) {
	var wg sync.WaitGroup
	start := make(chan struct{})
	for i := range 2 {
		wg.Go(func() {
			<-start
			f(i)
		})
	}
	close(start)
	wg.Wait()
}

func TestTwoApproversAtTheSameInstantBothCount(t *testing.T) {
	t.Parallel()
	o := setup(t)
	for range 5 {
		c := o.ask(t, unique(twoApprovals))
		together(func(i int) {
			seen, err := o.emu.Click(t.Context(), []string{bo, chen}[i], c.channel, c.ts, render.ActionApprove, true)
			if err != nil || seen.Warning != "" {
				t.Errorf("click: %v, %q", err, seen.Warning)
			}
		})
		o.trail(t, c.ticket, approvals.EventDecided, approvals.EventDecided, approvals.EventApproved)
	}
	require.Empty(t, o.ephemerals(bo))
	require.Empty(t, o.ephemerals(chen))
}

// replica starts another server on the same database, with its own store and caches.
func (o *fixture) replica(t *testing.T) string {
	t.Helper()
	store := dbtest.Store(t, dbtest.PoolOf(t, o.pool.Config().ConnString()), &dbtest.Outbox{})
	return serve(t, o.newHandler(t, store, o.directory(t, store)))
}

func TestOneClickDeliveredToTwoServersCountsOnce(t *testing.T) {
	t.Parallel()
	o := setup(t)
	servers := []string{o.url, o.replica(t)}
	for range 5 {
		c := o.ask(t, twoApprovals)
		body := o.payload(t, bo, c, render.ActionApprove, nil)
		d := emulator.Delivery{Body: body, Header: o.emu.Sign([]byte(body), o.clock.now())}
		statuses := make([]int, 2)
		together(func(i int) { statuses[i] = deliver(t, servers[i], d) })
		require.ElementsMatch(t, []int{http.StatusOK, http.StatusUnauthorized}, statuses)
		o.trail(t, c.ticket, approvals.EventDecided)
	}
	require.Empty(t, o.ephemerals(bo))
}

func TestADoubleClickAtTwoServersDecidesOnce(t *testing.T) {
	t.Parallel()
	o := setup(t)
	servers := []string{o.url, o.replica(t)}
	c := o.ask(t, twoApprovals)
	// Each of the two clicks has its own trigger, and therefore its own signature.
	var presses []emulator.Delivery
	for range 2 {
		body := o.payload(t, bo, c, render.ActionApprove, nil)
		presses = append(presses, emulator.Delivery{Body: body, Header: o.emu.Sign([]byte(body), o.clock.now())})
	}
	statuses := make([]int, 2)
	together(func(i int) { statuses[i] = deliver(t, servers[i], presses[i]) })
	require.Equal(t, []int{http.StatusOK, http.StatusOK}, statuses)
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventRefused)
	o.requireEphemeral(t, bo, "You have already decided")
}

// The first click completes the quorum, so the ticket is closed when the second arrives.
func TestDoubleClickSaysAlreadyDecided(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.requireEphemeral(t, bo, "You have already decided on this request, and each person counts once. To take your approval back, choose Stop…")
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventApproved, approvals.EventRefused)
}

func TestConcurrentApproveAndDenyDecideOnce(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	view := o.openDialog(t, bo, c)
	together(func(i int) {
		var err error
		if i == 0 {
			_, err = o.emu.Click(t.Context(), chen, c.channel, c.ts, render.ActionApprove, true)
		} else {
			_, err = o.emu.SubmitView(t.Context(), bo, view, map[string]map[string]string{"reason": {"v": "not before the audit"}})
		}
		if err != nil {
			t.Error(err)
		}
	})
	require.Len(t, o.ticket(t, c.ticket).Decisions, 1)
	end := map[approvals.State]approvals.EventType{approvals.Approved: approvals.EventApproved, approvals.Denied: approvals.EventDenied}
	o.trail(t, c.ticket, approvals.EventDecided, end[o.ticket(t, c.ticket).State], approvals.EventRefused)
}

func TestAClickCountsEvenIfItsConnectionBreaks(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	hold := dbtest.Hold(t, o.pool, `SELECT 1 FROM tickets WHERE id = $1 FOR UPDATE`, c.ticket)

	body := o.payload(t, bo, c, render.ActionApprove, nil)
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	done := make(chan error, 1)
	go func() {
		_, err := o.emu.SendRaw(ctx, emulator.Raw{Body: body, Sign: true})
		done <- err
	}()
	o.awaitBlocked(t)
	hangUp()
	require.Error(t, <-done, "the client has disconnected")
	require.NoError(t, hold.Rollback(t.Context()))
	dbtest.Eventually(t, "the click counts", func() bool { return o.ticket(t, c.ticket).State == approvals.Approved })
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventApproved)
}

// awaitBlocked waits until a transaction waits for a lock.
func (o *fixture) awaitBlocked(t *testing.T) {
	t.Helper()
	dbtest.Eventually(t, "a click waits for the ticket", func() bool { return o.blocked(t) > 0 })
}

// blocked counts the transactions that wait for a lock.
func (o *fixture) blocked(t *testing.T) (n int) {
	t.Helper()
	err := o.admin(t).QueryRow(t.Context(), `SELECT count(*) FROM pg_stat_activity
		WHERE datname = current_database() AND wait_event_type = 'Lock'`).Scan(&n)
	require.NoError(t, err)
	return n
}
