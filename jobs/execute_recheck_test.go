package jobs_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/policy"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// quorumOfTwo is a policy stricter than the one of [shape]'s zero value.
func quorumOfTwo(s *jobstest.Shape) { s.Need = "{from: [security], approvals: 2}" }

// ends sets on_stale: end.
func ends(s *jobstest.Shape) { s.More = "on_stale: end" }

// last returns the last event of a type.
func last(tb testing.TB, events []approvals.Event, typ approvals.EventType) approvals.Event {
	tb.Helper()
	var found approvals.Event
	for _, e := range events {
		if e.Type == typ {
			found = e
		}
	}
	require.NotEmpty(tb, found.Type, "there is a %s", typ)
	return found
}

func TestRemovedApproverInvalidatesTheApproval(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{}).ID
	w.Reload(func(s *jobstest.Shape) { s.Members = "bo, chen" })
	w.Run()
	w.AwaitState(id, approvals.Pending)
	require.Empty(t, w.Upstream.Requests())
	require.Equal(t, "an approval is no longer valid (from ana)", last(t, w.RequireWhole(id), approvals.EventReopened).Data.Reason)
	w.Decide(id, "bo", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventApprovalLapsed, approvals.EventReopened,
		approvals.EventDecided, approvals.EventApproved, approvals.EventExecuting,
		approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

func TestE2EInvalidApprovalEndsTheTicketWithOnStaleEnd(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{Plan: func(p *approvals.Plan) { p.OnStale = approvals.StaleEnd }}).ID
	w.Reload(func(s *jobstest.Shape) { s.Members = "bo, chen" })
	w.Run()
	x := w.AwaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "approval_withdrawn", x.Problem.Code)
	require.Contains(t, x.Problem.Detail, "from ana")
	require.Equal(t, "approval_withdrawn", w.callbacks(id)[0].Data.Error.Code)
	require.Empty(t, w.Upstream.Requests())
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventApprovalLapsed, approvals.EventFailed, approvals.EventCallbackDelivered)
}

func TestE2EStricterPolicyIsMetBeforeTheCallIsMade(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		method  string
		change  func(*jobstest.Shape)
		approve []string // by whom it then is
	}{
		"the quorum is raised":    {"DELETE", quorumOfTwo, []string{"bo"}},
		"what was allowed, asked": {http.MethodGet, func(s *jobstest.Shape) { s.Asked = true }, []string{"bo"}},
		"others are asked":        {"DELETE", func(s *jobstest.Shape) { s.Need = "{from: [chen], approvals: 1}" }, []string{"chen"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			id := w.Submit(jobstest.Call{Method: test.method}).ID
			if test.method == "DELETE" {
				w.Decide(id, "ana", approvals.Approve)
			}
			w.Reload(test.change)
			w.Run()
			x := w.awaitTightened(id)
			require.Empty(t, w.Upstream.Requests())
			require.Equal(t, w.Config.Load().Digest, x.Plan.PolicyDigest)
			for _, person := range test.approve {
				require.Empty(t, w.Upstream.Requests(), "not before %s", person)
				w.Decide(id, person, approvals.Approve)
			}
			w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
			require.Equal(t, 1, w.Upstream.CallsOf(id))
			events := w.RequireWhole(id)
			require.Equal(t, 1, jobstest.Count(events, approvals.EventTightened))
			require.Contains(t, last(t, events, approvals.EventTightened).Data.Reason, "requires more than was approved")
		})
	}
}

// awaitTightened waits until a stricter policy has reopened a ticket.
func (w *world) awaitTightened(id string) approvals.Ticket {
	w.TB.Helper()
	return w.Await(id, "asked again", func(x approvals.Ticket) bool { return x.State == approvals.Pending && x.Plan.Round == 1 })
}

func TestE2EPolicyThatNowDeniesTheCallEndsIt(t *testing.T) {
	t.Parallel()
	raised := func(s *jobstest.Shape) { quorumOfTwo(s); ends(s) }
	for name, test := range map[string]struct {
		method string
		change func(*jobstest.Shape)
		end    bool // the ticket's own rule says so
	}{
		"a rule denies it":                      {"DELETE", func(s *jobstest.Shape) { s.Denied = true }, false},
		"the upstream is gone":                  {"DELETE", func(s *jobstest.Shape) { s.Name = "elsewhere" }, false},
		"stricter, and the ticket's rule ends":  {"DELETE", quorumOfTwo, true},
		"stricter, and today's rule ends":       {"DELETE", raised, false},
		"asked now, and the ticket's rule ends": {http.MethodGet, func(s *jobstest.Shape) { s.Asked = true }, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			id := w.Submit(jobstest.Call{Method: test.method, Plan: func(p *approvals.Plan) {
				if test.end {
					p.OnStale = approvals.StaleEnd
				}
			}}).ID
			if test.method == "DELETE" {
				w.Decide(id, "ana", approvals.Approve)
			}
			w.Reload(test.change)
			w.blockStrandedCheck()
			w.Run()
			x := w.Await(id, "failed", func(x approvals.Ticket) bool {
				return x.State == approvals.Failed && x.CallbackState != approvals.CallbackPending
			})
			require.Equal(t, "policy_tightened", x.Problem.Code)
			require.Equal(t, "policy_tightened", w.callbacks(id)[0].Data.Error.Code)
			require.Empty(t, w.Upstream.Requests())
			require.Zero(t, jobstest.Claims(w.RequireWhole(id)))
		})
	}
}

