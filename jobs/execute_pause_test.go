package jobs_test

import (
	"io"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/dbtest"
)

func TestE2EOneObjectStarvesNoOtherCall(t *testing.T) {
	t.Parallel()
	for settings, status := range map[string]int{
		"retry_on: [429], concurrency: 1": http.StatusTooManyRequests,
		"retry_on: [429], rate: 1/s":      http.StatusTooManyRequests,
		"retry_on: [401], concurrency: 1": http.StatusUnauthorized,
		"retry_on: [401]":                 http.StatusUnauthorized,
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			w := setup(t, upstreamWith(settings))
			w.upstream.answers(func(rw http.ResponseWriter, r *http.Request) {
				if strings.Contains(r.URL.Path, "locked") {
					rw.Header().Set("Retry-After", "1")
					rw.WriteHeader(status)
				}
			})
			r := w.runner(sweeping)
			r.PostponeBriefly()
			w.startRunner(r)
			w.awaitRetry(w.approved(call{method: http.MethodPost, path: "/locked/1"}).ID)
			w.awaitRetry(w.approved(call{method: http.MethodPost, path: "/locked/2"}).ID)
			var others []string
			for range 3 {
				others = append(others, w.approved(call{method: http.MethodPost}).ID)
			}
			for _, id := range others {
				w.awaitState(id, approvals.Succeeded)
				require.Equal(t, 1, w.upstream.callsOf(id))
			}
		})
	}
}

func TestE2ENewEntriesOfRetryOnAreNeededAndVerified(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		entry, reason string
		status        int
		unlist        func(*approvals.Plan)
	}{
		{"401", "rejected the credential", http.StatusUnauthorized, func(p *approvals.Plan) { p.RetryOn = []approvals.StatusRange{{From: 429, To: 429}} }},
		{"throttled", "throttled the call", http.StatusBadRequest, func(p *approvals.Plan) {
			p.RetryOn, p.RetryThrottled = []approvals.StatusRange{{From: 429, To: 429}}, false
		}},
	} {
		t.Run(c.entry, func(t *testing.T) {
			t.Parallel()
			w := setup(t, upstreamWith("preset: aws, retry_on: [429]"))
			w.upstream.answers(func(rw http.ResponseWriter, _ *http.Request) {
				rw.WriteHeader(c.status)
				_, _ = io.WriteString(rw, `{"__type":"ThrottlingException"}`)
			})
			r := w.runner(sweeping)
			r.PostponeBriefly()
			w.startRunner(r)
			unlisted := w.approved(call{}).ID
			w.awaitState(unlisted, approvals.Failed)
			require.Equal(t, 1, w.upstream.callsOf(unlisted))

			w.reload(upstreamWith("preset: aws, retry_on: [" + c.entry + "]"))
			id := w.awaitRetry(w.approved(call{}).ID).ID
			w.upstream.status(http.StatusOK)
			w.awaitState(id, approvals.Succeeded)
			events := w.requireWhole(id)
			require.True(t, slices.ContainsFunc(events, func(e approvals.Event) bool { return strings.Contains(e.Data.Reason, c.reason) }))
			require.Empty(t, audit.Judge(events))
			c.unlist(&events[0].Data.Created.Plan)
			require.Equal(t, audit.Doubled, audit.Judge(events)[0].Promise)
		})
	}
}

func TestE2EAnExpiredAWSTokenIsAnIncident(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("preset: aws"))
	w.upstream.answers(func(rw http.ResponseWriter, r *http.Request) {
		if code := path.Base(r.URL.Path); code != "none" {
			rw.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(rw, "<Error><Code>"+code+"</Code></Error>")
		}
	})
	w.run()
	rejectsAfter := func(code string, want int) {
		w.awaitState(w.approved(call{method: http.MethodPost, path: "/" + code}).ID, []approvals.State{approvals.Succeeded, approvals.Failed}[want])
		dbtest.Eventually(t, code, func() bool { return len(w.store.Rejecting()) == want })
	}
	rejectsAfter("ExpiredToken", 1)
	rejectsAfter("AccessDenied", 1)
	rejectsAfter("none", 0)
	rejectsAfter("RequestExpired", 1)
}

func TestE2EAFixedQuotaIsNotCalledARateLimit(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("preset: aws, retry_on: [throttled]"))
	w.upstream.answers(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Retry-After", "90000")
		rw.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(rw, `{"__type":"LimitExceededException"}`)
	})
	w.run()
	id := w.approved(call{}).ID
	w.awaitState(id, approvals.Failed)
	require.Contains(t, w.ticket(id).Problem.Detail, "LimitExceededException, which often means a fixed quota, and the next attempt")
}

