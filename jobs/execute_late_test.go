package jobs_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/jobs/execute"
	"countersign/test/jobstest"
)

var operator = approvals.Actor{Kind: approvals.ActorPerson, Name: "hal", Via: "api"}

// wayToSend is a way in which a call gets to its send.
type wayToSend struct {
	shape func(*jobstest.Shape)
	// fresh means that no acknowledgement is lost. longOutage means that the quick retries have ended when the link returns.
	fresh, longOutage bool
	// direct means that a request sends the call, and inSubmit that the submit commits the intent of an allowed call.
	direct, inSubmit bool
	// earlier is the outcome of an attempt before this one.
	earlier *approvals.Outcome
}

var waysToSend = map[string]wayToSend{
	"a new intent":              {fresh: true},
	"found by a quick retry":    {},
	"found after an outage":     {longOutage: true},
	"found after a credential":  {shape: inTwoSteps},
	"found for a held request":  {direct: true, longOutage: true},
	"found in a submit":         {inSubmit: true},
	"found after a lost answer": {shape: func(s *jobstest.Shape) { s.Idempotent = true }, longOutage: true, earlier: &approvals.Outcome{Kind: approvals.Unknown}},
	"found after a 429": {
		shape:   func(s *jobstest.Shape) { s.Swap = []string{"idempotent: false", "retry_on: [429]"} },
		earlier: &approvals.Outcome{Kind: approvals.Answered, Result: &approvals.Result{ResultSummary: approvals.ResultSummary{Status: 429, Digest: strings.Repeat("0", 64)}}},
	},
}

// stopOfCall is what happens before a call can leave.
type stopOfCall struct {
	apply func(w *world, id string)
	// code is the problem of a first attempt that it stops late, unless that is approval_stale.
	code string
	// lift ends it, after the link has returned.
	lift                       func(w *world, id string)
	sent, doubted, hasDeadline bool
	needsApprover              bool
}

func asSuperuser(statement string) func(*world, string) {
	return func(w *world, _ string) {
		_, err := jobstest.Superuser(w.TB, w.URL).Exec(w.TB.Context(), statement)
		require.NoError(w.TB, err)
	}
}

func reloading(change func(*jobstest.Shape)) func(*world, string) {
	return func(w *world, _ string) { w.Reload(change) }
}

func haltCalls(w *world, _ string) {
	require.NoError(w.TB, w.Store.NoteServiceEvent(w.TB.Context(), execution.CallsStream, execution.CallsHalted, operator, nil))
}

var restartPostgres = asSuperuser(`INSERT INTO audit_status (part, timeline) VALUES ('signer', '7/00000001')`)

var stopsOfCalls = map[string]stopOfCall{
	"nothing": {apply: func(*world, string) {}, sent: true},
	"a halt":  {apply: haltCalls},
	"a restore stop": {doubted: true, apply: asSuperuser(
		`INSERT INTO audit_status (part, reason, held, red_since, held_since) VALUES ('signer', 'restored', true, now(), clock_timestamp())`)},
	"a restore stop that has ended": {doubted: true, apply: asSuperuser(`INSERT INTO audit_status (part, held_since) VALUES ('signer', clock_timestamp())`)},
	"a restart that is checked":     {apply: restartPostgres, lift: asSuperuser(`UPDATE audit_status SET timeline = server_timeline()`), sent: true},
	"a restart that is not checked": {apply: restartPostgres, hasDeadline: true},
	"a cancel":                      {code: "cancelled", apply: (*world).Cancel},
	"the deadline": {hasDeadline: true, apply: func(w *world, id string) {
		<-time.NewTimer(w.Ticket(id).ExecuteBy.Sub(jobstest.WallClock())).C
	}},
	"a lapse":          {code: "approval_withdrawn", needsApprover: true, apply: reloading(func(s *jobstest.Shape) { s.Members = "bo, chen" })},
	"a stricter rule":  {code: "policy_tightened", apply: reloading(func(s *jobstest.Shape) { s.Swap = append(s.Swap, "action: allow", "action: deny"); s.Denied = true })},
	"another upstream": {code: "binding_violation", apply: reloading(func(s *jobstest.Shape) { s.Upstream += "/v2" })},
}

