package screens

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/internal/incident"
	"countersign/slack/emulator"
)

// withUpstream adds an upstream named extra to the configuration.
func (i *incidentWorld) withUpstream(settings string, api http.HandlerFunc) {
	i.t.Helper()
	server := httptest.NewServer(api)
	i.t.Cleanup(server.Close)
	entry := fmt.Sprintf("\nupstreams:\n  - {name: extra, base_url: %q, %s}\n", server.URL, settings)
	i.config = strings.NewReplacer("\nupstreams:\n", entry, "upstreams: [", "upstreams: [extra, ").Replace(i.config)
	i.reconfigure(i.config)
}

// awaitPage waits until a page of the console has a text for a person.
func (i *incidentWorld) awaitPage(person, path, text string) (page string) {
	i.t.Helper()
	browser, _ := i.openPage(person)
	i.eventually(func(c *assert.CollectT) {
		_, page = i.send(browser, http.MethodGet, path, http.Header{}, nil)
		assert.Contains(c, pageText(page), text)
	})
	return page
}

func TestE2EStopsAndUnsatisfiableRulesAreIncidents(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.requireCommand("", "halt", "--reason", canary)
	i.awaitMessage(alertChannel, "(?i)^🚨 Incident\nall calls are halted", 1)
	report, code := i.cli("doctor", "--config", i.w.path, "--only", "incidents")
	require.Zero(t, code, report)
	require.Contains(t, report, "all calls are halted")
	i.requireAlerts("CallsHalted")
	i.requireCommand("", "resume", "--reason", canary)
	i.awaitIncidents()

	// The only approver leaves. The rule that asks the manager depends on the requester, so it is no incident.
	i.reconfigure(strings.Replace(i.config, "[PUT]}, stages: *approval", `[PUT]}, stages: [{name: boss, need: [{from: ["requester:manager"], approvals: 1}]}]`, 1))
	i.w.slack.UpdateUser(slackID("bo00"), func(u *emulator.User) { u.Deleted = true })
	i.awaitMessage(alertChannel, "(?i)^🚨 Incident\n(rule write|run script) has too few active approvers", 2)
	i.requireAlerts("RuleUnsatisfiable")
	i.awaitPage(operator, "/console/you", "2 open incidents")
	require.NotContains(t, i.awaitPage(i.team.owner(), "/console/you", "Log out"), "open incident")
	i.w.slack.UpdateUser(slackID("bo00"), func(u *emulator.User) { u.Deleted = false })
	i.awaitIncidents()

	owner, err := pgx.Connect(t.Context(), i.w.database)
	require.NoError(t, err)
	_, err = owner.Exec(t.Context(), `UPDATE audit_status SET held = true, held_since = now(), red_since = now(), reason = 'restored' WHERE part = 'signer'`)
	require.NoError(t, errors.Join(err, owner.Close(t.Context())))
	i.awaitMessage(alertChannel, "(?i)^🚨 Incident\na restore stop holds all calls", 1)
	report, code = i.cli("doctor", "--config", i.w.path, "--only", "incidents")
	require.Equal(t, 1, code, report)
	require.Contains(t, report, "a restore stop holds all calls")
	i.awaitMessage(alertChannel, "(?i)^✅ Incident ended\n(the halt has ended|no running process finds too few approvers)", 3)
	require.NotContains(t, fmt.Sprint(i.said(alertChannel)), canary)
}

func TestE2ERejectedKeysetIsAnIncident(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.awaitTicket(i.approved("billing", "stored", nil), `"state":"succeeded"`)
	i.writeFile("keyset", strings.NewReplacer("3171921908", "17", "xFhRv", "AAAAA").Replace(dbtest.Keyset))
	i.reconfigure(strings.NewReplacer("env:KEYSET", "file:keyset", "name: freeze", "name: frozen").Replace(i.config))
	i.awaitIncidents(incident.ConfigRejected)
	i.awaitMessage(alertChannel, "rejected a new value of keyset", 1)
	i.reconfigure(i.config)
	i.awaitIncidents()
}

func TestE2EEachFurtherCallInDoubtIsAnnounced(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.withUpstream("preset: github", func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/502") {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusBadGateway)
	})
	i.reconfigure(strings.Replace(i.config, "rules:\n", "rules:\n  - {name: query, match: {upstream: extra, reads: true}, action: allow}\n", 1))
	caller := keyOf(i.team.caller())
	read := i.submit(caller, http.MethodGet, "extra", "read", nil)["id"].(string)
	query := i.submit(caller, http.MethodPost, "extra", "", fields{"path": "/graphql", "body": fields{"query": "{ viewer { login } }"}})["id"].(string)
	i.awaitTicket(read, `"state":"outcome_unknown"`)
	i.awaitTicket(query, `"state":"outcome_unknown"`)
	i.awaitIncidents()

	first := i.approved("extra", "first", nil)
	i.awaitMessage(alertChannel, "(?i)^🚨 Incident\n1 call to upstream extra .*"+first, 1)
	second := i.approved("extra", "502", nil)
	i.awaitTicket(second, `"state":"failed"`)
	page := i.awaitPage(operator, "/console/operations", "2 calls to upstream extra")
	require.Contains(t, pageText(page), "Calls in doubt: did they take effect? 4")
	for _, id := range []string{read, query, first, second} {
		require.Contains(t, page, `id="row-`+id)
	}

	// The count is the same again, but the call is new.
	i.requireCommand("", "resolve", first, "failed", "--reason", "it is not in the ledger")
	require.Len(t, i.said(alertChannel), 1)
	i.awaitRows(`UPDATE incidents SET told_at = told_at - interval '1 minute'`)
	i.awaitMessage(alertChannel, "(?i)^🚨 Incident update\n1 call to upstream extra .*"+second, 1)
}

