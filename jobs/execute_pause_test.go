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
	"countersign/test/jobstest"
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
			w.Upstream.Answers(func(rw http.ResponseWriter, r *http.Request) {
				if strings.Contains(r.URL.Path, "locked") {
					rw.Header().Set("Retry-After", "1")
					rw.WriteHeader(status)
				}
			})
			r := w.Runner(jobstest.Sweeping)
			r.PostponeBriefly()
			w.StartRunner(r)
			w.awaitRetry(w.approved(jobstest.Call{Method: http.MethodPost, Path: "/locked/1"}).ID)
			w.awaitRetry(w.approved(jobstest.Call{Method: http.MethodPost, Path: "/locked/2"}).ID)
			var others []string
			for range 3 {
				others = append(others, w.approved(jobstest.Call{Method: http.MethodPost}).ID)
			}
			for _, id := range others {
				w.AwaitState(id, approvals.Succeeded)
				require.Equal(t, 1, w.Upstream.CallsOf(id))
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
			w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) {
				rw.WriteHeader(c.status)
				_, _ = io.WriteString(rw, `{"__type":"ThrottlingException"}`)
			})
			r := w.Runner(jobstest.Sweeping)
			r.PostponeBriefly()
			w.StartRunner(r)
			unlisted := w.approved(jobstest.Call{}).ID
			w.AwaitState(unlisted, approvals.Failed)
			require.Equal(t, 1, w.Upstream.CallsOf(unlisted))

			w.Reload(upstreamWith("preset: aws, retry_on: [" + c.entry + "]"))
			id := w.awaitRetry(w.approved(jobstest.Call{}).ID).ID
			w.Upstream.Status(http.StatusOK)
			w.AwaitState(id, approvals.Succeeded)
			events := w.RequireWhole(id)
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
	w.Upstream.Answers(func(rw http.ResponseWriter, r *http.Request) {
		if code := path.Base(r.URL.Path); code != "none" {
			rw.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(rw, "<Error><Code>"+code+"</Code></Error>")
		}
	})
	w.Run()
	rejectsAfter := func(code string, want int) {
		w.AwaitState(w.approved(jobstest.Call{Method: http.MethodPost, Path: "/" + code}).ID, []approvals.State{approvals.Succeeded, approvals.Failed}[want])
		dbtest.Eventually(t, code, func() bool { return len(w.Store.RejectedSince()) == want })
	}
	rejectsAfter("ExpiredToken", 1)
	rejectsAfter("AccessDenied", 1)
	rejectsAfter("none", 0)
	rejectsAfter("RequestExpired", 1)
}

func TestE2EAFixedQuotaIsNotCalledARateLimit(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("preset: aws, retry_on: [throttled]"))
	w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Retry-After", "90000")
		rw.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(rw, `{"__type":"LimitExceededException"}`)
	})
	w.Run()
	id := w.approved(jobstest.Call{}).ID
	w.AwaitState(id, approvals.Failed)
	require.Contains(t, w.Ticket(id).Problem.Detail, "LimitExceededException, which often means a fixed quota, and the next attempt")
}

func TestE2EA401AndASuccessKeepThePauseOfA429(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [401, 429]"))
	release := map[string]chan struct{}{"429": make(chan struct{}), "401": make(chan struct{}), "200": make(chan struct{})}
	w.Upstream.Answers(func(rw http.ResponseWriter, r *http.Request) {
		select {
		case <-release[path.Base(r.URL.Path)]:
		case <-t.Context().Done():
		}
		status, _ := strconv.Atoi(path.Base(r.URL.Path))
		rw.Header().Set("Retry-After", "60")
		rw.WriteHeader(status)
	})
	w.Run()
	ids := map[string]string{}
	for status := range release {
		ids[status] = w.approved(jobstest.Call{Method: http.MethodPost, Path: "/" + status}).ID
		dbtest.Eventually(t, "the call arrives", func() bool { return w.Upstream.CallsOf(ids[status]) == 1 })
	}
	for _, status := range []string{"429", "401"} {
		close(release[status])
		w.awaitRetry(ids[status])
	}
	close(release["200"])
	w.AwaitState(ids["200"], approvals.Succeeded)
	require.EqualValues(t, 1, w.Number(`SELECT count(*) FROM upstream_lanes WHERE health ? 'paused_until' AND NOT health ? 'probe_every'`))
}

