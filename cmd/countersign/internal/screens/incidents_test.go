package screens

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/internal/incident"
)

func TestE2EEachIncidentIsAnnouncedOnceAndEnds(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	cards, caller := i.team.channel(0), keyOf(i.team.caller())
	i.awaitIncidents()

	// The token expires. One card is open already, and eight calls are approved.
	i.submit(caller, http.MethodPost, "vault", "undecided", nil)
	i.awaitMessage(cards, "undecided", 1)
	i.api.rotate("the-second-token")
	var waiting, paths []string
	for n := range 8 {
		waiting, paths = append(waiting, i.approved("vault", fmt.Sprint(n), nil)), append(paths, fmt.Sprintf("/%s/%d", canary, n))
		i.awaitTicket(waiting[n], `"reason":"credential_rejected"`)
	}
	i.awaitMessage(cards, "undecided.*vault rejected Countersign's credential on 20.* UTC. No recovery has been seen since", 1)

	// An upstream is down, and so is the receiver. One call gets no response, and one a 502.
	stuck := i.approved("offline", "stuck", nil)
	i.awaitRows(`UPDATE call_failures SET first_at = first_at - interval '5 minutes' WHERE ticket_id = '` + stuck + `'`)
	i.down.Store(true)
	for n := range 11 {
		i.submit(caller, http.MethodGet, "billing", fmt.Sprint(n), fields{"callback": fields{"url": i.hooks + map[bool]string{true: "/abort"}[n == 0]}})
		if n == 0 {
			i.awaitRows(`UPDATE deliveries SET state = state WHERE state = 'exhausted'`)
		}
	}
	i.awaitRows(`UPDATE callback_endpoints SET failing_since = failing_since - interval '10 minutes', health = health || jsonb_build_object(
		'open_until', now() + interval '14 minutes', 'trips', 7) WHERE health ? 'open_until'`)
	lost := i.approved("billing", "lost", fields{"body": fields{"respond": respondNever}})
	i.awaitTicket(lost, `"state":"outcome_unknown"`)
	i.awaitTicket(i.approved("billing", "fine", nil), `"state":"succeeded"`)
	doubtful := i.approved("billing", "doubtful", fields{"body": fields{"respond": respondBadGateway}})
	i.awaitTicket(i.approved("billing", "refused", fields{"body": fields{"respond": respondError}}), `"state":"failed"`)
	i.awaitTicket(doubtful, `"state":"failed"`)

	// An emergency rule has a typo.
	i.writeFile("countersign.yaml", i.config+"---\nrules: [{name: "+canary+", match: {upstream: billing}, actoin: deny}]\n")

	kinds := []incident.Kind{incident.ConfigRejected, incident.CredentialRejected, incident.UpstreamFailing, incident.ReceiverFailing, incident.CallbacksGivenUp, incident.CallsInDoubt}
	i.awaitIncidents(kinds...)
	i.requireAlerts("ConfigurationRejected", "CredentialRejected", "UpstreamFailing", "ReceiverFailing", "CallbacksGivenUp", "OutcomeUnknown")
	i.awaitMessage(alertChannel, "(?i)^🚨 Incident\n", 6)

	// The remedies of the runbook.
	i.writeFile("countersign.yaml", i.config)
	i.writeFile("token", "the-second-token")
	i.startOffline()
	i.down.Store(false)
	list, _ := i.cli("callbacks", "list")
	require.Contains(t, list, "resting")
	endpoint := regexp.MustCompile(`end_\w+`).FindString(list)
	i.requireCommand("10 deliveries", "callbacks", "enable", endpoint)
	i.requireCommand("1 delivery will be sent again", "redeliver", "--endpoint", endpoint, "--since", "7d")
	i.eventually(func(c *assert.CollectT) { assert.EqualValues(c, 11, i.got.Load()) })
	i.requireCommand("", "resolve", lost, "succeeded", "--reason", "it is in the ledger")
	report, _ := i.cli("doctor", "--config", i.w.path, "--only", "incidents")
	require.Regexp(t, "1 call to upstream billing may or may not have taken effect.*"+doubtful, report)
	i.requireCommand("", "resolve", doubtful, "failed", "--reason", "it is not in the ledger")

	for _, id := range append(waiting, stuck) {
		i.awaitTicket(id, `"state":"succeeded"`)
	}
	effects, refused := i.api.ledger()
	require.ElementsMatch(t, paths, effects)
	require.Less(t, len(refused), len(paths), "one call at a time probes")
	i.awaitIncidents()
	i.requireAlerts()
	i.awaitMessage(cards, "rejected Countersign's credential", 0)
	i.awaitMessage(alertChannel, "Incident ended", 6)

	// Slack hears of its own token only afterwards.
	i.w.slack.SetAuthError("token_revoked")
	i.submit(caller, http.MethodPost, "billing", "unseen", nil)
	i.awaitIncidents(incident.SlackToken)
	i.requireAlerts("SlackTokenRefused")
	i.awaitRows(`UPDATE incidents SET count = count WHERE kind = 'slack_token'`)
	i.w.slack.SetAuthError("")
	i.awaitMessage(alertChannel, "Incident ended.*Slack no longer refuses slack.bot_token", 1)
	i.awaitIncidents()

	i.awaitMessage(alertChannel, "(?i)^(. )?Incident( ended)?\n", 13)
	require.NotContains(t, fmt.Sprint(i.said(alertChannel)), canary)
	for _, kind := range slices.Concat(kinds, []incident.Kind{incident.SlackToken}) {
		for _, moment := range []string{"began", "ended"} {
			require.Equal(t, 1, strings.Count(i.lines.String(), fmt.Sprintf(`level=WARN msg="an incident %s" kind=%s`, moment, kind)), "%s %s", kind, moment)
		}
	}
}