func TestE2EDecisionsThatMeetTheStricterPolicyTooAreEnough(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*jobstest.Shape){
		"each by name":       func(s *jobstest.Shape) { s.Need = "{from: [ana], approvals: 1}, {from: [bo], approvals: 1}" },
		"by one of a group":  func(s *jobstest.Shape) { s.Need = "{from: [bo], approvals: 1}, {from: [security], approvals: 1}" },
		"one would do":       func(s *jobstest.Shape) { s.Need = "" },
		"only other people":  func(s *jobstest.Shape) { s.Members = "ana, bo, dora" },
		"allowed by today's": func(s *jobstest.Shape) { s.Name, s.More = "billing", "expires_in: 2h" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, quorumOfTwo)
			id := w.Submit(jobstest.Call{}).ID
			w.Decide(id, "ana", approvals.Approve)
			w.Decide(id, "bo", approvals.Approve)
			w.Reload(change)
			w.Run()
			w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
			require.Equal(t, 1, w.Upstream.CallsOf(id))
			require.Zero(t, jobstest.Count(w.RequireWhole(id), approvals.EventTightened))
		})
	}
}

func TestE2EShorterExecuteWithinApplies(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{}).ID
	w.Reload(func(s *jobstest.Shape) { s.More = "execute_within: 1s" })
	dbtest.Eventually(t, "today's time to execute is over", func() bool {
		return w.Number(`SELECT count(*) FROM tickets WHERE id = $1 AND approved_at < clock_timestamp() - interval '1100 ms'`, id) == 1
	})
	w.Run()
	x := w.AwaitTold(id, approvals.Expired, approvals.CallbackDelivered)
	require.Equal(t, "approval_stale", x.Problem.Code)
	require.Empty(t, w.Upstream.Requests())
	w.RequireWhole(id)
}

// claimed reports whether a ticket has ever been claimed. It is asked by the runner, which
// outlives the test by a little.
func (w *world) claimed(id string) bool {
	x, err := w.Store.Ticket(context.WithoutCancel(w.TB.Context()), tickets.Ref{ID: id})
	return err == nil && x.Epoch > 0
}

// swapping changes the policy between a ticket's claim and its send intent.
func (w *world) swapping(id string, change func(*jobstest.Shape)) func(*jobs.Config) {
	w.TB.Helper()
	next := w.Shape
	change(&next)
	before, after := w.Config.Load(), next.Config(w.TB)
	return func(c *jobs.Config) {
		c.Policy = func() *policy.Config {
			if w.claimed(id) {
				return after
			}
			return before
		}
	}
}

func TestE2ECallerThatGoesMissingBetweenClaimAndIntentPostponesTheCall(t *testing.T) {
	t.Parallel()
	w := setup(t, inTwoSteps)
	id := w.approved(jobstest.Call{}).ID
	lacking := w.Runner(w.swapping(id, func(s *jobstest.Shape) { s.Caller = "other-bot" }))
	require.NoError(t, lacking.Start(t.Context()))
	w.Await(id, "released", func(x approvals.Ticket) bool { return x.Epoch == 1 && x.State == approvals.Approved })
	settle.Wait(w.TB, w.URL)
	require.Empty(t, w.Upstream.Requests())
	w.Halt(lacking)
	w.Run(jobstest.Sweeping)
	w.Await(id, "succeeded", func(x approvals.Ticket) bool { return x.State == approvals.Succeeded })
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}

