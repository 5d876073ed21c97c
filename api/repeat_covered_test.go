package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/policy"
)

const coveredConfiguration = `
callers: [{name: ci, key_sha256: KEY_HASH, upstreams: [api]}]
people: [{name: ana, email: ana@example.com}, {name: bo, email: bo@example.com}]
upstreams: [{name: api, base_url: "UPSTREAM", preset: generic, hold: 0s, mcp: true, late_approval: send}]
rules:
  - {name: change, match: {}, stages: &bo [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}
runs:
  - {name: deploy, callers: [ci], covers: [change], stages: *bo}
`

// A client was told that its repeat joins the ticket. That must hold if the repeat would need no card.
func TestE2ERepeatThatNeedsNoCardJoins(t *testing.T) {
	t.Parallel()
	w := &holdWorld{pool: dbtest.Pool(t), calls: make(map[string]int), handlers: make(map[string]http.HandlerFunc)}
	upstream := httptest.NewServer(http.HandlerFunc(w.serve))
	t.Cleanup(upstream.Close)
	own, hash, err := policy.NewKey()
	require.NoError(t, err)
	w.configText = strings.NewReplacer("KEY_HASH", hash, "UPSTREAM", upstream.URL).Replace(coveredConfiguration)
	p := w.startProcess(t, parseConfig(t, w.configText))
	w.a, w.b, p.key = p, p, own
	post := func(key, path string) reply {
		return p.send(t, "POST", "/proxy/api"+path, "amount=5", "Authorization", "Bearer "+key, "Prefer", "wait=0")
	}

	const arguments = `{"method":"POST","path":"/tool"}`
	_, tool := callTool(t, p, own, "api_request", arguments)
	p.approve(t, tool, "bo")
	p.until(t, tool, approvals.Succeeded)
	sent := w.approveLate(t, "POST", "/proxy/api/sent", "amount=5")
	named := w.approveLate(t, "POST", "/proxy/api/named", "amount=5")
	waiting, denied := askOnce(t, p, "/proxy/api/waiting"), askOnce(t, p, "/proxy/api/denied")
	p.decide(t, denied, "bo", approvals.Deny)
	run, key := p.startedRun(t, own, "deploy")

	_, joined := callTool(t, p, key, "api_request", arguments)
	require.Equal(t, tool, joined)
	requireWarned(t, post(key, "/sent"), sent)
	w.collect(t, sent)
	require.Zero(t, p.stored(t, run).Grant.Used, "a join is no call of the run")

	require.NotEqual(t, waiting, requireTheirs(t, post(key, "/waiting")), "the run does not wait for an earlier card")
	closed := p.stored(t, waiting)
	require.Equal(t, approvals.Cancelled, closed.State)
	require.Contains(t, closed.Problem.Detail, "the approved run deploy ("+run+") covers the same call")
	require.Equal(t, 1, p.stored(t, run).Grant.Used)

	// The run's calls inherit its person, whom the first request did not name.
	forAna := p.approvedRun(t, own, `{"name":"deploy","on_behalf_of":"ana"}`)
	anasKey, _ := p.keyed(t, own, "/v1/runs/"+forAna+"/start", "").field(t, "key").(string)
	requireWarned(t, post(anasKey, "/named"), named)
	for _, path := range []string{"/tool", "/sent", "/waiting", "/named"} {
		require.Equal(t, 1, w.sent(path), path)
	}

	require.NotEqual(t, denied, requireTheirs(t, post(key, "/denied")), "the run started after the denial")
	require.NotEqual(t, requireTheirs(t, post(key, "/sent")), requireTheirs(t, post(key, "/sent")))
	require.Equal(t, 3, w.sent("/sent"), "equal calls that the run lets pass are separate calls")
}

func TestE2ERepeatUnderGrantOrBudgetJoins(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	lenient := w.processWith(t, strings.NewReplacer("rules:\n", "rules:\n  - {name: few, match: {path: /few}, action: allow, budget: {calls: 5, per: 1h}}\n"))
	waiting := askOnce(t, w.a, "/proxy/api/few")
	require.Equal(t, waiting, askOnce(t, lenient, "/proxy/api/few"))
	require.Zero(t, w.sent("/few"))

	own := &holdWorld{pool: dbtest.Pool(t), upstream: w.upstream}
	p := own.startProcess(t, parseConfig(t, strings.Replace(w.configText, "match: {}\n", "match: {}\n    grants: {max_duration: 1h, max_calls: 5}\n", 1)))
	own.a, own.b, p.key = p, p, w.a.key
	waiting = askOnce(t, p, "/proxy/api/granted")
	grant := requireOurs(t, p.send(t, "POST", "/proxy/api/granted", "amount=6", "Prefer", "wait=0"), approvals.Pending)
	p.advance(t, grant, func(tk approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return tk.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo", Via: "slack", Ref: "T1/U1"}, approvals.Decision{
			Person: "bo", Verdict: approvals.Approve, Stage: tk.Stage, Digest: tk.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 5},
		}, p.config.Directory(), now)
	})
	requireTheirs(t, p.send(t, "POST", "/proxy/api/granted", "amount=7"))
	require.Equal(t, waiting, requireOurs(t, p.send(t, "POST", "/proxy/api/granted", "amount=5", "Prefer", "wait=0"), approvals.Pending))
}