func TestE2EWriteThatGetsARedirectIsInDoubt(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.withUpstream("timeout: 30s", func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(path.Base(r.URL.Path))
		http.Redirect(w, r, "/payouts/991", status)
	})
	i.awaitTicket(i.approved("extra", "307", nil), `"state":"failed"`)
	i.awaitIncidents()
	for _, status := range []string{"302", "303"} {
		id := i.approved("extra", status, nil)
		i.awaitTicket(id, `"may_have_been_made":true`)
		i.awaitIncidents(incident.CallsInDoubt)
		i.requireCommand("", "resolve", id, map[string]string{"302": "failed", "303": "succeeded"}[status], "--reason", "by the ledger")
		i.awaitIncidents()
		output, code := i.cli("wait", id)
		require.Equal(t, 5, code, output)
		require.Regexp(t, `by the ledger\n$`, output)
	}
}

func TestE2ECancelAfterARestoreIsInDoubtUntilItIsResolved(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	caller := keyOf(i.team.caller())
	id := i.submit(caller, http.MethodPost, "billing", "paid", nil)["id"].(string)
	i.awaitRows(`SELECT FROM audit_status WHERE part = 'signer'`)
	owner, err := pgx.Connect(t.Context(), i.w.database)
	require.NoError(t, err)
	_, err = owner.Exec(t.Context(), `UPDATE audit_status SET held_since = clock_timestamp() WHERE part = 'signer'`)
	require.NoError(t, errors.Join(err, owner.Close(t.Context())))
	i.awaitTicket(id, `"may_have_been_made":true`)
	i.requireCommand("", "cancel", id)
	i.awaitIncidents(incident.CallsInDoubt)
	require.Contains(t, i.awaitPage(operator, "/console/operations", "1 call to upstream billing"), `id="row-`+id)

	i.requireCommand("", "resolve", id, "succeeded", "--reason", "it is in the ledger")
	i.awaitIncidents()
	again := i.submit(caller, http.MethodPost, "billing", "paid", fields{"justification": "once more"})["id"].(string)
	_, forApprover := i.request("bo00", http.MethodGet, "/v1/tickets/"+again, nil, nil)
	require.Contains(t, forApprover, "The same call already took effect")
	require.NotContains(t, forApprover, "may already have been sent")
}

