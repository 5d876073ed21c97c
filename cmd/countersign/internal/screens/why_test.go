package screens

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/slack/emulator"
	"countersign/test/settle"
)

// edit replaces parts of the configuration.
func (i *incidentWorld) edit(pairs ...string) {
	i.config = strings.NewReplacer(pairs...).Replace(i.config)
	i.reconfigure(i.config)
}

// awaitOutput repeats a command until its output matches.
func (i *incidentWorld) awaitOutput(pattern string, args ...string) (out string) {
	i.t.Helper()
	i.eventually(func(c *assert.CollectT) {
		out, _ = i.cli(args...)
		assert.Regexp(c, pattern, out)
	})
	return out
}

func (i *incidentWorld) decideAs(person string, ticket fields, verdict string) {
	i.post(keyOf(person), fmt.Sprint("/v1/tickets/", ticket["id"], "/decisions"), fields{"verdict": verdict, "digest": ticket["digest"], "comment": "seen"})
}

func TestE2EScreensSayWhatWaitsDuringOutages(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.id = i.approved("offline", "waits", nil)
	why := approvals.DelayUnreachable.Why()
	i.awaitOutput(i.id+".*"+why, "tickets")
	page := pageText(i.awaitPage(operator, "/console/operations", "The call waits because "+why))
	require.Contains(t, page, "Approved calls that wait")
	require.NotRegexp(t, "0 calls stuck|No jobs are waiting", page)

	i.down.Store(true)
	id := i.approved("billing", "calls-back", fields{"callback": fields{"url": i.hooks}})
	i.awaitOutput(`\(pending\)\n +last attempt +attempt \d, .*status 5\d\d.*\n +next attempt +20`, "tickets", id)
	i.awaitRows(`UPDATE callback_endpoints SET held_until = now() + interval '1 hour' WHERE failing_since IS NOT NULL`)
	id = i.approved("billing", "never-tried", fields{"callback": fields{"url": i.hooks}})
	i.awaitOutput(`\(pending\)\n +next attempt`, "tickets", id)
	i.awaitPage(operator, "/console/operations", "0 times")

	i.w.slack.AddFault(emulator.Fault{Method: "*", Kind: emulator.ServerError, Times: 1 << 20})
	for n := range 5 {
		id = i.submit(keyOf("bot00"), http.MethodPost, "billing", fmt.Sprint("unseen", n), nil)["id"].(string)
	}
	const untold = "approvers have not been notified in Slack"
	i.awaitOutput(untold, "tickets", id)
	i.awaitPage(operator, "/console/t/"+id, untold)
	report := i.awaitOutput("Slack is failing", "doctor", "--config", i.w.path, "--only", "slack")
	require.NotContains(t, report, "token")
}

func TestE2EAbsenceThatLeavesARuleShortIsNamed(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.edit("from: [bo00], approvals: 1", "from: [bo00, olga], approvals: 2", "people:\n", "delegates: {bo00: olga, U0MISTYPED: olga}\npeople:\n")
	const rules = "rule write, rule replace, run script"
	i.awaitOutput("while bo00 is away, too few approvers are left for "+rules, "check", "--config", i.w.path)
	i.awaitOutput(`delegates \(U0MISTYPED\) does not exist`, "doctor", "--config", i.w.path, "--only", "slack")
	i.submit(keyOf("bot00"), http.MethodPost, "billing", "before", nil)
	require.Contains(t, i.openAway("bo00", false).Text, rules)
	i.enterAbsence("bo00", false)
	i.awaitDialog("bo00", rules)
	i.awaitDialog("bo00", "1 waiting request cannot be approved without you")

	const absence = "bo00 is away until .* UTC, and the delegate olga has only one vote"
	i.awaitMessage(i.team.channel(0), "Too few eligible approvers remain: .*"+absence, 1)
	i.awaitMessage(alertChannel, "(?i)rule write has too few active approvers during the absence of bo00", 1)
	header := http.Header{"Authorization": {"Bearer " + keyOf("bot00")}}
	status, body := i.send(apiClient, http.MethodPost, "/proxy/billing/during", header, nil)
	require.Equal(t, http.StatusUnprocessableEntity, status)
	require.Regexp(t, absence, body)
	require.NotContains(t, body, "requester")
}

