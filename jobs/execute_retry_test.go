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
)

// upstreamWith replaces the upstream's further settings.
func upstreamWith(settings string) func(*shape) {
	return func(s *shape) { s.swap = []string{"idempotent: false", settings} }
}

// limits makes the server respond with a status and pairs of headers.
func (s *server) limits(status int, pairs ...string) {
	s.answers(func(rw http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(pairs); i += 2 {
			rw.Header().Set(pairs[i], pairs[i+1])
		}
		rw.WriteHeader(status)
		_, _ = io.WriteString(rw, "slow down")
	})
}

func (s *server) order() (ids []string) {
	for _, r := range s.requests() {
		ids = append(ids, r.ticket())
	}
	return ids
}

func (w *world) awaitRetry(id string) approvals.Ticket {
	w.tb.Helper()
	return w.await(id, "between attempts", approvals.Ticket.AwaitsRetry)
}

func (w *world) awaitDelay(id string, want approvals.Delay) {
	w.tb.Helper()
	dbtest.Eventually(w.tb, "the call waits because "+want.Why(), func() bool {
		got, err := w.store.Delay(w.tb.Context(), w.ticket(id))
		require.NoError(w.tb, err)
		return got == want
	})
}

func (w *world) withdraw(id string) {
	w.tb.Helper()
	w.advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: callerName}, "", now)
	})
}

func TestRateLimitPausesOnlyApprovedCalls(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], concurrency: 1, response_headers: []"))
	w.upstream.limits(http.StatusTooManyRequests, "Retry-After", "600")
	w.run(sweeping)
	first := w.awaitRetry(w.approved(call{}).ID)
	require.Equal(t, 10*time.Minute, first.RetryAt().Sub(first.UpdatedAt))
	w.requireWhole(first.ID)
	second := w.approved(call{method: http.MethodPost}).ID
	w.awaitDelay(second, approvals.DelayPaused)
	w.awaitState(w.submit(call{method: http.MethodGet, quiet: true}).ID, approvals.Failed)

	w.withdraw(first.ID)
	w.awaitTold(first.ID, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "slow down", string(w.result(first.ID).Body))
	require.Contains(t, w.receiver.requests()[0].body, "slow down")
	require.Zero(t, w.upstream.callsOf(second))

	w.reload(upstreamWith("concurrency: 1, response_headers: []"))
	w.awaitState(second, approvals.Failed)
	require.Equal(t, 1, w.upstream.callsOf(second))
}

func TestE2EGitHubsRateLimitCountsAs429(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], preset: github"))
	w.run()
	w.upstream.limits(http.StatusForbidden, "X-Ratelimit-Remaining", "7", "X-Ratelimit-Reset", "1000000300")
	w.awaitState(w.approved(call{}).ID, approvals.Failed)
	theirs := time.Unix(1_000_000_000, 0).UTC().Format(http.TimeFormat)
	w.upstream.limits(http.StatusForbidden, "X-Ratelimit-Remaining", "0", "X-Ratelimit-Reset", "1000000300", "Date", theirs)
	x := w.awaitRetry(w.approved(call{}).ID)
	require.Equal(t, 5*time.Minute, x.RetryAt().Sub(x.UpdatedAt))
}

func TestE2EBreakersTrialsUseUpNoApproval(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("idempotent: true, retry_on: [5xx], concurrency: 1, breaker: {failures: 1, within: 1m, for: 2s}"))
	w.upstream.status(http.StatusServiceUnavailable)
	first, second := w.approved(call{method: http.MethodPost}).ID, w.approved(call{method: http.MethodPost}).ID
	w.run()
	w.awaitDelay(second, approvals.DelayBreaker)
	w.upstream.statuses(http.StatusServiceUnavailable, http.StatusOK)
	w.awaitState(first, approvals.Succeeded)
	w.awaitState(second, approvals.Succeeded)
}

