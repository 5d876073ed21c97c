package cli

import (
	"encoding/csv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/slack/emulator"
)

func TestE2EAnAuditorLearnsWhoCouldApproveAndWhenThatChanged(t *testing.T) {
	t.Parallel()
	h := hotService(t)
	env := map[string]string{"DATABASE_URL": h.database}
	run := func(args ...string) string {
		r := command(t, env, append([]string{"policy"}, args...)...)
		require.Equal(t, 0, r.code, r.stderr)
		return r.stdout.String()
	}
	people := func(args ...string) (out []string) {
		rows, err := csv.NewReader(strings.NewReader(run(append([]string{"approvers", "--csv"}, args...)...))).ReadAll()
		require.NoError(t, err)
		for _, row := range rows {
			if row[0] == "refund" {
				out = append(out, row[3])
			}
		}
		return out
	}
	awaitPeople := func(want ...string) {
		dbtest.Eventually(t, strings.Join(want, ", ")+" can approve", func() bool { return strings.Join(people(), " ") == strings.Join(want, " ") })
	}
	requireNoted(t, h.database, "config.loaded", `"version"`)
	began := strings.Fields(run("history"))[0]
	command(t, env, "policy", "approvers", "--at", "2020-01-01").requireRefused(t, exitFailed, "before the history began")

	h.reload(t, func(p *written) { p.members, p.need = "bo, fay", "{from: [security], approvals: 2}" })
	awaitPeople("bo", "fay")
	require.Equal(t, []string{"bo", "chen", "dev"}, people("--at", began))
	requireNoted(t, h.database, "config.reloaded", `"rules changed: refund; groups changed: security"`)
	require.Contains(t, run("history"), `
  groups.security.members: ["bo","chen","dev"] → ["bo","fay"]
  rules.refund.stages.security.need.1.approvals: 1 → 2

`)

	h.slack.PutUserGroup(emulator.UserGroup{ID: "S0TEAM", Handle: "team", Members: []string{"U02CHEN", "U02GIL"}})
	replace(t, h.path, strings.Replace(h.policy.yaml(), "members: [bo, fay]", "slack_usergroup: S0TEAM", 1))
	h.hangUp()
	awaitPeople("chen", "gil")
	before := time.Now().UTC().Format(time.RFC3339Nano) //nolint:forbidigo // the service runs in real time
	h.slack.SetEventsURL(h.base + "/slack/events")
	h.slack.UpdateUserGroup("S0TEAM", func(g *emulator.UserGroup) { g.Members = []string{"U02BO", "U02CHEN"} })
	awaitPeople("bo", "chen")
	require.Equal(t, []string{"chen", "gil"}, people("--at", before))
	require.Equal(t, 3, strings.Count(run("history"), "  version "), "a change in Slack is no version")
}

func TestE2ETicketsAsASpreadsheet(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	id := o.open(t, "/refunds")
	o.open(t, "/refunds")
	o.approve(t, id)
	r := o.run(t, "bo", "tickets", "--csv", "--person", "bo")
	require.Equal(t, 0, r.code, r.stderr)
	rows, err := csv.NewReader(strings.NewReader(r.stdout.String())).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 2)
	require.Equal(t, []string{"\ufeffticket", "approved_by", id, "bo"}, []string{rows[0][0], rows[0][10], rows[1][0], rows[1][10]})
	o.run(t, "bot", "tickets", "--csv").requireRefused(t, exitFailed, "needs a personal key")
	o.run(t, "bo", "tickets", "--csv", "--limit", "5").requireRefused(t, exitUsage, "cannot be combined")
}
