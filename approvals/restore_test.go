package approvals_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestCallDueBeforeARestoreBecomesUnknown(t *testing.T) {
	t.Parallel()
	tk := approved(t, nil) // a minute after the submit
	tr, err := tk.Doubt(after(2*time.Minute), after(time.Hour))
	requireCode(t, approvals.CodeConflict, err)
	require.Equal(t, []approvals.EventType{approvals.EventClaimed, approvals.EventExecuting, approvals.EventOutcomeUnknown}, types(tr.Events))
	require.Equal(t, "trace_lost", tr.Ticket.Problem.Code)

	late := must(t)(tr.Ticket.FinishExecution(1, worker, answer(200), after(2*time.Hour)))
	require.Equal(t, approvals.Succeeded, late.State, "whoever made it may still say how it ended")
	found := must(t)(tr.Ticket.Resolve(person("ana"), false, "not in the ledger", after(2*time.Hour)))
	require.Equal(t, approvals.Failed, found.State)

	claimed := must(t)(tk.Claim(worker, office(), tk.Plan, after(2*time.Minute)))
	tr, _ = claimed.Doubt(after(3*time.Minute), after(time.Hour))
	require.Equal(t, int64(1), tr.Ticket.Epoch, "the claim that was there may be the one that was used")
}

func TestNothingFromBeforeARestoreIsSentWithoutANewDecision(t *testing.T) {
	t.Parallel()
	since := after(30 * time.Minute)
	with := func(change func(*approvals.Ticket)) approvals.Ticket {
		tk := approved(t, nil)
		change(&tk)
		return tk
	}
	usingGrant := func(approvedAt time.Time) approvals.Ticket {
		return with(func(tk *approvals.Ticket) {
			tk.CreatedAt, tk.ApprovedAt, tk.Decisions = after(time.Hour), after(time.Hour), nil
			tk.Grant = &approvals.Grant{ID: "another", Approvals: []approvals.Decision{{Verdict: approvals.Approve, At: approvedAt}}}
		})
	}
	for name, c := range map[string]struct {
		tk    approvals.Ticket
		since time.Time
		want  approvals.State // "" if the ticket is left alone
	}{
		"scheduled for later":         {with(func(tk *approvals.Ticket) { tk.NotBefore = after(time.Hour) }), since, approvals.Failed},
		"scheduled, and due by then":  {with(func(tk *approvals.Ticket) { tk.NotBefore = after(10 * time.Minute) }), since, approvals.OutcomeUnknown},
		"idempotent":                  {approved(t, idempotent), since, approvals.OutcomeUnknown},
		"idempotent, before a retry":  {executing(t, idempotent), since, approvals.OutcomeUnknown},
		"approved later by old votes": {with(func(tk *approvals.Ticket) { tk.ApprovedAt = after(time.Hour) }), since, approvals.OutcomeUnknown},
		"under an old grant":          {usingGrant(after(time.Minute)), since, approvals.Failed},
		"under a new grant":           {usingGrant(since), since, ""},
		"decided in the same moment":  {approved(t, nil), approved(t, nil).ApprovedAt, ""},
		"never restored":              {approved(t, nil), time.Time{}, ""},
		"sent, and never sent again":  {executing(t, nil), since, ""},
	} {
		tr, err := c.tk.Doubt(c.since, after(2*time.Hour))
		require.Equal(t, c.want, tr.Ticket.State, name)
		require.Equal(t, c.want != "", err != nil, name)
	}
}

func TestResponseIsRecordedAfterARestore(t *testing.T) {
	t.Parallel()
	tk := approved(t, nil)
	tr, err := tk.FinishUntraced(worker, answer(500), after(2*time.Minute))
	require.NoError(t, err)
	require.Equal(t, []approvals.EventType{approvals.EventClaimed, approvals.EventExecuting, approvals.EventFailed}, types(tr.Events))
	require.Equal(t, 500, tr.Ticket.Result.Status)
	require.NotNil(t, tr.Result, "the answer is stored")

	again := must(t)(approved(t, idempotent).FinishUntraced(worker, outcome(approvals.Unknown), after(2*time.Minute)))
	require.Equal(t, approvals.Executing, again.State, "it is asked again, as ever")
	for name, c := range map[string]struct {
		tk     approvals.Ticket
		worker string
		o      approvals.Outcome
	}{
		"nothing was sent": {tk, worker, outcome(approvals.NotSent)}, "nobody says so": {tk, "", answer(200)}, "it is known": {executing(t, nil), worker, answer(200)},
	} {
		_, err := c.tk.FinishUntraced(c.worker, c.o, after(2*time.Minute))
		require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err), name)
	}
}

func TestTicketFromBeforeARestoreNeverEndsAsUnsent(t *testing.T) {
	t.Parallel()
	since, now := after(2*time.Minute), after(3*time.Minute)
	for name, verb := range map[string]func(approvals.Ticket) (approvals.Transition, error){
		"cancel": func(tk approvals.Ticket) (approvals.Transition, error) { return tk.Cancel(client(), "", now) },
		"expire": func(tk approvals.Ticket) (approvals.Transition, error) { return tk.Expire(after(1000 * time.Hour)) },
		"strand": func(tk approvals.Ticket) (approvals.Transition, error) { return tk.EndStranded(now) },
	} {
		open := submit(t, twoStages(), office())
		plain, err := verb(open)
		require.NoError(t, err, name)
		tr, err := open.AfterRestore(plain, nil, since, now)
		require.NoError(t, err, name)
		require.Equal(t, plain.Ticket.State, tr.Ticket.State, name)
		require.True(t, tr.Ticket.MayHaveBeenMade(time.Time{}), name)
		require.NotContains(t, tr.Ticket.Problem.Detail, "nothing was sent", name)
		require.Equal(t, tr.Ticket, open.After(tr.Events[0]), name)
		body, err := tr.Ticket.CallbackPayload(tr.Events[0], nil, "", approvals.Evidence{}, time.Time{})
		require.NoError(t, err, name)
		require.Contains(t, string(body), `"may_have_been_made":true`, name)

		tr, _ = open.AfterRestore(plain, nil, start, now)
		require.False(t, tr.Ticket.MayHaveBeenMade(since), "%s: it ended before this restore", name)

		due := approved(t, nil)
		plain, err = verb(due)
		require.NoError(t, err, name)
		tr, err = due.AfterRestore(plain, nil, since, now)
		requireCode(t, approvals.CodeConflict, err)
		require.Equal(t, approvals.OutcomeUnknown, tr.Ticket.State, name)

		due.NotBefore = after(time.Hour)
		tr, _ = due.AfterRestore(plain, nil, since, now)
		require.Equal(t, plain, tr, "%s: a call that was not due cannot have been sent", name)
	}
}

func TestTicketFromBeforeARestoreCannotBeSuperseded(t *testing.T) {
	t.Parallel()
	open, now := submit(t, twoStages(), office()), after(3*time.Minute)
	plain, err := open.Supersede(client(), "another", now)
	require.NoError(t, err)
	_, err = open.AfterRestore(plain, nil, after(2*time.Minute), now)
	require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err))
	require.ErrorContains(t, err, "no other ticket can replace it")
	_, err = open.AfterRestore(plain, nil, start.Add(-time.Minute), now)
	require.NoError(t, err, "the ticket was submitted after the restore")
}
