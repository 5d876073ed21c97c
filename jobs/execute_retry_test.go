package jobs_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/test/jobstest"
)

// upstreamWith replaces the upstream's further settings.
func upstreamWith(settings string) func(*jobstest.Shape) {
	return func(s *jobstest.Shape) { s.Swap = []string{"idempotent: false", settings} }
}

func (w *world) awaitRetry(id string) approvals.Ticket {
	w.TB.Helper()
	return w.Await(id, "between attempts", approvals.Ticket.AwaitsRetry)
}

func (w *world) awaitDelay(id string, want approvals.Delay) {
	w.TB.Helper()
	dbtest.Eventually(w.TB, "the call waits because "+want.Why(), func() bool {
		got, err := w.Store.Delay(w.TB.Context(), w.Ticket(id))
		require.NoError(w.TB, err)
		return got == want
	})
}

func (w *world) withdraw(id string) {
	w.TB.Helper()
	w.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: jobstest.CallerName}, "", now)
	})
}

func TestRateLimitPausesOnlyApprovedCalls(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], concurrency: 1, response_headers: []"))
	w.Upstream.Limits(http.StatusTooManyRequests, "Retry-After", "600")
	w.Run(jobstest.Sweeping)
	first := w.awaitRetry(w.approved(jobstest.Call{}).ID)
	require.Equal(t, 10*time.Minute, first.RetryAt().Sub(first.UpdatedAt))
	w.RequireWhole(first.ID)
	second := w.approved(jobstest.Call{Method: http.MethodPost}).ID
	w.awaitDelay(second, approvals.DelayPaused)
	w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Failed)

	w.withdraw(first.ID)
	w.AwaitTold(first.ID, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "slow down", string(w.result(first.ID).Body))
	require.Contains(t, w.Receiver.Requests()[0].Body, "slow down")
	require.Zero(t, w.Upstream.CallsOf(second))

	w.Reload(upstreamWith("concurrency: 1, response_headers: []"))
	w.AwaitState(second, approvals.Failed)
	require.Equal(t, 1, w.Upstream.CallsOf(second))
}

func TestE2EGitHubsRateLimitCountsAs429(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], preset: github"))
	w.Run()
	w.Upstream.Limits(http.StatusForbidden, "X-Ratelimit-Remaining", "7", "X-Ratelimit-Reset", "1000000300")
	w.AwaitState(w.approved(jobstest.Call{}).ID, approvals.Failed)
	theirs := time.Unix(1_000_000_000, 0).UTC().Format(http.TimeFormat)
	w.Upstream.Limits(http.StatusForbidden, "X-Ratelimit-Remaining", "0", "X-Ratelimit-Reset", "1000000300", "Date", theirs)
	x := w.awaitRetry(w.approved(jobstest.Call{}).ID)
	require.Equal(t, 5*time.Minute, x.RetryAt().Sub(x.UpdatedAt))
}

func TestE2EBreakersTrialsUseUpNoApproval(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("idempotent: true, retry_on: [5xx], concurrency: 1, breaker: {failures: 1, within: 1m, for: 2s}"))
	w.Upstream.Status(http.StatusServiceUnavailable)
	first, second := w.approved(jobstest.Call{Method: http.MethodPost}).ID, w.approved(jobstest.Call{Method: http.MethodPost}).ID
	w.Run()
	w.awaitDelay(second, approvals.DelayBreaker)
	w.Upstream.Statuses(http.StatusServiceUnavailable, http.StatusOK)
	w.AwaitState(first, approvals.Succeeded)
	w.AwaitState(second, approvals.Succeeded)
}

