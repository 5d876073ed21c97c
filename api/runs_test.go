package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	goclient "countersign/client"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/invariants"
	"countersign/policy"
)

// runsSection follows the rules of the configuration.
const runsSection = `
runs:
  - name: deploy
    callers: [payroll, other]
    covers: [change]
    max_calls: 3
    stages: [{name: peer, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
  - name: apply
    callers: [payroll]
    stages: [{name: peer, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
`

func setupRuns(t *testing.T) *bundle {
	t.Helper()
	b := setup(t, func(c *api.Config) { c.Identify = tokens })
	b.config = parseConfig(t, b.text(t, "", "")+runsSection)
	return b
}

// keyed posts with a key, under a new Idempotency-Key.
func (b *bundle) keyed(t *testing.T, key, path, body string) reply {
	t.Helper()
	return b.do(t, call{method: "POST", path: path, body: body, key: key, header: headers("Idempotency-Key", freshKey())})
}

func (b *bundle) approvedRun(t *testing.T, key, body string) string {
	t.Helper()
	id := b.keyed(t, key, "/v1/runs", body).id(t)
	b.approve(t, id, "bo")
	return id
}

// startedRun returns the id and the key of a new run.
func (b *bundle) startedRun(t *testing.T, key, name string) (id, runKey string) {
	t.Helper()
	id = b.approvedRun(t, key, `{"name":"`+name+`"}`)
	r := b.keyed(t, key, "/v1/runs/"+id+"/start", "")
	require.Equal(t, http.StatusOK, r.status, "start: %s", r.raw)
	return id, fmt.Sprint(r.field(t, "key"))
}

func newApprovedRun(t *testing.T, b *bundle, caller string) string {
	t.Helper()
	return b.approvedRun(t, b.people[caller], `{"name":"deploy"}`)
}

func newStartedRun(t *testing.T, b *bundle, caller string) string {
	t.Helper()
	id, _ := b.startedRun(t, b.people[caller], "deploy")
	return id
}

// sendUnderPolicy takes a ticket to succeeded under the current policy.
func (b *bundle) sendUnderPolicy(t *testing.T, id string) {
	t.Helper()
	b.attemptUnderPolicy(t, id, http.StatusOK)
}

func (b *bundle) attemptUnderPolicy(t *testing.T, id string, status int) {
	t.Helper()
	b.advance(t, id, func(tk approvals.Ticket, now time.Time) (approvals.Transition, error) {
		claim, err := tk.Claim("worker-7", b.config.Directory(), b.config.Today(tk), now)
		if err != nil {
			return claim, err
		}
		intent, err := claim.Ticket.BeginExecution(1, "worker-7", tk.Digest, b.config.Directory(), b.config.Today(tk), now)
		return claim.Then(intent), err
	})
	b.finish(t, id, status, `{}`)
}

func (b *bundle) requireInvariants(t *testing.T) {
	t.Helper()
	report, err := invariants.Check(t.Context(), b.pool, invariants.Config{Box: dbtest.Box(t), Keys: dbtest.Keyring(t), Grace: time.Hour})
	require.NoError(t, err)
	require.Empty(t, report.Findings)
}

