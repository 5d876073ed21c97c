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

func TestCallThatCannotHaveBeenSentSurvivesARestore(t *testing.T) {
	t.Parallel()
	scheduled := approved(t, nil)
	scheduled.NotBefore = after(time.Hour)
	for name, c := range map[string]struct {
		tk    approvals.Ticket
		since time.Time
	}{
		"approved in the same moment":         {approved(t, nil), approved(t, nil).ApprovedAt},
		"due later":                           {scheduled, after(30 * time.Minute)},
		"an upstream that may be asked again": {approved(t, idempotent), after(2 * time.Minute)},
		"never held":                          {approved(t, nil), time.Time{}},
		"begun, as everybody can see":         {executing(t, nil), after(time.Hour)},
	} {
		tr, err := c.tk.Doubt(c.since, after(2*time.Hour))
		require.NoError(t, err, name)
		require.True(t, tr.Empty(), name)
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