func TestE2EA401EndsOnlyTheCallThatItConcerns(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [401]"))
	w.Upstream.Answers(func(rw http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "merge" {
			rw.WriteHeader(http.StatusUnauthorized)
		}
	})
	w.Run()
	w.AwaitState(w.approved(jobstest.Call{Method: http.MethodPost, Path: "/earlier"}).ID, approvals.Succeeded)
	merge := w.awaitRetry(w.approved(jobstest.Call{Method: http.MethodPost, Path: "/merge"}).ID).ID
	w.AwaitState(w.approved(jobstest.Call{Method: http.MethodPost, Path: "/later"}).ID, approvals.Succeeded)
	w.AwaitState(merge, approvals.Failed)
	require.Equal(t, 2, w.Upstream.CallsOf(merge))
	require.Equal(t, http.StatusUnauthorized, w.Ticket(merge).Result.Status)
	require.Empty(t, audit.Judge(w.RequireWhole(merge)))
	require.Zero(t, w.Number(`SELECT count(*) FROM upstream_lanes WHERE health ? 'probe_every'`))
}

func TestE2EGitHubs429WithoutAHeaderWaitsAMinute(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [429], preset: github"))
	w.Upstream.Status(http.StatusTooManyRequests)
	w.Run()
	x := w.awaitRetry(w.approved(jobstest.Call{}).ID)
	require.Equal(t, time.Minute, x.RetryAt().Sub(x.UpdatedAt))
}

func TestE2EStripesStoredErrorIsNotRetried(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [5xx], idempotent: true, preset: stripe"))
	w.Upstream.Limits(http.StatusInternalServerError, "Stripe-Should-Retry", "false")
	w.Run()
	id := w.approved(jobstest.Call{Method: http.MethodPost}).ID
	w.AwaitState(id, approvals.Failed)
	require.True(t, w.Ticket(id).MayHaveTakenEffect())
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}

func TestE2ERedeliverEndsThePauseOfItsEndpoint(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Limits(http.StatusServiceUnavailable, "Retry-After", "3600")
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	dbtest.Eventually(t, "the endpoint pauses", func() bool { return w.Number(`SELECT count(held_until) FROM callback_endpoints`) == 1 })
	_, err := w.Pool.Exec(t.Context(), `UPDATE callback_endpoints SET health = jsonb_build_object('open_until', now() + interval '14 minutes', 'trips', 7)`)
	require.NoError(t, err)
	w.Receiver.Status(http.StatusOK)
	var message string
	require.NoError(t, w.Pool.QueryRow(t.Context(), `SELECT message_id FROM deliveries`).Scan(&message))
	_, err = w.Store.Redeliver(t.Context(), message, approvals.Actor{Kind: approvals.ActorCaller, Name: jobstest.CallerName})
	require.NoError(t, err)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
}

func TestE2EAnUntriedCallProbesFirst(t *testing.T) {
	t.Parallel()
	w := setup(t, upstreamWith("retry_on: [401]"))
	w.Upstream.Status(http.StatusUnauthorized)
	w.Run()
	var untried string
	for n := range 3 {
		untried = w.approved(jobstest.Call{Method: http.MethodPost, Path: "/" + strconv.Itoa(n)}).ID
		dbtest.Eventually(t, "the call is queued", func() bool { return w.Number(`SELECT count(*) FROM lane_waiting`) == n+1 })
	}
	require.Zero(t, w.Upstream.CallsOf(untried))
	next, err := w.Store.TakeWaiting(t.Context(), "paused/"+w.Ticket(untried).Call.Upstream, 1)
	require.NoError(t, err)
	require.Equal(t, []string{untried}, next)
}
