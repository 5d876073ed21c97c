package audit_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

var runCaller = approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot"}

// approvedRun returns the trail of a run for one call that ana and bo approved, and a call that it covers.
func approvedRun() (run *story, call approvals.Submission, plan approvals.Plan) {
	call, plan = submission()
	run, runPlan, id := &story{now: at}, plan, approvals.TicketID(uuid.UUID{1})
	runPlan.Rule, runPlan.Run = "deploy", &approvals.RunScope{
		Name: "deploy", MaxDuration: 10 * time.Minute, MaxCalls: 1, Digest: "scope",
		Covers: []approvals.RunCover{{Rule: plan.Rule, Upstreams: []string{call.Call.Upstream}, Methods: []string{call.Call.Method}}},
	}
	run.write(must(approvals.Submit(approvals.Submission{ID: id, Caller: call.Caller, Call: approvals.RunRequest{}.Call("deploy")}, runPlan, directory, at)))
	for stage, name := range []string{"ana", "bo"} {
		run.write(must(run.ticket.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: name, Via: "slack"},
			approvals.Decision{Person: name, Verdict: approvals.Approve, Stage: stage, Digest: run.ticket.Digest}, directory, at)))
	}
	call.ID, plan.InRun = approvals.TicketID(uuid.UUID{2}), &approvals.RunRef{ID: id, Name: "deploy", Digest: "scope"}
	return run, call, plan
}

// newRunStory is a run that covered one call, which was sent. Its command then exited.
func newRunStory() grantStory {
	run, call, plan := approvedRun()
	run.write(must(run.ticket.StartRun(runCaller, approvals.RunStart{}, directory, run.ticket.Plan, at)))
	counted, covered := run.ticket.UseRun(must(approvals.Accept(call, plan, directory)), at)
	run.write(counted)
	use := &story{now: at}
	use.write(covered.Open(at))
	use.write(must(use.ticket.Claim("w1", directory, plan, at)))
	use.write(must(use.ticket.BeginExecution(1, "w1", use.ticket.Digest, directory, plan, at.Add(time.Minute))))
	run.write(must(run.ticket.FinishRun(runCaller, 0, 0, at.Add(2*time.Minute))))
	return grantStory{run, use}
}

func TestCallsAreCheckedAgainstTheirRun(t *testing.T) {
	t.Parallel()
	g := newRunStory()
	report := evidenceOfTickets(g.owner, g.use).verify(t)
	require.Empty(t, report.Findings)
	require.EqualValues(t, 1, report.GrantUses)
	last := g.use.entries[len(g.use.entries)-1]
	receipt := audit.NewReceipt(g.use.ticket, last.Event, last.Hash).Grant
	require.Equal(t, []string{g.owner.ticket.ID, "deploy"}, []string{receipt.ID, receipt.Run})

	for want, tamper := range map[string]func(grantStory){
		"outside the scope of its run": func(g grantStory) {
			g.use.rewrite(approvals.EventCreated, func(e *approvals.Event) { e.Data.Created.Plan.Rule = "other" })
		},
		"has another scope": func(g grantStory) {
			g.use.rewrite(approvals.EventCreated, func(e *approvals.Event) { e.Data.Created.Upstream = "vault" })
		},
		"had ended when the call was sent": func(g grantStory) {
			g.use.rewrite(approvals.EventExecuting, func(e *approvals.Event) { e.At = at.Add(3 * time.Minute) })
		},
		"another scope than was approved": func(g grantStory) {
			g.owner.rewrite(approvals.EventExecuting, editGrant(func(g *approvals.Grant) { g.Terms.Calls = 5 }))
		},
		"the run lacks the quorum": func(g grantStory) {
			g.owner.rewrite(approvals.EventExecuting, editGrant(func(g *approvals.Grant) { g.Approvals = g.Approvals[:1] }))
		},
		"not with the exit status 0": func(g grantStory) {
			g.owner.rewrite(approvals.EventSucceeded, func(e *approvals.Event) { e.Data.ExitStatus = new(1) })
		},
	} {
		g := newRunStory()
		tamper(g)
		require.Contains(t, fmt.Sprint(findingsOf(evidenceOfTickets(g.owner, g.use).verify(t))), want)
	}
}

// The verifier is written apart from the domain, so it serves as the oracle for every order of a run's steps.
func TestEveryOrderOfARunsStepsVerifies(t *testing.T) {
	t.Parallel()
	run, call, plan := approvedRun()
	accepted := must(approvals.Accept(call, plan, directory))
	start := func(nonce string) func(approvals.Ticket, time.Time) (approvals.Transition, error) {
		return func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.StartRun(runCaller, approvals.RunStart{Nonce: nonce}, directory, t.Plan, now)
		}
	}
	steps := []func(approvals.Ticket, time.Time) (approvals.Transition, error){
		start("a"), start("b"),
		func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			tr, _ := t.UseRun(accepted, now)
			return tr, nil
		},
		func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.EndGrant(runCaller, approvals.GrantEnd{State: approvals.GrantRevoked}, directory, now)
		},
		func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.FinishRun(runCaller, 0, 0, now)
		},
		func(t approvals.Ticket, now time.Time) (approvals.Transition, error) { return t.Abandon(t.Epoch, now) },
		func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.Cancel(runCaller, "", now)
		},
		func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.Claim("w1", directory, t.Plan, now)
		},
	}
	ends := map[approvals.RunEnd]bool{}
	var walk func(ticket approvals.Ticket, events []approvals.Event, now time.Time, left int)
	walk = func(ticket approvals.Ticket, events []approvals.Event, now time.Time, left int) {
		require.Empty(t, audit.Judge(events))
		require.NotEqual(t, "w1", ticket.Worker, "no worker sends a run")
		if ends[ticket.RunEnd(now)] = true; ticket.State == approvals.Succeeded {
			require.Equal(t, approvals.RunExited, ticket.RunEnd(now))
		}
		if left == 0 {
			return
		}
		for _, step := range steps {
			if tr, _ := step(ticket, now); !tr.Empty() {
				walk(tr.Ticket, slices.Concat(events, tr.Events), now, left-1)
			}
		}
		walk(ticket, events, now.Add(10*time.Minute), left-1)
	}
	var events []approvals.Event
	for _, e := range run.entries {
		events = append(events, e.Event)
	}
	walk(run.ticket, events, at, 5)
	require.Len(t, ends, 6, "running, exited, lost, stopped, and both limits")
}