func TestE2ETwoStagesInOneChannelShowOneOutcome(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.edit("approvals: 1}]}]", "approvals: 1}]}, {name: second, need: [{from: [olga], approvals: 1}]}]", "[PUT]},", "[PUT]}, batch: true,")
	channel := i.team.channel(0)
	ticket := i.submit(keyOf("bot00"), http.MethodPost, "billing", "alone", nil)
	settle.Wait(t, i.w.database)
	i.id = i.approve(ticket)
	i.decideAs(operator, ticket, "approve")
	settle.Wait(t, i.w.database)
	i.awaitMessage(channel, "Succeeded", 1)
	i.awaitMessage(channel, `^Stage 1 \(approval\) of POST [^\n]*, approved by bo00. The card of a later stage has the outcome[^\n]*$`, 1)
	require.NotContains(t, pageText(i.awaitPage(operator, "/console/t/"+i.id, "Stage 1 is complete")), "bo00 Stage")

	var batch []fields
	for n := range 3 {
		batch = append(batch, i.submit(keyOf("bot00"), http.MethodPut, "billing", fmt.Sprint(n), nil))
	}
	i.awaitMessage(channel, "Approval needed: 3 calls", 1)
	i.decideAs("bo00", batch[0], "deny")
	for _, person := range []string{"bo00", operator} {
		for _, ticket := range batch[1:] {
			i.decideAs(person, ticket, "approve")
		}
		settle.Wait(t, i.w.database)
	}
	i.awaitMessage(channel, `\(succeeded\)`, 1)
	i.awaitMessage(channel, `\(denied\).*Stage 1 \(approval\) of 2 other calls from bot00, approved by bo00`, 1)
}

func TestE2EEnrolledApproversAndAnEmptyTier(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	x := i.team
	i.w.setMembers(x.crewID(), "una00", "vic00")
	i.w.setMembers(x.department(0), "sam00")
	// The card must be posted first, also on a busy machine. A card that already shows an escalation gets no note about it.
	i.edit("[bo00], approvals: 1}]", "[crew], approvals: 1}], escalate: [{after: 10s, to: [late]}]", "people:\n", fmt.Sprintf(
		"groups: [{name: crew, slack_usergroup: %s, enroll: true}, {name: late, slack_usergroup: %s}]\ndelegates: {U0UNA00: olga}\npeople:\n", x.crewID(), x.department(0)))
	i.openAway("una00", false) // the group is known now
	i.id = i.submit(keyOf("bot00"), http.MethodPost, "billing", "escalates", nil)["id"].(string)
	i.awaitPage(operator, "/console/t/"+i.id, "the escalation reached no one")
	i.awaitMessage(x.channel(0), "The escalation reached no one", 1)
	click := func(person string) {
		_, err := i.w.slack.Click(t.Context(), slackID(person), x.channel(0), i.w.slack.Messages(x.channel(0))[0].TS, "cs.approve", true)
		require.NoError(t, err)
	}
	click("sam00")
	i.eventually(func(c *assert.CollectT) {
		assert.Contains(c, fmt.Sprint(i.w.slack.Ephemerals(slackID("sam00"))), "or set enroll: true for the group late")
	})

	i.enterAbsence("una00", false)
	i.awaitMessage(x.channel(0), "olga decides for [^@]", 1)
	settle.Wait(t, i.w.database)
	click("vic00")
	require.NotContains(t, i.awaitOutput(`\(Slack\) +approved`, "wait", i.id, "--timeout", "30s"), "slack:U0VIC00")
}

func TestE2EListOfLargeCallsHasFewerRows(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, "rules:\n"+rulesFor("pay", "", approvers))
	for n := range 12 {
		b.open("bot00", fields{"upstream": "billing", "method": "POST", "path": "/pay/list/out", "body": fields{"amount": n, "note": strings.Repeat("x", 100_000)}})
	}
	b.awaitMessage(b.team.channel(0), "12 calls from", 1)
	b.eventually(func(c *assert.CollectT) {
		m := b.message(t, b.team.channel(0), "cs.batch.approve", "12 calls")
		seen, err := b.w.slack.Click(t.Context(), slackID("bo00"), m.Channel, m.TS, "cs.batch.approve", true)
		require.NoError(c, err)
		require.NotNil(c, seen.OpenedView)
		assert.Contains(c, seen.OpenedView.Text, "Not listed: 2 more calls")
		t.Logf("the list opened in %d ms", seen.AckMS)
	})
}

func TestE2EEditOfUniqueSaysItsCost(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.edit("rules:\n", "rules:\n  - {name: once, match: {upstream: billing}, continue: true, unique: {kind: payout, by: [body.a, body.b], for: 1d}}\n")
	const cost = "the unique of rule once is changed or removed"
	i.writeFile("next.yaml", strings.Replace(i.config, "body.a, body.b", "body.b, body.a", 1))
	i.awaitOutput(cost, "doctor", "--only", "database", "--config", filepath.Join(filepath.Dir(i.w.path), "next.yaml"))
	require.NotContains(t, i.awaitOutput("would end no waiting ticket", "doctor", "--only", "database", "--config", i.w.path), "rule once")
	i.edit("body.a, body.b", "body.b, body.a")
	i.awaitLog(cost)
	i.edit("{upstream: billing}, continue", "{upstream: billing, path: /typo}, continue")
	i.awaitLog("the match of rule once is changed")
}
