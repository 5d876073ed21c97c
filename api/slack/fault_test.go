package slack_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/api/slack"
	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// outage makes the database unreachable, and returns a function that restores it.
func (o *fixture) outage(t *testing.T) (restore func()) {
	t.Helper()
	admin, name := superuser(t, dbtest.ClusterURL(t)), o.pool.Config().ConnConfig.Database
	allow := func(word string) {
		_, err := admin.Exec(t.Context(), `ALTER DATABASE `+pgx.Identifier{name}.Sanitize()+` ALLOW_CONNECTIONS `+word)
		require.NoError(t, err, "allow connections: %s", word)
	}
	allow("false")
	_, err := admin.Exec(t.Context(), `SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = $1`, name)
	require.NoError(t, err, "end all sessions")
	return func() {
		allow("true")
		o.pool.Reset()
	}
}

func TestE2EDatabaseOutageFailsClickCleanly(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	view := o.openDialog(t, chen, c)
	restore := o.outage(t)
	require.NotEmpty(t, o.click(t, bo, c, render.ActionApprove).Warning)
	require.Equal(t, http.StatusServiceUnavailable, o.newest(t).Status)
	require.NotEmpty(t, o.click(t, bo, c, render.ActionDeny).Warning)
	seen := o.giveReason(t, chen, view, "not before the audit")
	require.NotEmpty(t, seen.Warning)
	require.False(t, seen.Closed, "what was typed is still there")
	require.Len(t, o.emu.Warnings(bo), 2)
	restore()

	dbtest.Eventually(t, "the database is back", func() bool { return o.store.Ready(t.Context()) == nil })
	o.trail(t, c.ticket)
	require.Zero(t, o.finishAll(t), "a request that was not stored is not finished later")
	// The search for the same call can still fail. That click opens the full view, and decides nothing.
	dbtest.Eventually(t, "a click approves again", func() bool {
		o.click(t, bo, c, render.ActionApprove)
		ticket, err := o.store.Ticket(t.Context(), tickets.Ref{ID: c.ticket})
		return err == nil && ticket.State == approvals.Approved
	})
	want := []approvals.EventType{approvals.EventDecided, approvals.EventApproved}
	if len(o.ticket(t, c.ticket).Viewers) > 0 {
		want = slices.Insert(want, 0, approvals.EventViewed)
	}
	o.trail(t, c.ticket, want...)
}

// locked locks a ticket as a slow transaction would, so a click is stored but not decided.
func (o *fixture) locked(t *testing.T, id string) (release func()) {
	t.Helper()
	tx, err := superuser(t, o.pool.Config().ConnString()).Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), `SELECT 1 FROM tickets WHERE id = $1 FOR UPDATE`, id)
	require.NoError(t, err)
	return func() { require.NoError(t, tx.Rollback(t.Context())) }
}

// shortBudget gives the handler a short budget.
func shortBudget(c *slack.Config) { c.Budget = dbtest.Stretch(2 * time.Second) }

// finishAll finishes the stored requests, as Work does, and returns their number.
func (o *fixture) finishAll(t *testing.T) int {
	t.Helper()
	due, err := o.store.DueInbound(t.Context(), 0, 100)
	require.NoError(t, err)
	for _, in := range due {
		require.NoError(t, o.handler.Finish(t.Context(), in))
	}
	return len(due)
}

// timingOut makes the transaction of each click time out at once, so that a test need not wait for the ack budget.
func (o *fixture) timingOut(t *testing.T) (release func()) {
	t.Helper()
	o.execAsSuperuser(t, `CREATE FUNCTION too_slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE query_canceled; END'`)
	o.execAsSuperuser(t, `CREATE TRIGGER too_slow BEFORE UPDATE ON slack_inbound FOR EACH ROW EXECUTE FUNCTION too_slow()`)
	return func() { o.execAsSuperuser(t, `DROP FUNCTION too_slow CASCADE`) }
}

func TestE2EClickOnALockedTicketIsAcknowledged(t *testing.T) {
	t.Parallel()
	o := setup(t, shortBudget)
	c := o.ask(t, twoApprovals)
	release := o.locked(t, c.ticket)
	o.mustClick(t, bo, c, render.ActionApprove)
	dbtest.Eventually(t, "bo is asked to wait", func() bool { return len(o.ephemerals(bo)) == 1 })
	release()
	require.Equal(t, 1, o.finishAll(t))
	o.trail(t, c.ticket, approvals.EventDecided)
}

func TestE2ESlowClickIsAcknowledgedAndFinishedOnce(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, twoApprovals)
	view := o.openDialog(t, chen, c)
	release := o.timingOut(t)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.requireEphemeral(t, bo, "Countersign is still checking this")
	o.mustClick(t, dev, c, render.ActionApprove)
	seen := o.giveReason(t, chen, view, "not before the audit")
	require.Empty(t, seen.Warning)
	require.Contains(t, o.shownTo(t, chen), "Countersign is still checking this")
	o.mustClick(t, chen, c, render.ActionAsk)
	require.Equal(t, http.StatusUnauthorized, o.sendRaw(t, replayOf(o.newest(t))).Status, "a replay of what is not done yet is none the less one")
	release()

	o.trail(t, c.ticket)
	require.Equal(t, 4, o.finishAll(t))
	require.Zero(t, o.finishAll(t), "and then there is nothing left")
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventRefused, approvals.EventDecided, approvals.EventDenied, approvals.EventRefused)
	require.Contains(t, o.ephemerals(bo), "Done: your approval was counted. Request: PUT /customers/42 ("+c.ticket+").")
	require.Contains(t, o.ephemerals(dev)[1], "You are not an approver")
	require.Contains(t, o.shownTo(t, chen), "was counted. Request: ", "the modal says it")
	require.Contains(t, o.ephemerals(chen)[1], "already closed: denied", "the question came after that")
}

