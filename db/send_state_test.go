package db_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/reports"
	"countersign/db/tickets"
)

func endsWith(kind approvals.OutcomeKind) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.FinishExecution(x.Epoch, x.Worker, approvals.Outcome{Kind: kind, Problem: &approvals.Problem{Code: "no_response", Detail: "none"}}, now)
	}
}

func TestViewsSayWhetherACallWasSent(t *testing.T) {
	t.Parallel()
	f, dora := setup(t), approvals.Actor{Kind: approvals.ActorPerson, Name: "dora", Via: "api", Ref: "key"}
	approve := []tickets.Decide{votes("ana", approvals.Approve, directory)}
	begin := slices.Concat(approve, []tickets.Decide{claims(directory, asSubmitted), begins(directory, asSubmitted)})
	play := func(first []tickets.Decide, then ...tickets.Decide) string {
		return f.advance(t, f.submit(t, plan(stage(1))).ID, slices.Concat(first, then)...).ID
	}
	refused := play(begin, endsWith(approvals.NotSent))
	sent := play(begin, verbs["FinishExecution"].do)
	lost := play(begin, endsWith(approvals.Unknown))
	resolved := play(begin, endsWith(approvals.Unknown), func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Resolve(dora, true, "it is booked", now)
	})
	stopped := play(approve, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(dora, "wrong amount", now)
	})

	conn := asRole(t, f.url, "countersign_auditor")
	require.ElementsMatch(t, []string{
		refused + " not_sent f", sent + " sent t", lost + " unknown t", resolved + " sent t dora it is booked", stopped + " not_sent f dora wrong amount",
	}, queryTexts(t, conn, `SELECT concat_ws(' ', ticket, send_state, sent_at IS NOT NULL, CASE ended_by_kind WHEN 'person' THEN ended_by END, reason)
		FROM audit.outcomes JOIN audit.tickets USING (ticket)`))
	require.ElementsMatch(t, []string{sent, lost, resolved}, queryTexts(t, conn, `SELECT ticket FROM audit.approvals`))

	listed, err := f.store.Tickets(t.Context(), tickets.Filter{Limit: 10}) // a list does not use the ticket cache
	require.NoError(t, err)
	endings := map[string]string{}
	for _, x := range listed {
		if x.Ending != nil {
			require.Equal(t, dora, x.Ending.By)
			endings[x.ID] = x.Ending.Reason
		}
	}
	require.Equal(t, map[string]string{resolved: "it is booked", stopped: "wrong amount"}, endings)

	super := superuser(t, f.url)
	entered(t, super)
	for _, s := range []reports.Selection{{}, {Ticket: refused}} {
		require.Empty(t, verify(t, exported(t, f, s)).Findings)
	}
	exec(t, super, `SET session_replication_role = replica; UPDATE tickets SET result = NULL, state = 'failed', problem = '{"code": "x", "detail": "x"}' WHERE result IS NOT NULL`)
	requireFinding(t, verify(t, exported(t, f, reports.Selection{})), `audit.outcomes: send_state is "not_sent"`, "a hidden send")
}

// Releases before 0.4.0 recorded no lapses. Their tallies and reopenings still show which approvals counted.
func TestApprovalsOfOldTicketsCountAsTheirEventsSay(t *testing.T) {
	t.Parallel()
	f, gone := setup(t), leaving(directory, "bo")
	cancel := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: x.Caller}, "", now)
	}
	approved := []tickets.Decide{votes("ana", approvals.Approve, directory), votes("bo", approvals.Approve, directory)}
	play := func(then ...tickets.Decide) string {
		return f.advance(t, f.submit(t, plan(stage(2))).ID, slices.Concat(approved, then)...).ID
	}
	whole, reopened, replaced := play(cancel), play(reassesses(gone), cancel), play(reassesses(gone), votes("chen", approvals.Approve, gone), cancel)
	require.ElementsMatch(t, []string{whole, reopened + " {2}", replaced + " {2}"},
		queryTexts(t, superuser(t, f.url), `SELECT concat_ws(' ', id, uncounted_approvals(id)) FROM tickets`))
}

func TestViewsNameWhoStoppedARunOrItsRetries(t *testing.T) {
	t.Parallel()
	f, dora := setup(t), approvals.Actor{Kind: approvals.ActorPerson, Name: "dora", Via: "api", Ref: "key"}
	run, idempotent := plan(stage(1)), plan(stage(1))
	run.Run, idempotent.Idempotent = &approvals.RunScope{Name: "deploy", MaxDuration: time.Hour, Digest: "scope"}, true
	caller := func(x approvals.Ticket) approvals.Actor {
		return approvals.Actor{Kind: approvals.ActorCaller, Name: x.Caller}
	}
	start := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.StartRun(caller(x), approvals.RunStart{Nonce: "n"}, directory, x.Plan, now)
	}
	exit := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.FinishRun(caller(x), 143, 0, now)
	}
	cancel := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(dora, "incident", now)
	}
	stop := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.EndGrant(dora, approvals.GrantEnd{State: approvals.GrantRevoked, By: "dora", Reason: "incident"}, directory, now)
	}
	retry := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		refusal, _ := x.Claim("worker", directory, x.Plan, now)
		return refusal, nil
	}
	play := func(p approvals.Plan, steps ...tickets.Decide) approvals.Ticket {
		return f.advance(t, f.submit(t, p).ID, append([]tickets.Decide{votes("ana", approvals.Approve, directory)}, steps...)...)
	}
	attempt := []tickets.Decide{claims(directory, asSubmitted), begins(directory, asSubmitted)}
	cancelled, stopped := play(run, start, cancel, exit), play(run, start, stop, exit)
	retried := play(idempotent, append(attempt, endsWith(approvals.Unknown), cancel, retry)...)
	play(run, start, exit)
	play(idempotent, append(attempt, cancel, verbs["FinishExecution"].do)...) // the cancel came too late

	require.Contains(t, retried.Problem.Detail, "not retried because it was stopped by dora: incident")
	require.ElementsMatch(t, []string{cancelled.ID, stopped.ID, retried.ID}, queryTexts(t, asRole(t, f.url, "countersign_auditor"),
		`SELECT ticket FROM audit.outcomes WHERE (ended_by_kind, ended_by, reason) = ('person', 'dora', 'incident')`))
	listed, err := f.store.Tickets(t.Context(), tickets.Filter{Limit: 10}) // a list does not use the ticket cache
	require.NoError(t, err)
	for _, x := range listed {
		end := story.OfFinal(x).End
		require.Equal(t, slices.Contains([]string{cancelled.ID, stopped.ID, retried.ID}, x.ID), slices.Contains(end.People, "dora"))
		require.False(t, end.Resolved)
	}
	entered(t, superuser(t, f.url))
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
}