func TestE2EPolicyChangeBetweenClaimAndIntentApplies(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*jobstest.Shape)
		state  approvals.State
		code   string // of the problem
	}{
		"stricter":               {quorumOfTwo, approvals.Pending, ""},
		"the approver has left":  {func(s *jobstest.Shape) { s.Members = "bo, chen" }, approvals.Pending, ""},
		"stricter, and it ends":  {func(s *jobstest.Shape) { quorumOfTwo(s); ends(s) }, approvals.Failed, "policy_tightened"},
		"denied":                 {func(s *jobstest.Shape) { s.Denied = true }, approvals.Failed, "policy_tightened"},
		"the upstream is gone":   {func(s *jobstest.Shape) { s.Name = "elsewhere" }, approvals.Failed, "policy_tightened"},
		"another address":        {func(s *jobstest.Shape) { s.Upstream = "http://127.0.0.1:1" }, approvals.Failed, "binding_violation"},
		"another credential":     {func(s *jobstest.Shape) { s.Credential = "env:OTHER_TOKEN" }, approvals.Failed, "binding_violation"},
		"nothing that is theirs": {func(s *jobstest.Shape) { s.More = "expires_in: 2h" }, approvals.Succeeded, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, inTwoSteps)
			id := w.approved(jobstest.Call{}).ID
			w.Run(w.swapping(id, test.change))
			x := w.Await(id, string(test.state), func(x approvals.Ticket) bool { return x.Epoch == 1 && x.State == test.state })
			settle.Wait(w.TB, w.URL)
			events := w.RequireWhole(id)
			require.Equal(t, 1, jobstest.Claims(events))
			if test.state == approvals.Succeeded {
				require.Equal(t, 1, w.Upstream.CallsOf(id))
				return
			}
			require.Empty(t, w.Upstream.Requests())
			require.Zero(t, jobstest.Count(events, approvals.EventExecuting))
			if test.code != "" {
				require.Equal(t, test.code, x.Problem.Code)
			}
		})
	}
}

func TestUpstreamChangedOnlyDuringTheClaimIsNotCalled(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{}).ID
	as := w.Config.Load()
	other := jobstest.Serve(t)
	wrong := w.Shape
	wrong.Upstream = other.URL()
	inBetween := wrong.Config(t)
	w.Run(func(c *jobs.Config) {
		c.Policy = func() *policy.Config { // in between until the claim, as it was from then on
			if w.claimed(id) {
				return as
			}
			return inBetween
		}
	})
	x := w.AwaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "binding_violation", x.Problem.Code)
	require.Empty(t, other.Requests())
	require.Empty(t, w.Upstream.Requests())
}

func TestE2EUnknownCallIsNotRetriedUnderAStricterPolicy(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*jobstest.Shape)
		code   string
	}{
		"stricter":              {quorumOfTwo, "policy_tightened"},
		"denied":                {func(s *jobstest.Shape) { s.Denied = true }, "policy_tightened"},
		"the approver has left": {func(s *jobstest.Shape) { s.Members = "bo, chen" }, "approval_withdrawn"},
		"shorter":               {func(s *jobstest.Shape) { s.More = "execute_within: 1s" }, "approval_stale"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, func(s *jobstest.Shape) { s.Idempotent, s.Timeout = true, 1200*time.Millisecond })
			w.Upstream.Hangs()
			w.Run()
			id := w.approved(jobstest.Call{}).ID
			jobstest.Receive(t, "the first try", w.Upstream.Got)
			w.Reload(test.change)
			x := w.AwaitTold(id, approvals.OutcomeUnknown, approvals.CallbackDelivered)
			require.Equal(t, test.code, x.Problem.Code)
			settle.Wait(w.TB, w.URL)
			require.Equal(t, 1, w.Upstream.CallsOf(id))
			w.RequireWhole(id)
		})
	}
}

// Only hal may bypass the stages.
func TestE2EBreakGlassIsValidWhileThePolicyAllowsIt(t *testing.T) {
	t.Parallel()
	mayBreak := func(s *jobstest.Shape) { s.More = "break_glass: {from: [hal]}" }
	for name, test := range map[string]struct {
		change func(*jobstest.Shape)
		state  approvals.State
	}{
		"and it lets it":          {func(s *jobstest.Shape) { quorumOfTwo(s) }, approvals.Succeeded},
		"nobody may bypass now":   {func(s *jobstest.Shape) { s.More = "" }, approvals.Pending},
		"somebody else may now":   {func(s *jobstest.Shape) { s.More = "break_glass: {from: [gil]}" }, approvals.Pending},
		"the call is denied now":  {func(s *jobstest.Shape) { s.Denied = true }, approvals.Failed},
		"the policy is unchanged": {func(*jobstest.Shape) {}, approvals.Succeeded},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, mayBreak)
			id := w.Submit(jobstest.Call{}).ID
			dir := w.Config.Load().Directory()
			w.Advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
				d := approvals.Decision{Person: "hal", Verdict: approvals.GlassBroken, Comment: "it burns", Digest: x.Digest}
				return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "hal", Via: "slack"}, d, dir, now)
			})
			w.Reload(test.change)
			w.Run()
			w.AwaitState(id, test.state)
			settle.Wait(w.TB, w.URL)
			calls := 0
			if test.state == approvals.Succeeded {
				calls = 1
			}
			require.Equal(t, calls, w.Upstream.CallsOf(id))
			require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), approvals.EventGlassBroken))
		})
	}
}