func TestRunCoversOnlyTheCallsOfItsKey(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	id, key := b.startedRun(t, b.key, "deploy")
	state := func(key, method string) any {
		return b.keyed(t, key, "/v1/tickets", `{"upstream":"billing","method":"`+method+`","path":"/x"}`).field(t, "state")
	}
	require.Equal(t, "pending", state(b.key, "DELETE"), "the caller's own key")
	require.Equal(t, "pending", state(key, "PUT"), "another rule")
	require.Equal(t, "denied", state(key, "OPTIONS"))
	require.Equal(t, "approved", state(key, "GET"))
	require.Equal(t, "pending", b.keyed(t, key, "/v1/tickets", `{"upstream":"billing","method":"DELETE","path":"/x","on_behalf_of":"bo"}`).field(t, "state"),
		"on behalf of the run's approver")
	requireProblem(t, b.keyed(t, key, "/v1/runs", `{"name":"deploy"}`), http.StatusForbidden, "scope_missing")
	requireProblem(t, b.keyed(t, key, "/v1/runs/"+newApprovedRun(t, b, "payroll")+"/start", ""), http.StatusForbidden, "scope_missing")
	requireProblem(t, b.keyed(t, key[:len(key)-8]+"00000000", "/v1/tickets", deletion), http.StatusUnauthorized, "unauthenticated")

	sent, unsent := b.keyed(t, key, "/v1/tickets", deletion), b.keyed(t, key, "/v1/tickets", deletion).id(t)
	require.Equal(t, map[string]any{"id": id, "name": "deploy", "use": 1.0}, sent.field(t, "in_run"))
	b.sendUnderPolicy(t, sent.id(t))
	require.Contains(t, string(b.as(t, "bo", "GET", "/v1/runs", "").raw), `"calls":2`)
	require.Empty(t, b.get(t, "/v1/grants").field(t, "items"))
	require.NotContains(t, b.dump(t), key[len(key)-64:])

	for range 2 {
		done := b.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":3}`)
		require.Equal(t, []any{"failed", "run_failed", "exited", 3.0},
			[]any{done.field(t, "state"), done.field(t, "error", "code"), done.field(t, "run", "ended"), done.field(t, "run", "exit_status")})
	}
	requireProblem(t, b.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":0}`), http.StatusConflict, "already_final")
	require.Equal(t, "its run has ended (its command exited); nothing was sent", b.get(t, "/v1/tickets/"+unsent).field(t, "error", "detail"))
	require.Contains(t, b.keyed(t, key, "/v1/tickets", deletion).field(t, "detail"), "its command exited")
	require.Empty(t, b.get(t, "/v1/runs").field(t, "items"))
	b.requireInvariants(t)
}

func TestOneApprovalStartsOneCommand(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	c, err := goclient.New(goclient.Config{BaseURL: b.url, Key: goclient.Secret(b.key)})
	require.NoError(t, err)
	ctx, request := t.Context(), goclient.RunRequest{
		Name: "apply", Command: []string{"terraform", "apply"}, Files: []goclient.RunFile{{Name: "plan.out", SHA256: strings.Repeat("a", 64)}},
		Show: "1 to add", CallbackURL: "https://hooks.example.com/runs", IdempotencyKey: "job-7",
	}
	ticket, err := c.RequestRun(ctx, request)
	require.NoError(t, err)
	_, err = c.StartRun(ctx, ticket.ID, request.Command, request.Files)
	require.ErrorContains(t, err, "its ticket is pending")
	b.approve(t, ticket.ID, "bo")
	resumed, err := c.RequestRun(ctx, request)
	require.NoError(t, err)
	require.Equal(t, []any{ticket.ID, goclient.Approved}, []any{resumed.ID, resumed.State})
	_, err = c.StartRun(ctx, ticket.ID, []string{"terraform", "destroy"}, request.Files)
	require.ErrorContains(t, err, "the command differs")
	_, err = c.StartRun(ctx, ticket.ID, request.Command, []goclient.RunFile{{Name: "plan.out", SHA256: strings.Repeat("b", 64)}})
	require.ErrorContains(t, err, "a file differs")

	var racing sync.WaitGroup
	started, errs := make([]*goclient.StartedRun, 4), make([]error, 4)
	for i := range started {
		racing.Go(func() { started[i], errs[i] = c.StartRun(ctx, ticket.ID, request.Command, request.Files) })
	}
	racing.Wait()
	var winners []*goclient.StartedRun
	for i, err := range errs {
		if err == nil {
			winners = append(winners, started[i])
		} else {
			require.ErrorIs(t, err, goclient.ErrConflict)
		}
	}
	require.Len(t, winners, 1)
	ticket, err = winners[0].Heartbeat(ctx)
	require.NoError(t, err)
	require.Empty(t, ticket.Run.Ended)
	require.Equal(t, "pending", b.keyed(t, string(winners[0].Key), "/v1/tickets", deletion).field(t, "state"), "a plain run covers nothing")
	ticket, err = winners[0].Finish(ctx, 0)
	require.NoError(t, err)
	require.NoError(t, ticket.Err())
	require.Contains(t, string(b.payloads(t)[0]), `"exit_status":0`)
	b.requireInvariants(t)

	again := call{method: "POST", path: "/v1/runs/" + newApprovedRun(t, b, "payroll") + "/start", header: headers("Idempotency-Key", "nonce")}
	first := b.do(t, again).field(t, "key")
	require.NotNil(t, first)
	require.Equal(t, first, b.do(t, again).field(t, "key"), "after a lost response")
}

func TestRunCountsRacingCallsExactly(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	id, key := b.startedRun(t, b.key, "deploy")
	var replies []<-chan reply
	for range 8 {
		replies = append(replies, b.inBackground(t, call{method: "POST", path: "/v1/tickets", body: deletion, key: key, header: headers("Idempotency-Key", freshKey())}))
	}
	var covered []string
	for _, done := range replies {
		if r := <-done; r.field(t, "state") == "approved" {
			covered = append(covered, r.id(t))
		} else {
			require.Contains(t, string(r.raw), "the run has ended")
		}
	}
	require.Len(t, covered, 3)
	require.Equal(t, "call_limit", b.keyed(t, key, "/v1/runs/"+id+"/heartbeat", "").field(t, "run", "ended"))
	b.sendUnderPolicy(t, covered[0]) // it was within the limit
	b.as(t, "bo", "POST", "/v1/runs/"+id+"/stop", "")
	require.Equal(t, approvals.Failed, b.stored(t, covered[1]).State)
	require.Equal(t, "run_ended", b.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":0}`).field(t, "error", "code"))
	b.requireInvariants(t)
}

func TestE2ERunEnds(t *testing.T) {
	t.Parallel()
	for want, end := range map[string]func(t *testing.T, b *bundle, id string){
		"stopped by chen: wrong release": func(t *testing.T, b *bundle, id string) {
			t.Helper()
			require.Equal(t, "stopped", b.as(t, "chen", "POST", "/v1/runs/"+id+"/stop", `{"reason":"wrong release"}`).field(t, "run", "ended"))
		},
		"(it was stopped by payroll)": func(t *testing.T, b *bundle, id string) { t.Helper(); b.cancel(t, id, "") },
		"time limit":                  func(_ *testing.T, b *bundle, _ string) { b.clock.move(24 * time.Hour) },
		"heartbeats stopped": func(t *testing.T, b *bundle, id string) {
			t.Helper()
			_, err := b.pool.Exec(t.Context(), `UPDATE run_heartbeats SET heartbeat_at = now() + interval '1 hour'`)
			require.NoError(t, err)
			alive, err := b.store.Orphans(t.Context(), 10)
			require.NoError(t, err)
			require.Empty(t, alive)
			_, err = b.pool.Exec(t.Context(), `UPDATE run_heartbeats SET heartbeat_at = now() - interval '61 seconds'`)
			require.NoError(t, err)
			lost, err := b.store.Orphans(t.Context(), 10)
			require.NoError(t, err)
			require.Len(t, lost, 1)
			b.advance(t, id, func(tk approvals.Ticket, now time.Time) (approvals.Transition, error) {
				return tk.Abandon(lost[0].Epoch, now)
			})
			require.Equal(t, "run_lost", b.get(t, "/v1/tickets/"+id).field(t, "error", "code"))
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			b := setupRuns(t)
			id, key := b.startedRun(t, b.key, "deploy")
			b.keyed(t, key, "/v1/runs/"+id+"/heartbeat", "")
			end(t, b, id)
			r := b.keyed(t, key, "/v1/tickets", deletion)
			requireProblem(t, r, http.StatusUnauthorized, "unauthenticated")
			require.Contains(t, r.field(t, "detail"), want)
			require.Equal(t, "failed", b.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":143}`).field(t, "state"))
			b.requireInvariants(t)
		})
	}
}

func TestRunKeepsTheScopeThatWasApproved(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	waiting := newApprovedRun(t, b, "payroll")
	id, key := b.startedRun(t, b.key, "deploy")
	b.config = parseConfig(t, b.text(t, "  - {name: vault, match: {upstream: vault}, action: deny}\n", "")+runsSection)
	unsent := b.keyed(t, key, "/v1/tickets", deletion)
	require.Equal(t, "approved", unsent.field(t, "state"), "after an unrelated change")

	// Without the rule that denies them, OPTIONS calls would reach the covered rule.
	b.config = parseConfig(t, strings.Replace(b.text(t, "", ""), "  - {name: no-options", "#", 1)+runsSection)
	require.Contains(t, b.keyed(t, key, "/v1/tickets", deletion).field(t, "error", "detail"), "have changed")
	requireProblem(t, b.keyed(t, b.key, "/v1/runs/"+waiting+"/start", ""), http.StatusConflict, "conflict")
	require.Equal(t, approvals.Failed, b.stored(t, waiting).State)
	run, use := b.stored(t, id), b.stored(t, unsent.id(t))
	require.Equal(t, approvals.GrantInvalid, run.GrantOver(b.config.Directory(), b.config.Today(run), run.UpdatedAt).State)
	tr, err := use.Claim("w", b.config.Directory(), b.config.Today(use), use.UpdatedAt)
	require.Error(t, err)
	require.Equal(t, approvals.Failed, tr.Ticket.State)
}

func TestRunOutlastsAMissingCallerButNotItsPerson(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	whole := b.config
	over := func(id string) *approvals.GrantEnd {
		run := b.stored(t, id)
		return b.config.GrantOver(run, run.UpdatedAt)
	}
	id, key := b.startedRun(t, b.key, "deploy")
	forPerson := b.approvedRun(t, b.key, `{"name":"deploy","on_behalf_of":"olaf"}`)
	waiting := b.approvedRun(t, b.key, `{"name":"deploy","on_behalf_of":"olaf"}`)
	require.Equal(t, http.StatusOK, b.keyed(t, b.key, "/v1/runs/"+forPerson+"/start", "").status)

	b.config = parseConfig(t, strings.ReplaceAll(b.text(t, "", "")+runsSection, "payroll", "wages"))
	require.Nil(t, over(id))
	requireProblem(t, b.keyed(t, key, "/v1/tickets", deletion), http.StatusUnauthorized, "unauthenticated")

	b.config = parseConfig(t, strings.ReplaceAll(b.text(t, "", "")+runsSection, "olaf", "olav"))
	require.Equal(t, approvals.GrantInvalid, over(forPerson).State)
	require.Contains(t, b.keyed(t, b.key, "/v1/runs/"+waiting+"/start", "").field(t, "detail"), "lacks its requester olaf")

	b.config = whole
	require.Equal(t, "approved", b.keyed(t, key, "/v1/tickets", deletion).field(t, "state"))
	require.Equal(t, http.StatusOK, b.keyed(t, b.key, "/v1/runs/"+waiting+"/start", "").status)
}

func TestRunKeyHasTheLimitsOfTheKeyThatStartedIt(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	_, narrow := b.startedRun(t, b.people["narrowkey"], "deploy")
	requireProblem(t, b.keyed(t, narrow, "/v1/tickets", deletion), http.StatusForbidden, "upstream_not_allowed")

	_, key := b.startedRun(t, b.key, "deploy")
	_, byToken := b.startedRun(t, "caller.by.token", "deploy")
	_, hash, err := policy.NewKey()
	require.NoError(t, err)
	b.config = parseConfig(t, strings.Replace(b.text(t, "", ""), hashOf(b.key), hash, 1)+runsSection)
	requireProblem(t, b.keyed(t, key, "/v1/tickets", deletion), http.StatusUnauthorized, "unauthenticated")
	require.Equal(t, "approved", b.keyed(t, byToken, "/v1/tickets", deletion).field(t, "state"))
}

func TestRunDoesNotStartDuringAHalt(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	id := newApprovedRun(t, b, "payroll")
	require.NoError(t, b.store.NoteServiceEvent(t.Context(), execution.CallsStream, execution.CallsHalted, approvals.Actor{Kind: approvals.ActorPerson, Name: "dora"}, map[string]string{}))
	requireProblem(t, b.keyed(t, b.key, "/v1/runs/"+id+"/start", ""), http.StatusServiceUnavailable, "unavailable")
	require.Equal(t, approvals.Approved, b.stored(t, id).State)
}

func TestBadRunRequestsAreRefused(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	for body, want := range map[string]string{
		`{"name":"apply"}`: "it has: deploy",
		`{"name":"deploy","files":[{"name":"a","sha256":"x"}]}`: "64 hex digits",
		`{"name":"deploy","on_behalf_of":"zed"}`:                "on_behalf_of",
	} {
		r := b.keyed(t, b.other, "/v1/runs", body)
		requireProblem(t, r, http.StatusUnprocessableEntity, "validation_failed")
		require.Contains(t, string(r.raw), want)
	}
	require.Zero(t, b.tickets(t))
	requireProblem(t, b.keyed(t, b.key, "/v1/runs/"+b.submit(t, deletion).id(t)+"/start", ""), http.StatusConflict, "conflict")
}

func TestE2ERunSucceedsOnlyIfItDidAllItsWork(t *testing.T) {
	t.Parallel()
	endGrant := func(t *testing.T, b *bundle, id string, state approvals.GrantState) {
		t.Helper()
		b.advance(t, id, func(tk approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return tk.EndGrant(approvals.Actor{Kind: approvals.ActorTimer, Name: "sweeper", Via: "job"}, approvals.GrantEnd{State: state}, b.config.Directory(), now)
		})
	}
	for name, c := range map[string]struct {
		run, code string
		meanwhile func(t *testing.T, b *bundle, id, key string)
	}{
		"stopped": {"apply", "run_ended", func(t *testing.T, b *bundle, id, _ string) {
			t.Helper()
			b.as(t, "bo", "POST", "/v1/runs/"+id+"/stop", "")
		}},
		"time limit": {"apply", "run_ended", func(t *testing.T, b *bundle, id, _ string) { t.Helper(); endGrant(t, b, id, approvals.GrantExpired) }},
		"a call failed before it was sent": {"deploy", "run_incomplete", func(t *testing.T, b *bundle, _, key string) {
			t.Helper()
			endGrant(t, b, b.keyed(t, key, "/v1/tickets", deletion).id(t), approvals.GrantInvalid)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupRuns(t)
			id, key := b.startedRun(t, b.key, c.run)
			c.meanwhile(t, b, id, key)
			require.Equal(t, c.code, b.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":0}`).field(t, "error", "code"))
		})
	}
}

func TestE2ERunFailsIfACallStillWaitsAtItsExit(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	id, key := b.startedRun(t, b.key, "deploy")
	b.sendUnderPolicy(t, b.keyed(t, key, "/v1/tickets", deletion).id(t))
	b.cancel(t, b.keyed(t, key, "/v1/tickets", deletion).id(t), "")
	b.keyed(t, key, "/v1/tickets", deletion)
	require.Contains(t, b.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":0}`).field(t, "error", "detail"), "never sent 1 of the calls")
	b.requireInvariants(t)
}

func TestRunDoesNotCallAnAttemptedCallUnsent(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	b.config = parseConfig(t, strings.Replace(b.text(t, "", ""), "{name: billing, ", "{name: billing, idempotent: true, retry_on: [5xx], ", 1)+runsSection)
	id, key := b.startedRun(t, b.key, "deploy")
	b.attemptUnderPolicy(t, b.keyed(t, key, "/v1/tickets", deletion).id(t), http.StatusServiceUnavailable)
	detail := b.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":0}`).field(t, "error", "detail")
	require.Contains(t, detail, "stopped 1 of its calls after an attempt that may have taken effect")
	require.NotContains(t, detail, "never sent")
}

func TestRunDoesNotDoubtACallThatWasRefused(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	b.config = parseConfig(t, strings.Replace(b.text(t, "", ""), "{name: billing, ", "{name: billing, retry_on: [401], ", 1)+runsSection)
	id, key := b.startedRun(t, b.key, "deploy")
	b.attemptUnderPolicy(t, b.keyed(t, key, "/v1/tickets", deletion).id(t), http.StatusUnauthorized)
	detail := b.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":0}`).field(t, "error", "detail")
	require.Contains(t, detail, "stopped 1 of its calls that the upstream had refused so far")
	require.NotContains(t, detail, "may have taken effect")
}

func TestStopCancelsARunThatWasNotStarted(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	id := b.approvedRun(t, b.key, `{"name":"deploy","command":["a"]}`)
	require.Contains(t, b.keyed(t, b.key, "/v1/runs/"+id+"/start", "").field(t, "detail"), "repeat the approved command")
	requireProblem(t, b.keyed(t, b.other, "/v1/runs/"+id+"/stop", ""), http.StatusNotFound, "not_found")
	for range 2 {
		r := b.as(t, "bo", "POST", "/v1/runs/"+id+"/stop", `{"reason":"too late"}`)
		require.Equal(t, "the run was not started (it was stopped by bo: too late)", r.field(t, "error", "detail"))
	}
	require.Contains(t, b.keyed(t, b.key, "/v1/runs/"+id+"/start", `{"command":["a"]}`).field(t, "detail"), "is cancelled")
	b.requireInvariants(t)
}

func TestRunIsNotLostForAnOutageOfTheGate(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	id, _ := b.startedRun(t, b.key, "deploy")
	lostAfter := func(sql string) []execution.Claim {
		_, err := b.pool.Exec(t.Context(), sql)
		require.NoError(t, err)
		require.NoError(t, b.store.Heartbeat(t.Context(), "worker-7"))
		lost, err := b.store.Orphans(t.Context(), 10)
		require.NoError(t, err)
		return lost
	}
	const silent = `UPDATE run_heartbeats SET heartbeat_at = now() - interval '5 minutes'; `
	require.Empty(t, lostAfter(`INSERT INTO run_heartbeats VALUES ('`+id+`', now() - interval '5 minutes')`), "after a restart")
	require.Empty(t, lostAfter(silent+`UPDATE workers SET heartbeat_at = now() - interval '5 minutes'`), "after the database was down")
	require.Len(t, lostAfter(silent+`UPDATE workers SET heartbeat_at = now() + interval '25 seconds'`), 1, "while the gate was up")
}
