package jobs_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/internal/actions"
	"countersign/jobs"
	"countersign/policy"
)

// reports records that a process runs with a configuration.
func (w *world) reports(n string, config *policy.Config) {
	w.tb.Helper()
	p := db.Process{ID: "prc_" + strings.Repeat(n, 32), Host: "host-" + n, PID: 1, Version: "1", Works: true, Config: config.Digest}
	require.NoError(w.tb, w.store.ReportProcess(w.tb.Context(), p))
}

// laggard starts a runner that keeps the current configuration until it is told to catch up.
func (w *world) laggard() (behind func(*jobs.Config), catchUp func()) {
	old, caughtUp := w.config.Load(), make(chan struct{})
	return func(c *jobs.Config) {
		c.Policy = func() *policy.Config {
			select {
			case <-caughtUp:
				return w.config.Load()
			default:
				return old
			}
		}
	}, func() { close(caughtUp) }
}

func TestE2EACallApprovedUnderANewConfigurationWaitsForAProcessThatHasIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		method        string
		before, after func(*shape)
	}{
		"its upstream is new":     {"", func(*shape) {}, func(s *shape) { s.name = "ledger" }},
		"its upstream is another": {"", func(*shape) {}, func(s *shape) { s.credential = "env:OTHER_TOKEN" }},
		"it was denied":           {"", func(s *shape) { s.denied = true }, func(s *shape) { s.denied = false }},
		"people were asked":       {"GET", func(s *shape) { s.asked = true }, func(s *shape) { s.asked = false }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, c.before)
			behind, catchUp := w.laggard()
			w.reports("1", w.config.Load())
			w.run(behind)
			w.reload(c.after)
			w.reports("2", w.config.Load())

			id := w.submit(call{method: c.method}).ID
			if c.method == "" {
				w.decide(id, "ana", approvals.Approve)
			}
			dbtest.Eventually(t, "the call has been put off", func() bool {
				return w.number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1`, id) > 1
			})
			require.Equal(t, approvals.Approved, w.ticket(id).State)
			catchUp()
			w.awaitState(id, approvals.Succeeded)
			require.Equal(t, 1, w.upstream.callsOf(id))
		})
	}
}

func TestAStricterConfigurationStopsACallThatOthersWouldMake(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.reports("1", w.config.Load())
	id := w.approved(call{}).ID
	w.reload(func(s *shape) { s.denied = true })
	w.reports("2", w.config.Load())
	w.run()
	w.awaitState(id, approvals.Failed)
	require.Empty(t, w.upstream.requests())
}

func TestE2EOutdatedProcessDoesNotRecountApprovals(t *testing.T) {
	t.Parallel()
	w := setup(t, quorumOfTwo, func(s *shape) { s.stage = ", escalate: [{after: 1s, to: [hal], mode: add}]" })
	behind, catchUp := w.laggard()
	w.reports("1", w.config.Load())
	id := w.approved(call{}).ID
	w.reload(func(s *shape) { s.members = "bo, chen" })
	w.reports("2", w.config.Load())
	w.decide(id, "bo", approvals.Approve) // it records that ana's approval has lapsed

	w.run(behind, sweeping)
	dbtest.Eventually(t, "the escalation is put off", func() bool {
		return w.number(`SELECT count(*) FROM river_job WHERE kind = 'escalate' AND metadata ? 'snoozes'`) > 0
	})
	catchUp()
	w.await(id, "escalated", func(x approvals.Ticket) bool { return x.Tiers[0] == 1 })
	require.Zero(t, count(w.requireWhole(id), approvals.EventApprovalRestored))
	require.Empty(t, w.upstream.requests())
}

func TestE2EOutdatedProcessDoesNotReopenAnApprovedCall(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(call{}).ID
	w.reload(func(s *shape) { s.members = "bo, chen" })
	behind, catchUp := w.laggard()
	w.reports("1", w.config.Load())
	w.reload(func(s *shape) { s.members = "ana, bo" })
	w.reports("2", w.config.Load())

	w.run(behind)
	dbtest.Eventually(t, "the call has been put off", func() bool {
		return w.number(`SELECT count(*) FROM river_job WHERE kind = 'execute'`) > 1
	})
	catchUp()
	w.awaitState(id, approvals.Succeeded)
	require.Zero(t, count(w.requireWhole(id), approvals.EventApprovalLapsed))
}

func TestOutdatedProcessRefusesAnApprovalThatRestoresAnother(t *testing.T) {
	t.Parallel()
	w := setup(t, quorumOfTwo)
	old := w.config.Load()
	w.reports("1", old)
	id := w.approved(call{}).ID
	w.reload(func(s *shape) { s.members = "bo, chen" })
	w.reports("2", w.config.Load())
	ticket := w.decide(id, "bo", approvals.Approve) // it records that ana's approval has lapsed

	w.reports("1", old) // the store is that of the old process
	dbtest.Eventually(t, "the process knows that it is outdated", func() bool {
		return w.store.LookAtLog(t.Context()) == nil && w.store.Outdated(old.Digest)
	})
	chen := actions.User{Actor: approvals.Actor{Kind: approvals.ActorPerson, Name: "chen"}, Config: old, Status: w.store}
	vote := actions.Vote{Decision: approvals.Decision{Verdict: approvals.Approve, Digest: ticket.Digest}}
	ticket.Decisions = ticket.Decisions[:1] // so that the lapsed approval has a free place
	_, err := chen.Decide(vote)(ticket, wallClock())
	require.ErrorContains(t, err, "different configurations")
	chen.Config = w.config.Load()
	_, err = chen.Decide(vote)(ticket, wallClock())
	require.NoError(t, err)
}

// A snoozed job keeps going to the same process, so only a new job can reach the one that has the caller.
func TestE2EPostponedCallIsOfferedToAProcessThatStartsLater(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(call{}).ID
	complete := w.config.Load()
	w.reload(func(s *shape) { s.caller = "other-bot" })
	lacking := w.runner()
	lacking.PostponeBriefly()
	w.startRunner(lacking)
	const ofCall = `SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1`
	dbtest.Eventually(t, "the job has been snoozed for some seconds", func() bool {
		return w.number(ofCall+` AND metadata ? 'snoozes' AND attempted_at > created_at + interval '3 seconds'`, id) == 1
	})
	offers := w.number(ofCall, id)

	w.reports("1", w.config.Load())
	w.reports("2", complete)
	dbtest.Eventually(t, "the call is offered again", func() bool { return w.number(ofCall, id) > offers })
	w.run(func(c *jobs.Config) { c.Policy = func() *policy.Config { return complete } })
	w.awaitState(id, approvals.Succeeded)
	require.Equal(t, 1, w.upstream.callsOf(id))
}
