package jobs_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/jobs"
	"countersign/policy"
	"countersign/test/jobstest"
)

// reports records that a process runs with a configuration.
func (w *world) reports(n string, config *policy.Config) {
	w.TB.Helper()
	p := execution.Process{ID: "prc_" + strings.Repeat(n, 32), Host: "host-" + n, PID: 1, Version: "1", Works: true, Config: config.Digest}
	require.NoError(w.TB, w.Store.ReportProcess(w.TB.Context(), p))
}

// laggard starts a runner that keeps the current configuration until it is told to catch up.
func (w *world) laggard() (behind func(*jobs.Config), catchUp func()) {
	old, caughtUp := w.Config.Load(), make(chan struct{})
	return func(c *jobs.Config) {
		c.Policy = func() *policy.Config {
			select {
			case <-caughtUp:
				return w.Config.Load()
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
		before, after func(*jobstest.Shape)
	}{
		"its upstream is new":     {"", func(*jobstest.Shape) {}, func(s *jobstest.Shape) { s.Name = "ledger" }},
		"its upstream is another": {"", func(*jobstest.Shape) {}, func(s *jobstest.Shape) { s.Credential = "env:OTHER_TOKEN" }},
		"it was denied":           {"", func(s *jobstest.Shape) { s.Denied = true }, func(s *jobstest.Shape) { s.Denied = false }},
		"people were asked":       {"GET", func(s *jobstest.Shape) { s.Asked = true }, func(s *jobstest.Shape) { s.Asked = false }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, c.before)
			behind, catchUp := w.laggard()
			w.reports("1", w.Config.Load())
			w.Run(behind)
			w.Reload(c.after)
			w.reports("2", w.Config.Load())

			id := w.Submit(jobstest.Call{Method: c.method}).ID
			if c.method == "" {
				w.Decide(id, "ana", approvals.Approve)
			}
			dbtest.Eventually(t, "the call has been put off", func() bool {
				return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1`, id) > 1
			})
			require.Equal(t, approvals.Approved, w.Ticket(id).State)
			catchUp()
			w.AwaitState(id, approvals.Succeeded)
			require.Equal(t, 1, w.Upstream.CallsOf(id))
		})
	}
}

func TestAStricterConfigurationStopsACallThatOthersWouldMake(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.reports("1", w.Config.Load())
	id := w.approved(jobstest.Call{}).ID
	w.Reload(func(s *jobstest.Shape) { s.Denied = true })
	w.reports("2", w.Config.Load())
	w.Run()
	w.AwaitState(id, approvals.Failed)
	require.Empty(t, w.Upstream.Requests())
}

func TestE2EOutdatedProcessDoesNotRecountApprovals(t *testing.T) {
	t.Parallel()
	w := setup(t, quorumOfTwo, func(s *jobstest.Shape) { s.Stage = ", escalate: [{after: 1s, to: [hal], mode: add}]" })
	behind, catchUp := w.laggard()
	w.reports("1", w.Config.Load())
	id := w.approved(jobstest.Call{}).ID
	w.Reload(func(s *jobstest.Shape) { s.Members = "bo, chen" })
	w.reports("2", w.Config.Load())
	w.Decide(id, "bo", approvals.Approve) // it records that ana's approval has lapsed

	w.Run(behind, jobstest.Sweeping)
	dbtest.Eventually(t, "the escalation is put off", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'escalate' AND metadata ? 'snoozes'`) > 0
	})
	catchUp()
	w.Await(id, "escalated", func(x approvals.Ticket) bool { return x.Tiers[0] == 1 })
	require.Zero(t, jobstest.Count(w.RequireWhole(id), approvals.EventApprovalRestored))
	require.Empty(t, w.Upstream.Requests())
}

func TestE2EOutdatedProcessDoesNotReopenAnApprovedCall(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{}).ID
	w.Reload(func(s *jobstest.Shape) { s.Members = "bo, chen" })
	behind, catchUp := w.laggard()
	w.reports("1", w.Config.Load())
	w.Reload(func(s *jobstest.Shape) { s.Members = "ana, bo" })
	w.reports("2", w.Config.Load())

	w.Run(behind)
	dbtest.Eventually(t, "the call has been put off", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute'`) > 1
	})
	catchUp()
	w.AwaitState(id, approvals.Succeeded)
	require.Zero(t, jobstest.Count(w.RequireWhole(id), approvals.EventApprovalLapsed))
}

func TestOutdatedProcessRefusesAnApprovalThatRestoresAnother(t *testing.T) {
	t.Parallel()
	w := setup(t, quorumOfTwo)
	old := w.Config.Load()
	w.reports("1", old)
	id := w.approved(jobstest.Call{}).ID
	w.Reload(func(s *jobstest.Shape) { s.Members = "bo, chen" })
	w.reports("2", w.Config.Load())
	ticket := w.Decide(id, "bo", approvals.Approve) // it records that ana's approval has lapsed

	w.reports("1", old) // the store is that of the old process
	dbtest.Eventually(t, "the process knows that it is outdated", func() bool {
		return w.Store.LookAtLog(t.Context()) == nil && w.Store.Outdated(old.Digest)
	})
	chen := actions.User{Actor: approvals.Actor{Kind: approvals.ActorPerson, Name: "chen"}, Config: old, Status: w.Store}
	vote := actions.Vote{Decision: approvals.Decision{Verdict: approvals.Approve, Digest: ticket.Digest}}
	ticket.Decisions = ticket.Decisions[:1] // so that the lapsed approval has a free place
	_, err := chen.Decide(vote)(ticket, jobstest.WallClock())
	require.ErrorContains(t, err, "different configurations")
	chen.Config = w.Config.Load()
	_, err = chen.Decide(vote)(ticket, jobstest.WallClock())
	require.NoError(t, err)
}

// A snoozed job keeps going to the same process, so only a new job can reach the one that has the caller.
func TestE2EPostponedCallIsOfferedToAProcessThatStartsLater(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{}).ID
	complete := w.Config.Load()
	w.Reload(func(s *jobstest.Shape) { s.Caller = "other-bot" })
	lacking := w.Runner()
	lacking.PostponeBriefly()
	w.StartRunner(lacking)
	const ofCall = `SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1`
	dbtest.Eventually(t, "the job has been snoozed for some seconds", func() bool {
		return w.Number(ofCall+` AND metadata ? 'snoozes' AND attempted_at > created_at + interval '3 seconds'`, id) == 1
	})
	offers := w.Number(ofCall, id)

	w.reports("1", w.Config.Load())
	w.reports("2", complete)
	dbtest.Eventually(t, "the call is offered again", func() bool { return w.Number(ofCall, id) > offers })
	w.Run(func(c *jobs.Config) { c.Policy = func() *policy.Config { return complete } })
	w.AwaitState(id, approvals.Succeeded)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}