func TestE2EHaltEndsARetryAtItsDeadline(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429]"))
	halted := make(chan struct{})
	w.upstream.answers(func(rw http.ResponseWriter, _ *http.Request) { <-halted; rw.WriteHeader(http.StatusTooManyRequests) })
	r := w.started()
	id := w.approved(call{plan: func(p *approvals.Plan) { p.ExecuteWithin = 5 * time.Second }}).ID
	receive(t, "the first attempt", w.upstream.got)
	err := r.Halt(t.Context(), approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "console"}, "a test")
	close(halted)
	require.NoError(t, err)
	w.awaitState(id, approvals.Failed)
	require.Equal(t, []int{1, http.StatusTooManyRequests}, []int{w.upstream.callsOf(id), w.result(id).Status})
}

func TestCallsAreSentInTheOrderOfTheirApproval(t *testing.T) {
	t.Parallel()
	for method, settings := range map[string]string{http.MethodPut: "idempotent: false", http.MethodPost: "concurrency: 1"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			w := setup(t, upstreamWith(settings))
			w.submit(call{method: method})
			w.approved(call{method: method, after: time.Hour})
			w.approved(call{method: method, plan: func(p *approvals.Plan) { p.OnRepeat = true }})
			last := w.submit(call{method: method}).ID
			var want []string
			for n := range 7 {
				want = append(want, w.approved(call{method: method, body: strconv.Itoa(n)}).ID)
			}
			w.decide(last, "ana", approvals.Approve)
			w.run()
			w.second()
			w.awaitState(last, approvals.Succeeded)
			require.Equal(t, append(want, last), w.upstream.order())
		})
	}
}

func TestE2EWaitingCallHoldsUpOnlyItsOwnPath(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("idempotent: true, retry_on: [503], concurrency: 1"))
	w.upstream.limits(http.StatusServiceUnavailable, "Retry-After", "600")
	w.run()
	first := w.awaitRetry(w.approved(call{method: http.MethodPut}).ID).ID
	w.upstream.status(http.StatusOK)
	second := w.approved(call{method: http.MethodDelete}).ID
	w.awaitDelay(second, approvals.DelayOrder)
	other := w.approved(call{method: http.MethodPost}).ID
	w.awaitState(other, approvals.Succeeded)
	w.withdraw(first)
	w.awaitState(second, approvals.Succeeded)
	require.Equal(t, []string{first, other, second}, w.upstream.order())
	require.Zero(t, w.number(`SELECT count(*) FROM call_order`))
}

func TestE2EGitHubsSecondaryLimitNeedsNoHeader(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], preset: github"))
	w.upstream.answers(func(rw http.ResponseWriter, _ *http.Request) {
		rw.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(rw, `{"message":"You have exceeded a secondary rate limit."}`)
	})
	w.run()
	x := w.awaitRetry(w.approved(call{}).ID)
	require.Equal(t, time.Minute, x.RetryAt().Sub(x.UpdatedAt))
}

func TestE2EGitHubsSecondaryLimitMayBeCompressed(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], preset: github"), func(s *shape) {
		s.swap = append(s.swap, `, credentials: {header: Authorization, value: "env:BILLING_TOKEN"}`, "") // with credentials, every body is decoded
	})
	w.upstream.answers(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Encoding", "gzip")
		rw.WriteHeader(http.StatusForbidden)
		body := gzip.NewWriter(rw)
		_, _ = io.WriteString(body, `{"message":"You have exceeded a secondary rate limit."}`)
		_ = body.Close()
	})
	w.run()
	w.awaitRetry(w.approved(call{}).ID)
}

func TestLongRetryAfterPausesOtherCallsForAMinute(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429]"))
	w.upstream.limits(http.StatusTooManyRequests, "Retry-After", "86400")
	w.run()
	first := w.approved(call{}).ID
	w.awaitState(first, approvals.Failed)
	w.awaitDelay(w.approved(call{method: http.MethodPost}).ID, approvals.DelayPaused)
	queues, _, err := w.store.Lines(t.Context())
	require.NoError(t, err)
	require.WithinDuration(t, w.ticket(first).FinishedAt.Add(time.Minute), queues[0].Health.PausedUntil, 30*time.Second)
}