func TestE2EHaltEndsARetryAtItsDeadline(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429]"))
	halted := make(chan struct{})
	w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) { <-halted; rw.WriteHeader(http.StatusTooManyRequests) })
	r := w.started()
	id := w.approved(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExecuteWithin = 5 * time.Second }}).ID
	jobstest.Receive(t, "the first attempt", w.Upstream.Got)
	err := r.Halt(t.Context(), approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "console"}, "a test")
	close(halted)
	require.NoError(t, err)
	w.AwaitState(id, approvals.Failed)
	require.Equal(t, []int{1, http.StatusTooManyRequests}, []int{w.Upstream.CallsOf(id), w.result(id).Status})
}

func TestCallsAreSentInTheOrderOfTheirApproval(t *testing.T) {
	t.Parallel()
	for method, settings := range map[string]string{http.MethodPut: "idempotent: false", http.MethodPost: "concurrency: 1"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			w := setup(t, upstreamWith(settings))
			w.Submit(jobstest.Call{Method: method})
			w.approved(jobstest.Call{Method: method, After: time.Hour})
			w.approved(jobstest.Call{Method: method, Plan: func(p *approvals.Plan) { p.OnRepeat = true }})
			last := w.Submit(jobstest.Call{Method: method}).ID
			var want []string
			for n := range 7 {
				want = append(want, w.approved(jobstest.Call{Method: method, Body: strconv.Itoa(n)}).ID)
			}
			w.Decide(last, "ana", approvals.Approve)
			w.Run()
			w.second()
			w.AwaitState(last, approvals.Succeeded)
			require.Equal(t, append(want, last), w.Upstream.Order())
		})
	}
}

func TestE2EWaitingCallHoldsUpOnlyItsOwnPath(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("idempotent: true, retry_on: [503], concurrency: 1"))
	w.Upstream.Limits(http.StatusServiceUnavailable, "Retry-After", "600")
	w.Run()
	first := w.awaitRetry(w.approved(jobstest.Call{Method: http.MethodPut}).ID).ID
	w.Upstream.Status(http.StatusOK)
	second := w.approved(jobstest.Call{Method: http.MethodDelete}).ID
	w.awaitDelay(second, approvals.DelayOrder)
	other := w.approved(jobstest.Call{Method: http.MethodPost}).ID
	w.AwaitState(other, approvals.Succeeded)
	w.withdraw(first)
	w.AwaitState(second, approvals.Succeeded)
	require.Equal(t, []string{first, other, second}, w.Upstream.Order())
	require.Zero(t, w.Number(`SELECT count(*) FROM call_order`))
}

func TestE2EGitHubsSecondaryLimitNeedsNoHeader(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], preset: github"))
	w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		rw.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(rw, `{"message":"You have exceeded a secondary rate limit."}`)
	})
	w.Run()
	x := w.awaitRetry(w.approved(jobstest.Call{}).ID)
	require.Equal(t, time.Minute, x.RetryAt().Sub(x.UpdatedAt))
}

func TestE2EGitHubsSecondaryLimitMayBeCompressed(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], preset: github"), func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, `, credentials: {header: Authorization, value: "env:BILLING_TOKEN"}`, "") // with credentials, every body is decoded
	})
	w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Encoding", "gzip")
		rw.WriteHeader(http.StatusForbidden)
		body := gzip.NewWriter(rw)
		_, _ = io.WriteString(body, `{"message":"You have exceeded a secondary rate limit."}`)
		_ = body.Close()
	})
	w.Run()
	w.awaitRetry(w.approved(jobstest.Call{}).ID)
}

func TestLongRetryAfterPausesOtherCallsForAMinute(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429]"))
	w.Upstream.Limits(http.StatusTooManyRequests, "Retry-After", "86400")
	w.Run()
	first := w.approved(jobstest.Call{}).ID
	w.AwaitState(first, approvals.Failed)
	w.awaitDelay(w.approved(jobstest.Call{Method: http.MethodPost}).ID, approvals.DelayPaused)
	queues, _, err := w.Store.Lines(t.Context())
	require.NoError(t, err)
	require.WithinDuration(t, w.Ticket(first).FinishedAt.Add(time.Minute), queues[0].Health.PausedUntil, 30*time.Second)
}