func TestE2EEveryStopHoldsOnEveryWayToSend(t *testing.T) {
	t.Parallel()
	for wayName, way := range waysToSend {
		for stopName, stop := range stopsOfCalls {
			if way.inSubmit && stop.needsApprover {
				continue
			}
			t.Run(wayName+"/"+stopName, func(t *testing.T) {
				t.Parallel()
				w := setup(t)
				if way.shape != nil {
					w.Reload(way.shape)
				}
				c := jobstest.Call{Quiet: true}
				if stop.hasDeadline {
					c.Within = min(dbtest.Stretch(6*time.Second), 20*time.Second) // the test waits for it
				}
				if way.fresh {
					w.checkNewIntent(c, stop)
				} else {
					w.checkLateIntent(c, way, stop)
				}
			})
		}
	}
}

func (w *world) checkNewIntent(c jobstest.Call, stop stopOfCall) {
	id := w.approved(c).ID
	w.SQL(`DELETE FROM river_job`)
	stop.apply(w, id)
	err := w.started().Direct(w.TB.Context(), id, newSink())
	if !stop.sent || stop.lift != nil {
		require.ErrorIs(w.TB, err, execute.ErrNotDirect)
		require.Empty(w.TB, w.Upstream.Requests())
	}
	if stop.lift != nil {
		stop.lift(w, id)
	}
	if stop.sent {
		w.AwaitState(id, approvals.Succeeded)
		require.Len(w.TB, w.Upstream.Requests(), 1)
	}
}

func (w *world) checkLateIntent(c jobstest.Call, way wayToSend, stop stopOfCall) {
	late := w.loseAcknowledgement(c, way, newSink())
	stop.apply(w, late.id)
	before := w.Ticket(late.id)
	late.link.down.Store(false)
	if stop.lift != nil {
		<-time.NewTimer(time.Second).C // a wrong send would happen now
		require.Empty(w.TB, w.Upstream.Requests())
		stop.lift(w, late.id)
	}
	got := w.Await(late.id, "without its claim", func(t approvals.Ticket) bool { return t.Worker == "" })
	events := w.RequireWhole(late.id)[before.Version:]
	require.Zero(w.TB, jobstest.Count(events, approvals.EventExecuting)+jobstest.Count(events, approvals.EventApprovalLapsed), "the checks write no events")
	if stop.sent {
		require.Equal(w.TB, approvals.Succeeded, got.State)
		require.Len(w.TB, w.Upstream.Requests(), 1)
		return
	}
	require.Empty(w.TB, w.Upstream.Requests())
	switch send := got.SendState(time.Time{}); {
	case stop.doubted, way.earlier != nil && way.earlier.Kind == approvals.Unknown:
		require.Equal(w.TB, approvals.SendStateUnknown, send)
	case way.earlier != nil:
		require.NotEqual(w.TB, approvals.SendStateNotSent, send)
		require.False(w.TB, got.InDoubt(time.Time{}) || got.AttemptInDoubt())
	default:
		require.Equal(w.TB, []any{approvals.Failed, approvals.SendStateNotSent}, []any{got.State, send})
		require.Len(w.TB, events, 1)
		require.Equal(w.TB, jobstest.Or(stop.code, "approval_stale"), got.Problem.Code)
	}
}

// lateCall has a committed send intent, and its process has lost the link to the database.
type lateCall struct {
	id   string
	link *dbProxy
	// ended is done when the request has its whole response.
	ended *sync.WaitGroup
}

func (w *world) loseAcknowledgement(c jobstest.Call, way wayToSend, s *sink, tune ...func(*jobs.Runner)) lateCall {
	ctx := w.TB.Context()
	late := lateCall{link: newDBProxy(w.TB, w.URL, string(approvals.EventExecuting), true, 1), ended: &sync.WaitGroup{}}
	late.link.lasting.Store(true)
	pool := dbtest.PoolOf(w.TB, late.link.url)
	r := w.Runner(slowly, func(c *jobs.Config) { c.Store = dbtest.Store(w.TB, pool, w.Outbox) })
	if way.longOutage {
		r.RetryIntentBriefly()
	}
	for _, f := range tune {
		f(r)
	}
	w.TB.Cleanup(late.ended.Wait)
	w.StartRunner(r)
	w.TB.Cleanup(func() { late.link.down.Store(false) })
	if way.inSubmit {
		c.Method, c.Direct = http.MethodGet, true
		request := w.Request(c)
		late.id = request.Submission.ID
		_, err := r.SubmitDirect(ctx, request)
		require.ErrorIs(w.TB, err, pg.ErrUnavailable)
	} else {
		late.id = w.approvedWithoutJob(c, way.earlier)
	}
	if way.direct {
		late.ended.Go(func() { _ = r.Direct(ctx, late.id, s) })
	} else if !way.inSubmit {
		w.Enqueue(approvals.Execute{TicketID: late.id})
	}
	w.Await(late.id, "executing", func(t approvals.Ticket) bool { return t.State == approvals.Executing && !t.AwaitsRetry() })
	if way.longOutage {
		<-time.NewTimer(500 * time.Millisecond).C
	}
	return late
}