func (i *incidentWorld) requireCommand(phrase string, args ...string) {
	i.t.Helper()
	output, code := i.cli(args...)
	require.Zero(i.t, code, output)
	require.Contains(i.t, output, phrase)
}

func TestE2EAllowedCallsNeedTwoPathsForAnIncident(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	read := func(name string, n int, state string) {
		i.awaitTicket(i.submit(keyOf("bot01"), http.MethodGet, "vault", name, fields{"metadata": fields{"n": fmt.Sprint(n)}})["id"].(string), `"state":"`+state)
	}
	i.api.rotate("another")
	read("a", 1, "failed")
	read("a", 2, "failed")
	i.awaitIncidents()
	i.api.rotate("the-first-token")
	read("a", 3, "succeeded")
	i.awaitRows(`SELECT WHERE NOT EXISTS (SELECT FROM upstream_faults WHERE active)`)
	i.api.rotate("another")
	read("b", 4, "failed")
	i.awaitIncidents()
	read("c", 5, "failed")
	i.awaitIncidents(incident.CredentialRejected)
	i.writeFile("countersign.yaml", strings.ReplaceAll(i.config, "vault", "safe"))
	i.awaitIncidents()
}

func TestE2EScheduledCallWaitsAndItsFailureIsTold(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	schedule := func(caller, upstream, name string, more fields) string {
		more["not_before"] = now().Add(3 * time.Second).Format(time.RFC3339Nano)
		return i.submit(keyOf(caller), http.MethodDelete, upstream, name, more)["id"].(string)
	}
	owned, ownerless := schedule("bot00", "offline", "owned", fields{}), schedule("bot01", "offline", "ownerless", fields{})
	schedule("bot00", "billing", "fine", fields{})
	withdrawn := i.submit(keyOf("bot01"), http.MethodDelete, "billing", "withdrawn", fields{"not_before": now().Add(time.Hour).Format(time.RFC3339)})
	i.post(keyOf("bot01"), "/v1/tickets/"+withdrawn["id"].(string)+"/cancel", fields{})
	owner := slackID(i.team.owner())
	i.awaitTicket(owned, "before the execution deadline")
	i.eventually(func(c *assert.CollectT) { assert.Regexp(c, "(?s)Failed.*owned", i.said(i.w.slack.DM(owner))) })
	i.awaitMessage(alertChannel, "scheduled call of bot01 to offline ended as failed .upstream_unreachable.*"+ownerless, 1)

	late := schedule("bot00", "offline", "late", fields{})
	i.awaitTicket(late, `"reason":"upstream_unreachable"`)
	i.startOffline()
	i.awaitTicket(late, `"state":"succeeded"`)
	require.Len(t, i.said(i.w.slack.DM(owner)), 1)
	i.awaitMessage(alertChannel, "^A scheduled call", 1)
	i.awaitMessage(alertChannel, "(?i)^🚨 Incident\nupstream offline fails.*could not be reached", 1)
	require.NotContains(t, fmt.Sprint(i.said(alertChannel)), canary)
	i.eventually(func(c *assert.CollectT) {
		seen, err := i.w.slack.Slash(t.Context(), owner, i.team.channel(0), "/approvals", "mine")
		require.NoError(c, err)
		assert.Contains(c, fmt.Sprint(seen, i.w.slack.Ephemerals(owner)), "scheduled for")
	})
}

func TestE2ERunCountsItsDeniedAndFailedCalls(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	cards, caller := i.team.channel(0), keyOf(i.team.caller())
	i.id = i.approve(i.post(caller, "/v1/runs", fields{"name": "script"}))
	key := i.post(caller, "/v1/runs/"+i.id+"/start", fields{})["key"].(string)
	for n := range 3 {
		i.submit(key, http.MethodPost, "billing", "", fields{"path": fmt.Sprint("/frozen/", n)})
	}
	i.awaitMessage(cards, "Running.*3 calls were denied", 1)
	failing := fields{"body": fields{"respond": respondError}}
	i.awaitTicket(i.submit(key, http.MethodPost, "billing", "failing", failing)["id"].(string), `"state":"failed"`)
	i.awaitTicket(i.submit(key, http.MethodPost, "billing", "fine", nil)["id"].(string), `"state":"succeeded"`)
	i.api.rotate("another")
	i.awaitTicket(i.submit(key, http.MethodGet, "vault", "read", nil)["id"].(string), `"state":"failed"`)

	outside := i.submit(key, http.MethodPut, "billing", "uncovered", nil)
	i.post(key, "/v1/runs/"+i.id+"/finish", fields{"exit_status": 0})
	i.awaitTicket(i.id, `"state":"succeeded"`)
	i.awaitMessage(cards, "Finished, but not all calls succeeded.*1 call still waits", 1)
	i.post(caller, "/v1/tickets/"+outside["id"].(string)+"/cancel", fields{})
	i.awaitMessage(cards, "Finished, but not all calls succeeded.*1 call still waits", 0)
	const counts = "3 calls were denied. 1 call failed."
	i.awaitMessage(cards, "Finished, but not all calls succeeded.*"+counts, 1)
	i.awaitMessage(cards, "⚠.*exit status 0.*"+counts, 2)
	require.NotContains(t, fmt.Sprint(i.said(cards)), "✅")
	_, page := i.openPage(operator)
	require.Contains(t, pageText(page), counts)
	for _, path := range []string{"/console/t/" + i.id, "/console/tickets"} {
		i.awaitPage(operator, path, "finished, but not all calls succeeded")
	}
}
