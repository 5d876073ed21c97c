package approvals_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// The attempts without a status.
const (
	lost   = 0
	unsent = -1
)

func retryOn429(p *approvals.Plan) { p.RetryOn = []approvals.StatusRange{{From: 429, To: 429}} }

func retryOnAll(p *approvals.Plan) {
	p.Idempotent, p.RetryOn = true, []approvals.StatusRange{{From: 429, To: 429}, {From: 500, To: 599}}
}

// attempt makes the next attempt as soon as it is due.
func attempt(t *testing.T, tk approvals.Ticket, o approvals.Outcome) approvals.Ticket {
	t.Helper()
	at := tk.UpdatedAt
	if tk.AwaitsRetry() {
		at = tk.RetryAt()
	}
	tk = must(t)(tk.Claim(worker, office(), tk.Plan, at))
	tk = must(t)(tk.BeginExecution(tk.Epoch, worker, tk.Digest, office(), tk.Plan, at))
	return must(t)(tk.FinishExecution(tk.Epoch, worker, o, at))
}

// attempted returns a ticket after some attempts. Its first claim made none, so its epoch does not count them.
func attempted(t *testing.T, edit func(*approvals.Plan), statuses ...int) approvals.Ticket {
	t.Helper()
	tk := approved(t, edit)
	tk = must(t)(must(t)(tk.Claim(worker, office(), tk.Plan, tk.UpdatedAt)).Abandon(1, tk.UpdatedAt))
	for _, status := range statuses {
		o := answer(status)
		if kind, ok := map[int]approvals.OutcomeKind{lost: approvals.Unknown, unsent: approvals.NotSent}[status]; ok {
			o = outcome(kind)
		}
		tk = attempt(t, tk, o)
	}
	return tk
}

func TestAttemptsGiveTheOutcome(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		plan     func(*approvals.Plan)
		statuses []int
		want     string
		inDoubt  bool
	}{
		{idempotent, []int{unsent}, "failed not_sent", false},
		{nil, []int{429}, "failed sent", false},
		{nil, []int{502}, "failed sent", true},
		{idempotent, []int{429}, "failed sent", false},
		{idempotent, []int{lost, 409, 429, 503, 200}, "succeeded sent", false},
		{idempotent, []int{lost, 409, 429, 503, 503}, "outcome_unknown unknown", true},
		{idempotent, []int{lost, 400}, "outcome_unknown unknown", true},
		{retryOn429, []int{429, unsent, 429, 429, 429, 429, 200}, "succeeded sent", false},
		{retryOn429, []int{429, 400}, "failed sent", false},
		{retryOn429, []int{429, 503}, "failed sent", true},
		{retryOn429, []int{429, lost}, "outcome_unknown unknown", true},
		{retryOnAll, []int{503, 429, 404}, "failed sent", true},
		{retryOnAll, []int{lost, lost, lost, lost, lost, 200}, "succeeded sent", false},
	} {
		tk := attempted(t, c.plan, c.statuses...)
		require.Equal(t, c.want, string(tk.State)+" "+string(tk.SendState(time.Time{})), c.statuses)
		require.Equal(t, c.inDoubt, tk.InDoubt(time.Time{}), c.statuses)
	}
}

func TestRetryObeysRetryAfter(t *testing.T) {
	t.Parallel()
	o := answer(429)
	o.RetryAfter = 4500 * time.Millisecond
	tk := attempt(t, approved(t, retryOn429), o)
	require.Equal(t, tk.UpdatedAt.Add(5*time.Second), tk.RetryAt())
	_, err := tk.Claim(worker, office(), tk.Plan, tk.RetryAt().Add(-time.Millisecond))
	requireCode(t, approvals.CodeNotDue, err)
	_, err = tk.FinishExecution(tk.Epoch, worker, o, tk.UpdatedAt)
	requireCode(t, approvals.CodeConflict, err) // a commit that is repeated records nothing twice

	o.RetryAfter = time.Hour
	require.Equal(t, approvals.Failed, attempt(t, tk, o).State)
}

func TestRetriesLastUntilTheDeadlineAndAreBounded(t *testing.T) {
	t.Parallel()
	o := answer(429)
	o.RetryAfter = time.Second
	tk := approved(t, func(p *approvals.Plan) { retryOn429(p); p.ExecuteWithin = 24 * time.Hour })
	for !tk.Done() {
		tk = attempt(t, tk, o)
	}
	require.Less(t, tk.Epoch, int64(350)) // what a day has if the jitter halves every pause
	require.WithinDuration(t, tk.ExecuteBy, tk.FinishedAt, 2*time.Second)
	require.Equal(t, 429, tk.Result.Status)
}