func TestE2EOneCallsOwn401EndsIt(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	var merges atomic.Int64
	i.withUpstream("retry_on: [401], credentials: {header: Authorization, value: file:token}", func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/merge") {
			merges.Add(1)
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	merge := i.approved("extra", "merge", nil)
	i.awaitTicket(merge, `"reason":"credential_rejected"`)
	n := 0
	i.eventually(func(c *assert.CollectT) { // either process may make the next attempt
		n++
		i.awaitTicket(i.approved("extra", fmt.Sprint(n), nil), `"state":"succeeded"`)
		_, body := i.request(operator, http.MethodGet, "/v1/tickets/"+merge, nil, nil)
		assert.Contains(c, body, "answered 401 again, although it accepts the credential for other calls")
	})
	require.Less(t, merges.Load(), int64(10))
	i.awaitIncidents()
	i.awaitRows(`SELECT FROM upstream_lanes WHERE name = 'paused/extra' AND NOT health ? 'probe_every'`)
}

func TestE2ECallsThatExpireBehindAPauseAreLost(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.config = strings.Replace(i.config, "[POST]}, ", "[POST]}, execute_within: 20s, ", 1)
	i.withUpstream("retry_on: [429]", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	i.awaitTicket(i.approved("extra", "limited", nil), `"state":"failed"`)
	i.awaitIncidents()
	i.awaitTicket(i.approved("extra", "paused", nil), `"state":"expired"`)
	i.awaitIncidents(incident.UpstreamFailing)
	i.awaitMessage(alertChannel, "Upstream extra fails.*rate limit.*2 approved calls were lost", 1)

	i.awaitRows(`UPDATE upstream_faults SET data = jsonb_set(data, '{failures,last_at}', to_jsonb(now() - interval '1 hour')) - 'waited_until' WHERE NOT data ? 'waiting'`)
	i.awaitMessage(alertChannel, "(?i)^Incident closed\nno recovery of upstream extra was seen.*2 approved calls were lost", 1)
	i.awaitIncidents()
}

func TestE2ECallsThatLoseTheirRetryOnAreLost(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.withUpstream("retry_on: [429]", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "300")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	id := i.approved("extra", "limited", nil)
	i.awaitRows(`SELECT FROM upstream_faults WHERE data->'waiting' = '1'`)
	i.reconfigure(strings.Replace(i.config, "retry_on: [429]", "retry_on: [401]", 1))
	i.awaitTicket(id, "no longer allows another attempt")
	i.awaitMessage(alertChannel, "Upstream extra fails.*1 approved call was lost", 1)
}

func TestE2EBacklogAfterAShortOutageIsNoIncident(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.reconfigure(strings.NewReplacer("name: offline, ", "name: offline, rate: 1/h, ", "name: freeze", "name: frozen").Replace(i.config))
	ids := []string{i.approved("offline", "a", nil), i.approved("offline", "b", nil)}
	for _, id := range ids {
		i.awaitTicket(id, `"reason":"upstream_unreachable"`)
	}
	i.startOffline()
	i.awaitRows(`SELECT FROM upstream_faults WHERE NOT active`)
	i.awaitRows(`UPDATE call_failures SET first_at = first_at - interval '5 minutes'`)
	i.awaitRows(`UPDATE upstream_faults SET data = data || '{"waiting": 7}'`)
	i.awaitRows(`SELECT FROM upstream_faults WHERE data->'waiting' = '1'`) // a worker has looked
	i.awaitIncidents()
	require.Empty(t, i.said(alertChannel))
}

func TestE2EStoppedLogIsAnIncident(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	owner, err := pgx.Connect(t.Context(), i.w.database)
	require.NoError(t, err)
	_, err = owner.Exec(t.Context(), `ALTER TABLE audit_checkpoints ADD CONSTRAINT broken CHECK (false) NOT VALID`)
	require.NoError(t, err)
	i.submit(keyOf(i.team.caller()), http.MethodGet, "billing", "any", nil)
	i.awaitMessage(alertChannel, "(?i)^🚨 Incident\nthe audit log has stopped.*sent twice", 1)
	i.requireAlerts("LogStopped")
	i.awaitIncidents(incident.LogStopped)
	_, err = owner.Exec(t.Context(), `ALTER TABLE audit_checkpoints DROP CONSTRAINT broken`)
	require.NoError(t, errors.Join(err, owner.Close(t.Context())))
	i.awaitIncidents()
}

func TestE2EIncidentCountsTheAllowedCallsThatFailed(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.reconfigure(strings.NewReplacer("  - {name: write,", "  - {name: small, match: {methods: [POST]}, action: allow, budget: {calls: 2, per: 1h}}\n  - {name: write,",
		"[GET]}, action: allow", "[GET]}, action: allow, record: access").Replace(i.config))
	i.api.rotate("another")
	submit := func(method, name string) string {
		return i.submit(keyOf("bot01"), method, "vault", name, nil)["id"].(string)
	}
	i.awaitTicket(submit(http.MethodDelete, "before"), `"state":"failed"`)
	budgeted := []string{submit(http.MethodPost, "a"), submit(http.MethodPost, "b")}
	i.awaitMessage(alertChannel, "Upstream vault rejects its credential.*1 allowed call failed. It keeps 2 approved calls waiting", 1)
	i.awaitTicket(submit(http.MethodDelete, "during"), `"state":"failed"`)
	for range 3 {
		status, _ := i.send(apiClient, http.MethodGet, "/proxy/vault/balance", http.Header{"Authorization": {"Bearer " + keyOf("bot01")}}, nil)
		require.Equal(t, http.StatusUnauthorized, status)
	}
	i.api.rotate("the-first-token")
	for _, id := range budgeted {
		i.awaitTicket(id, `"state":"succeeded"`)
	}
	i.awaitMessage(alertChannel, "Upstream vault has recovered.*UTC. 5 allowed calls failed", 1)
	effects, _ := i.api.ledger()
	require.ElementsMatch(t, []string{"/canary/a", "/canary/b"}, effects)
}

func TestE2EQueryUnderABudgetIsNoApprovedCallThatWaits(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.config = strings.Replace(i.config, "rules:\n", "rules:\n  - {name: query, match: {path: /graphql}, action: allow, budget: {calls: 5, per: 1h}}\n", 1)
	i.withUpstream("preset: github, retry_on: [429], breaker: {failures: 1, within: 1m, for: 5m}", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	i.awaitTicket(i.approved("extra", "opens-the-breaker", nil), `"state":"failed"`)
	i.submit(keyOf(i.team.caller()), http.MethodPost, "extra", "", fields{"path": "/graphql", "body": fields{"query": "{ viewer { login } }"}})
	i.approved("extra", "waits", nil)
	i.awaitRow(`(SELECT count(*) FROM call_failures) = 2`)
	i.awaitRows(`UPDATE upstream_faults SET data = data || '{"waiting": 7}'`)
	i.awaitRows(`SELECT FROM upstream_faults WHERE data->'waiting' = '1'`)
}