func TestE2ERunReplacesAWaitingCardOnlyIfItSendsTheCall(t *testing.T) {
	t.Parallel()
	w := setupOnRepeat(t, "rules:\n", "runs: [{name: deploy, callers: [payroll], covers: [change], max_calls: 20, stages: "+
		`[{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}]`+"\nrules:\n")
	_, key := w.a.startedRun(t, w.a.key, "deploy")
	inRun := func(path string, pairs ...string) reply {
		return w.b.send(t, "POST", path, "amount=5", append(pairs, "Authorization", "Bearer "+key, "Prefer", "wait=0")...)
	}
	own := []string{"Idempotency-Key", "order-1"}
	keyed := askOnce(t, w.a, "/proxy/api/keyed-card", own...)
	sent := requireTheirs(t, inRun("/proxy/api/keyed-card", own...))
	w.a.until(t, keyed, approvals.Cancelled)
	require.Equal(t, sent, requireTheirs(t, w.a.send(t, "POST", "/proxy/api/keyed-card", "amount=5", own...)), "the key moves to the run's call")

	forAna := []string{"Countersign-On-Behalf-Of", "ana"}
	uncovered := askOnce(t, w.a, "/proxy/api/secret/a", forAna...)
	require.Equal(t, uncovered, requireOurs(t, inRun("/proxy/api/secret/a", forAna...), approvals.Pending))

	for i := range 10 { // an approval that races with the run's call must not send it too
		path := fmt.Sprint("/race", i)
		card := w.a.stored(t, askOnce(t, w.a, "/proxy/api"+path))
		response := postAsync(t, w.b, "/proxy/api"+path, "Authorization", "Bearer "+key)
		_, _ = w.a.store.Advance(t.Context(), tickets.Ref{ID: card.ID}, func(tk approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return tk.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo", Via: "slack", Ref: "T1/U1"},
				approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: card.Digest}, w.a.config.Directory(), now)
		})
		requireTheirs(t, receive(t, response))
		require.True(t, w.a.stored(t, card.ID).Done())
		require.Equal(t, 1, w.sent(path))
	}
}

func TestE2ENoTicketTakesOverACallThatARestoreHasPutInDoubt(t *testing.T) {
	t.Parallel()
	w := setupOnRepeat(t, "rules:\n", "runs: [{name: deploy, callers: [payroll], covers: [change], max_calls: 20, stages: "+
		`[{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}]`+"\nrules:\n")
	doubted := askOnce(t, w.a, "/proxy/api/doubted", "Idempotency-Key", "order-1")
	super, err := pgx.Connect(t.Context(), w.pool.Config().ConnString())
	require.NoError(t, err)
	defer func() { _ = super.Close(t.Context()) }()
	_, err = super.Exec(t.Context(), `INSERT INTO audit_status (part, held_since) VALUES ('signer', clock_timestamp())
		ON CONFLICT (part) DO UPDATE SET held_since = excluded.held_since`)
	require.NoError(t, err)
	dbtest.Eventually(t, "the processes to know of the restore", func() bool { return !w.a.store.SetBack().IsZero() && !w.b.store.SetBack().IsZero() })
	_, key := w.a.startedRun(t, w.a.key, "deploy")

	inRun := []string{"Idempotency-Key", "order-1", "Authorization", "Bearer " + key, "Prefer", "wait=0"}
	for _, headers := range [][]string{inRun, {"Countersign-Supersedes", doubted, "Prefer", "wait=0"}} {
		r := w.b.send(t, "POST", "/proxy/api/doubted", "amount=5", headers...)
		require.Contains(t, string(r.raw), "no other ticket can replace it")
		require.Equal(t, approvals.Pending, w.a.stored(t, doubted).State)
	}

	w.cancel(t, doubted)
	require.Equal(t, doubted, requireOurs(t, w.b.send(t, "POST", "/proxy/api/doubted", "amount=5", inRun...), approvals.Cancelled), "it keeps its key")
	require.Zero(t, w.sent("/doubted"))
}
