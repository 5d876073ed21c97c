package screens

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2EDelegateInTheChannelGetsNoDirectMessage(t *testing.T) {
	t.Parallel()
	away := func(name, delegate string) string {
		return fmt.Sprintf("  - {name: %s, slack: %s, away: {until: 2099-01-01, delegate: %s}}\n", name, slackID(name), delegate)
	}
	const stages = "stages: [{name: a, need: [{from: [chen00, dev00], approvals: 1}]}]}\n"
	f := newFormWorld(t, "people:\n", "people:\n"+entry("lone")+away("chen00", "eve")+away("dev00", "lone"),
		"rules:\n", "rules:\n  - {name: one, match: {path: /one}, "+stages+"  - {name: many, match: {path: /many}, batch: true, "+stages)
	for i, path := range []string{"/one", "/many", "/many"} {
		f.call("POST", path, "justification", fmt.Sprint("case ", i))
	}
	for _, conversation := range []string{f.team.channel(0), f.dm(slackID("lone"))} { // lone is in no channel
		f.awaitMessage(conversation, "/one.*@eve", 1)
		f.awaitMessage(conversation, `/many · amount: 500 · charge: "ch_1".*@eve`, 1)
	}

	f.reconfigure("delegate: eve", "delegate: out", "people:\n", "people:\n"+entry("out")) // no event of a ticket records this
	f.awaitMessage(f.team.channel(0), "/one.*waiting for [^\n]*@out", 1)
	require.Empty(t, f.column(`SELECT name FROM slack_outbox WHERE destination IN ('`+slackID("eve")+`', '`+slackID("out")+`') AND $1::text IS NOT NULL`))
}

func TestE2EIncidentLinksEachTicketOnce(t *testing.T) {
	t.Parallel()
	for settings, titled := range map[string]bool{
		"stages: *approval":                  true,
		"stages: *approval, sensitive: true": false,
		"stages: [{name: a, need: [{from: [bo00], approvals: 1}], notify: {channel: CHANNEL}}]": false,
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			i := newIncidentWorld(t)
			i.withUpstream("timeout: 5s", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
			rule := "rules:\n  - {name: pay, match: {upstream: extra}, summary: {title: Pay <Acme>}, " + strings.Replace(settings, "CHANNEL", i.team.channel(1), 1) + "}\n"
			i.reconfigure(strings.Replace(i.config, "rules:\n", rule, 1))
			id := i.approved("extra", "pay", nil)
			name := map[bool]string{true: "Pay <Acme>", false: id}[titled]
			i.awaitMessage(alertChannel, "^🚨 Incident\n1 call to upstream extra [^\n]+\nTo do: [^\n]+\n"+name+"\nSince ", 1)
			message := i.w.slack.Messages(alertChannel)[0]
			require.Contains(t, fmt.Sprint(message.Parts), "/t/"+id)
			require.Equal(t, 1, strings.Count(message.Text, name))
			require.NotContains(t, message.Text, "runbook")
		})
	}
}