func TestStopBetweenAttempts(t *testing.T) {
	t.Parallel()
	gone := office()
	gone.Groups["team"] = nil
	claim := func(dir approvals.Directory, edit func(*approvals.Plan)) func(approvals.Ticket) (approvals.Transition, error) {
		return func(tk approvals.Ticket) (approvals.Transition, error) {
			today := tk.Plan
			edit(&today)
			return tk.Claim(worker, dir, today, tk.RetryAt())
		}
	}
	for code, stop := range map[string]func(approvals.Ticket) (approvals.Transition, error){
		"cancelled":          func(tk approvals.Ticket) (approvals.Transition, error) { return tk.Cancel(client(), "", tk.UpdatedAt) },
		"approval_stale":     func(tk approvals.Ticket) (approvals.Transition, error) { return tk.Wake(office(), tk.ExecuteBy) },
		"approval_withdrawn": claim(gone, func(*approvals.Plan) {}),
		"policy_tightened":   claim(office(), func(p *approvals.Plan) { p.Action = approvals.ActionDeny }),
		"upstream_error":     claim(office(), func(p *approvals.Plan) { p.RetryOn = nil }),
	} {
		for first, want := range map[int]approvals.State{429: approvals.Failed, 503: approvals.Failed, lost: approvals.OutcomeUnknown} {
			tk := attempted(t, retryOnAll, first, 429, 429, 429, 429)
			tr, err := stop(tk)
			require.Equal(t, want, tr.Ticket.State, code)
			require.Equal(t, code, tr.Ticket.Problem.Code)
			require.Equal(t, first != 429, tr.Ticket.InDoubt(time.Time{}), code)
			require.Equal(t, first != lost, tr.Ticket.Result != nil, code)

			restored, _ := tk.AfterRestore(tr, err, tk.RetryAt(), tk.RetryAt())
			require.Equal(t, approvals.OutcomeUnknown, restored.Ticket.State, code)
		}
	}
}

func TestLateFailureDoesNotSettleAnEarlierAttempt(t *testing.T) {
	t.Parallel()
	tk := attempted(t, idempotent, lost, lost, lost, lost, lost)
	_, err := tk.FinishExecution(tk.Epoch, worker, answer(409), tk.UpdatedAt)
	requireCode(t, approvals.CodeConflict, err)
	require.Equal(t, approvals.Succeeded, must(t)(tk.FinishExecution(tk.Epoch, worker, answer(200), tk.UpdatedAt)).State)
}

func TestDeadWorkerWithoutAnIntentCastsNoDoubt(t *testing.T) {
	t.Parallel()
	tk := attempted(t, retryOn429, 429)
	at := tk.RetryAt()
	tk = must(t)(tk.Claim(worker, office(), tk.Plan, at))
	require.Equal(t, tk.Attempts, must(t)(tk.Abandon(tk.Epoch, at)).Attempts)
	tk = must(t)(tk.BeginExecution(tk.Epoch, worker, tk.Digest, office(), tk.Plan, at))
	_, err := tk.BeginExecution(tk.Epoch, worker, tk.Digest, office(), tk.Plan, at)
	requireCode(t, approvals.CodeConflict, err)
	require.Equal(t, approvals.OutcomeUnknown, must(t)(tk.Abandon(tk.Epoch, at)).State)
}

func TestCancelDuringAnAttemptStopsTheRetry(t *testing.T) {
	t.Parallel()
	tk := must(t)(executing(t, retryOn429).Cancel(client(), "", after(3*time.Minute)))
	tk = must(t)(tk.FinishExecution(1, worker, answer(429), after(3*time.Minute)))
	require.Equal(t, []any{approvals.Failed, "cancelled", 429}, []any{tk.State, tk.Problem.Code, tk.Result.Status})
}

func TestCallsThatWereRefusedTogetherReturnApart(t *testing.T) {
	t.Parallel()
	tk := attempted(t, retryOn429, 429, 429, 429, 429, 429)
	one := tk.RetryAt()
	tk.Attempts[4].StartedAt = tk.Attempts[4].StartedAt.Add(500 * time.Microsecond)
	require.Equal(t, 4*time.Second, one.Sub(tk.RetryAt()))
}

func TestCallBetweenAttempts(t *testing.T) {
	t.Parallel()
	for status, inDoubt := range map[int]bool{429: false, 503: true, lost: true} {
		tk := attempted(t, retryOnAll, status, 429)
		require.Equal(t, inDoubt, tk.AttemptInDoubt(), status)
		_, err := tk.Supersede(client(), tk.ID, tk.UpdatedAt)
		require.ErrorContains(t, err, "cancel it")
	}
}

func TestTicketEndsWithTheValuesOfTheResponseThatItKeeps(t *testing.T) {
	t.Parallel()
	reporting := func(status int, id string) approvals.Outcome {
		o := answer(status)
		o.Result.Report = map[string]any{"id": id}
		return o
	}
	waiting := must(t)(executing(t, retryOnAll).FinishExecution(1, worker, reporting(429, "first"), after(3*time.Minute)))
	require.Equal(t, "first", must(t)(waiting.Cancel(client(), "", waiting.UpdatedAt)).Reported["id"])
	require.Equal(t, "second", attempt(t, waiting, reporting(200, "second")).Reported["id"])
	require.Empty(t, attempt(t, waiting, answer(200)).Reported)

	unanswered := attempt(t, waiting, approvals.Outcome{Kind: approvals.Unknown})
	unanswered = must(t)(unanswered.Cancel(client(), "", unanswered.UpdatedAt))
	require.Equal(t, approvals.OutcomeUnknown, unanswered.State)
	require.Empty(t, unanswered.Reported)
}
