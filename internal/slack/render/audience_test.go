package render_test

import (
	"strings"
	"testing"

	slackgo "github.com/slack-go/slack"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

func waitingFor(m render.Message) string {
	_, rest, _ := strings.Cut(block(m, "votes").(*slackgo.SectionBlock).Text.Text, "waiting for ")
	who, _, _ := strings.Cut(rest, " · ")
	return who
}

func TestAUserGroupIsMentionedAsOneAndNotPersonByPerson(t *testing.T) {
	t.Parallel()
	ticket := asksUserGroup(t)
	require.Equal(t, map[string]string{"oncall": "S0ONCALL"}, ticket.Plan.Live)
	require.Equal(t, "<!subteam^S0ONCALL>, <@U02BO>", waitingFor(render.Card(viewIn(ticket, live()))))
	require.Contains(t, said(render.Reminder(viewIn(ticket, live()), 1)), ". <!subteam^S0ONCALL> and <@U02BO>, please decide")
	e := approvals.Data{Number: 1, Asked: []string{"dev", "dan", "eve"}}
	require.Contains(t, said(render.Escalation(viewIn(ticket, live()), e)), "<!subteam^S0ONCALL>, please decide")
	e.Asked = []string{"dan"}
	require.Contains(t, said(render.Escalation(viewIn(ticket, live()), e)), "<@U02DAN>, please decide", "the others of the group are not called")
}

func TestAUserGroupCountsOnlyWhileTheConfigurationSaysSoToo(t *testing.T) {
	t.Parallel()
	ticket := asksUserGroup(t)
	for name, today := range map[string]map[string]string{"no group": nil, "another": {"oncall": "S0OTHER"}, "no id": {"oncall": "!channel"}} {
		dir := live()
		dir.Live = today
		require.Equal(t, "<@U02BO>", waitingFor(render.Card(viewIn(ticket, dir))), name)
	}
	odd := ticket
	odd.Plan.Live = map[string]string{"oncall": "!channel"}
	dir := live()
	dir.Live = odd.Plan.Live
	require.NotContains(t, textsOf(t, render.Card(viewIn(odd, dir)).Blocks).all(), "!channel")
}

func TestEmptyUserGroupIsNotMentioned(t *testing.T) {
	t.Parallel()
	dir := live()
	dir.Groups["oncall"] = []string{"dev"}
	ticket := asksUserGroup(t)
	tr, err := ticket.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "dev", Via: "slack"}, approvals.Decision{
		Person: "dev", Verdict: approvals.Approve, Digest: ticket.Digest,
	}, dir, start)
	require.Equal(t, "<@U02BO>", waitingFor(render.Card(viewIn(next(t, tr, err), dir))))
}

func TestADirectMessageSaysWhetherItsReaderHasDecided(t *testing.T) {
	t.Parallel()
	all := states(t)
	effect := func(name string) string {
		return block(render.Card(all[name]), "out").(*slackgo.SectionBlock).Text.Text
	}
	require.Equal(t, "*Your decision is needed.*", effect("direct_message"))
	require.Equal(t, "*You approved this request* (<!date^1795446960^{time}|15:16 UTC>).", effect("direct_message_after"))
	require.Equal(t, render.Card(all["progress"]).Blocks[1], render.Card(all["direct_message"]).Blocks[1], "the request is the same")
}

func TestAMessageHasOneHashForWhatItShows(t *testing.T) {
	t.Parallel()
	seen := map[string]string{}
	for name, v := range states(t) {
		if name == "released" { // once its time has come, it is like any approved call
			continue
		}
		m := render.Card(v)
		require.Equal(t, m.Hash(), render.Card(v).Hash())
		require.Equal(t, string(m.JSON()), string(render.Card(v).JSON()))
		require.Regexp(t, `^[0-9a-f]{64}$`, m.Hash())
		require.Regexp(t, `^\{"text":".+","blocks":\[\{.*\}\]\}$`, string(m.JSON()))
		require.NotContains(t, seen, m.Hash(), "%s and %s", name, seen[m.Hash()])
		seen[m.Hash()] = name
	}
}

func TestWithoutAFingerprintNoneIsMadeUp(t *testing.T) {
	t.Parallel()
	v := pendingView(t, nil)
	v.Fingerprint = ""
	text := textsOf(t, render.Card(v).Blocks).all()
	require.Contains(t, text, "fingerprint not known")
	require.NotContains(t, text, v.Ticket.Digest[:4]+" "+v.Ticket.Digest[4:8])
}