// approvedWithoutJob returns an approved ticket, after one attempt if earlier is set.
func (w *world) approvedWithoutJob(c jobstest.Call, earlier *approvals.Outcome) string {
	config := w.Config.Load()
	dir := config.Directory()
	id := w.Submit(c).ID
	steps := []tickets.Decide{func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		ana := approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "api"}
		return t.Decide(ana, approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: t.Digest}, dir, now)
	}}
	if earlier != nil {
		steps = append(steps, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.Claim(deadWorker, dir, config.AtSend(t, now), now)
		}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.BeginExecution(t.Epoch, deadWorker, t.Digest, dir, config.AtSend(t, now), now)
		}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.FinishExecution(t.Epoch, deadWorker, *earlier, now)
		})
	}
	for _, step := range steps {
		w.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			tr, err := step(t, now)
			tr.Effects = nil
			return tr, err
		})
	}
	return id
}

func TestE2ELateCallGetsAFreshToken(t *testing.T) {
	t.Parallel()
	tokens := jobstest.Serve(t)
	var minted atomic.Int32
	tokens.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(rw, `{"access_token": "minted-%d", "expires_in": 3600}`, minted.Add(1))
	})
	w := setup(t, withOAuth2(tokens, "read"))
	link := newDBProxy(t, w.URL, string(approvals.EventExecuting), true, 0)
	pool := dbtest.PoolOf(t, link.url)
	var ahead atomic.Int64
	w.Run(slowly, func(c *jobs.Config) {
		c.Store = dbtest.Store(t, pool, w.Outbox)
		c.Now = func() time.Time { return jobstest.WallClock().Add(time.Duration(ahead.Load())) }
	})
	w.AwaitState(w.approved(jobstest.Call{Quiet: true}).ID, approvals.Succeeded) // it caches the token

	link.lasting.Store(true)
	link.cuts.Store(1)
	id := w.approved(jobstest.Call{Quiet: true}).ID
	w.AwaitState(id, approvals.Executing)
	ahead.Store(int64(2 * time.Hour))
	link.down.Store(false)
	w.AwaitState(id, approvals.Succeeded)
	require.Equal(t, []string{"Bearer minted-1", "Bearer minted-2"}, w.Upstream.Authorizations())
}

func TestE2ELateCallStreamsBeyondItsTimeLimit(t *testing.T) {
	t.Parallel()
	limit := min(dbtest.Stretch(3*time.Second), 15*time.Second) // the upstream's own timeout must not end the stream
	w := setup(t, func(s *jobstest.Shape) { s.Timeout = 50 * time.Second })
	w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(rw, "start\n")
		_ = http.NewResponseController(rw).Flush()
		<-time.NewTimer(limit + time.Second).C
		_, _ = io.WriteString(rw, "last\n")
	})
	s := newSink()
	late := w.loseAcknowledgement(jobstest.Call{Quiet: true}, waysToSend["found for a held request"], s, func(r *jobs.Runner) { r.LimitDirectCalls(limit) })
	late.link.down.Store(false)
	late.ended.Wait()
	_, _, body := s.seen()
	require.Equal(t, "start\nlast\n", body)
}

func TestE2EHaltStopsTheNextTryToConnect(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Upstream = "http://127.0.0.1:" + refusingPort(t) })
	r := w.started()
	res, err := r.SubmitDirect(t.Context(), w.Request(allowedCall))
	require.NoError(t, err)
	haltCalls(w, "")
	require.NoError(t, r.Direct(t.Context(), res.Ticket.ID, newSink()))
	require.Contains(t, w.Ticket(res.Ticket.ID).Problem.Detail, "an operator halted all calls")
}