func TestE2EA401AndASuccessKeepThePauseOfA429(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [401, 429]"))
	release := map[string]chan struct{}{"429": make(chan struct{}), "401": make(chan struct{}), "200": make(chan struct{})}
	w.upstream.answers(func(rw http.ResponseWriter, r *http.Request) {
		select {
		case <-release[path.Base(r.URL.Path)]:
		case <-t.Context().Done():
		}
		status, _ := strconv.Atoi(path.Base(r.URL.Path))
		rw.Header().Set("Retry-After", "60")
		rw.WriteHeader(status)
	})
	w.run()
	ids := map[string]string{}
	for status := range release {
		ids[status] = w.approved(call{method: http.MethodPost, path: "/" + status}).ID
		dbtest.Eventually(t, "the call arrives", func() bool { return w.upstream.callsOf(ids[status]) == 1 })
	}
	for _, status := range []string{"429", "401"} {
		close(release[status])
		w.awaitRetry(ids[status])
	}
	close(release["200"])
	w.awaitState(ids["200"], approvals.Succeeded)
	require.EqualValues(t, 1, w.number(`SELECT count(*) FROM upstream_lanes WHERE health ? 'paused_until' AND NOT health ? 'probe_every'`))
}

func TestE2EA401EndsOnlyTheCallThatItConcerns(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [401]"))
	w.upstream.answers(func(rw http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "merge" {
			rw.WriteHeader(http.StatusUnauthorized)
		}
	})
	w.run()
	w.awaitState(w.approved(call{method: http.MethodPost, path: "/earlier"}).ID, approvals.Succeeded)
	merge := w.awaitRetry(w.approved(call{method: http.MethodPost, path: "/merge"}).ID).ID
	w.awaitState(w.approved(call{method: http.MethodPost, path: "/later"}).ID, approvals.Succeeded)
	w.awaitState(merge, approvals.Failed)
	require.Equal(t, 2, w.upstream.callsOf(merge))
	require.Equal(t, http.StatusUnauthorized, w.ticket(merge).Result.Status)
	require.Empty(t, audit.Judge(w.requireWhole(merge)))
	require.Zero(t, w.number(`SELECT count(*) FROM upstream_lanes WHERE health ? 'probe_every'`))
}

func TestE2EGitHubs429WithoutAHeaderWaitsAMinute(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], preset: github"))
	w.upstream.status(http.StatusTooManyRequests)
	w.run()
	x := w.awaitRetry(w.approved(call{}).ID)
	require.Equal(t, time.Minute, x.RetryAt().Sub(x.UpdatedAt))
}

func TestE2EStripesStoredErrorIsNotRetried(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [5xx], idempotent: true, preset: stripe"))
	w.upstream.limits(http.StatusInternalServerError, "Stripe-Should-Retry", "false")
	w.run()
	id := w.approved(call{method: http.MethodPost}).ID
	w.awaitState(id, approvals.Failed)
	require.True(t, w.ticket(id).MayHaveTakenEffect())
	require.Equal(t, 1, w.upstream.callsOf(id))
}

func TestE2ERedeliverEndsThePauseOfItsEndpoint(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.receiver.limits(http.StatusServiceUnavailable, "Retry-After", "3600")
	w.run()
	id := w.submit(call{method: http.MethodGet}).ID
	dbtest.Eventually(t, "the endpoint pauses", func() bool { return w.number(`SELECT count(held_until) FROM callback_endpoints`) == 1 })
	_, err := w.pool.Exec(t.Context(), `UPDATE callback_endpoints SET health = jsonb_build_object('open_until', now() + interval '14 minutes', 'trips', 7)`)
	require.NoError(t, err)
	w.receiver.status(http.StatusOK)
	var message string
	require.NoError(t, w.pool.QueryRow(t.Context(), `SELECT message_id FROM deliveries`).Scan(&message))
	_, err = w.store.Redeliver(t.Context(), message, approvals.Actor{Kind: approvals.ActorCaller, Name: callerName})
	require.NoError(t, err)
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
}

func TestE2EAnUntriedCallProbesFirst(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [401]"))
	w.upstream.status(http.StatusUnauthorized)
	w.run()
	var untried string
	for n := range 3 {
		untried = w.approved(call{method: http.MethodPost, path: "/" + strconv.Itoa(n)}).ID
		dbtest.Eventually(t, "the call is queued", func() bool { return w.number(`SELECT count(*) FROM lane_waiting`) == n+1 })
	}
	require.Zero(t, w.upstream.callsOf(untried))
	next, err := w.store.TakeWaiting(t.Context(), "paused/"+w.ticket(untried).Call.Upstream, 1)
	require.NoError(t, err)
	require.Equal(t, []string{untried}, next)
}