// A process may die after it stores a request and before it decides.
func TestE2EARequestOfAProcessThatDiedIsFinishedOnce(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, twoApprovals)
	key := strings.Repeat("ab", 32)
	fresh, err := o.store.TakeInbound(t.Context(), slackstate.Inbound{
		Key: key, Kind: "interaction", Transport: "http", Body: []byte(o.payload(t, bo, c, render.ActionApprove, nil)),
	})
	require.NoError(t, err)
	require.True(t, fresh)
	o.trail(t, c.ticket)
	_, err = o.admin(t).Exec(t.Context(), `UPDATE slack_inbound SET at = at - interval '15 seconds'`) // a worker takes only older requests
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	for range 2 {
		workers.Go(func() { o.handler.Work(ctx) })
	}
	dbtest.Eventually(t, "a worker finishes it", func() bool { return o.inbound(t, key) == "counted" })
	stop()
	workers.Wait()
	o.trail(t, c.ticket, approvals.EventDecided)
	require.NoError(t, o.handler.Finish(t.Context(), slackstate.Inbound{
		Key: key, Kind: "interaction", Transport: "http", At: o.clock.now(), Body: []byte(o.payload(t, bo, c, render.ActionApprove, nil)),
	}), "a zombie that comes late")
	o.trail(t, c.ticket, approvals.EventDecided)
}

// inbound returns a request's outcome, or "" if it is not done.
func (o *fixture) inbound(t *testing.T, key string) (outcome string) {
	t.Helper()
	require.NoError(t, o.pool.QueryRow(t.Context(), `SELECT outcome FROM slack_inbound WHERE replay_key = $1`, key).Scan(&outcome))
	return outcome
}

// A request is applied once, whether the handler or a worker finishes it first.
func TestHandlerAndWorkerRaceDecidesOnce(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, twoApprovals)
	release := o.locked(t, c.ticket)
	done := make(chan error, 1)
	go func() {
		_, err := o.emu.Click(t.Context(), bo, c.channel, c.ts, render.ActionApprove, true)
		done <- err
	}()
	o.awaitBlocked(t)
	due, err := o.store.DueInbound(t.Context(), 0, 10)
	require.NoError(t, err)
	require.Len(t, due, 1)
	finished := make(chan error, 1)
	go func() { finished <- o.handler.Finish(t.Context(), due[0]) }()
	dbtest.Eventually(t, "both wait for the ticket", func() bool { return o.blocked(t) == 2 })
	release()
	require.NoError(t, <-done)
	require.NoError(t, <-finished)
	o.trail(t, c.ticket, approvals.EventDecided)
}

func TestE2ESlowModalIsAcknowledgedWithNotice(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]emulator.Fault{
		"slow":         {Kind: emulator.Slow, DelayMS: 60_000},
		"hanging":      {Kind: emulator.Hang},
		"broken":       {Kind: emulator.Drop},
		"rate limited": {Kind: emulator.RateLimited},
		"too late":     {Kind: emulator.ErrorReply, Error: "expired_trigger_id"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := setup(t, shortBudget)
			c := o.ask(t, oneApproval)
			fault.Method = "views.open"
			o.emu.AddFault(fault)
			seen := o.mustClick(t, bo, c, render.ActionDeny)
			require.Nil(t, seen.OpenedView)
			require.Eventually(t, func() bool { return len(o.ephemerals(bo)) > 0 }, longTimeout, 10*time.Millisecond, "the failure is reported")
			o.requireEphemeral(t, bo, "Please click Deny again")
			o.trail(t, c.ticket)
			o.openDialog(t, bo, c)
		})
	}
}

func TestE2ERefusalStandsIfReplyFails(t *testing.T) {
	t.Parallel()
	for _, kind := range []emulator.FaultKind{emulator.Drop, emulator.Hang, emulator.ServerError} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			o := setup(t, shortBudget)
			c := o.ask(t, oneApproval)
			o.emu.AddFault(emulator.Fault{Method: "response_url", Kind: kind})
			require.NotEmpty(t, o.click(t, dev, c, render.ActionApprove).Warning, "or they would take it for counted")
			require.Empty(t, o.ephemerals(dev))
			o.requireRefused(t, c.ticket, approvals.ActorStranger, dev, approvals.CodeNotApprover)
		})
	}
}

func TestE2EFailedReplyMakesSlackWarn(t *testing.T) {
	t.Parallel()
	o := setup(t, shortBudget)
	c := o.ask(t, oneApproval)
	o.mustClick(t, bo, c, render.ActionView) // caches bo's user data
	o.emu.AddFault(emulator.Fault{Method: "views.open", Kind: emulator.ServerError})
	o.emu.AddFault(emulator.Fault{Method: "response_url", Kind: emulator.Hang})
	require.NotEmpty(t, o.click(t, bo, c, render.ActionDeny).Warning, "neither a dialog nor a word: silence would look like success")
	o.trail(t, c.ticket, approvals.EventViewed)
	o.emu.SetOutage(true)
	o.mustClick(t, bo, c, render.ActionApprove) // an approval with cached user data needs no call to Slack
	o.trail(t, c.ticket, approvals.EventViewed, approvals.EventDecided, approvals.EventApproved)
}

func TestReplyGoesOnlyToSlackHosts(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	for _, target := range []string{"https://evil.example/", o.url + "/healthz", "http://169.254.169.254/", ""} {
		body := o.payload(t, dev, c, render.ActionApprove, set(target, "response_url"))
		require.Equal(t, http.StatusServiceUnavailable, o.send(t, body).Status, "%q: they are not told, so Slack is to warn them", target)
	}
	require.Empty(t, o.ephemerals(dev))
}
