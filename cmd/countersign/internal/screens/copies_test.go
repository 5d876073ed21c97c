package screens

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

func (i *incidentWorld) awaitLog(text string) {
	i.t.Helper()
	i.eventually(func(c *assert.CollectT) { assert.Contains(c, i.lines.String(), text) })
}

// replaced returns the configuration with one edit.
func (b *briefingWorld) replaced(old, text string) string {
	written, err := os.ReadFile(b.w.path)
	require.NoError(b.t, err)
	return strings.Replace(string(written), old, text, 1)
}

// reload applies the first edit of the configuration.
func (b *briefingWorld) reload(config string) {
	b.writeFile("countersign.yaml", config)
	b.eventually(func(c *assert.CollectT) { assert.Equal(c, 2, b.count(`SELECT count(*) FROM audit.config_versions`)) })
}

const onceRule = `  - {name: once, match: {upstream: billing, methods: [POST], path: "/pay/{rest...}"}, continue: true, unique: {kind: payout, by: [body.invoice], for: 1d}}` + "\n"

func (b *briefingWorld) bill(caller, path, invoice string) string {
	return b.open(caller, fields{"upstream": "billing", "method": "POST", "path": path, "body": fields{"invoice": invoice, "ref": invoice}})
}

func TestE2EPossibleCopyIsNamedOnlyToThoseWhoMaySeeIt(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, "rules:\n"+onceRule+
		`  - {name: other, match: {path: /pay/other}, stages: [{name: peer, need: [{from: [chen00], approvals: 1}]}]}`+"\n"+rulesFor("pay", "", approvers))
	denied := b.bill("bot01", "/pay/other", "A-1")
	b.decide("chen00", denied, "deny", fields{"comment": "the goods <never> arrived"})
	again := b.bill("bot00", "/pay/list/out", "A-1") // it gets a card of its own, because no list can approve it
	b.eventually(func(c *assert.CollectT) {
		card := b.card(c, b.team.channel(0), again).Text
		assert.Contains(c, card, "the same payout · denied · its details are not shown here")
		assert.NotContains(c, card, "goods")
	})
	seenBy := func(reader string) string {
		_, body := b.request(reader, http.MethodGet, "/v1/tickets/"+again, nil, nil)
		return body
	}
	require.Regexp(t, "denied by chen00: “the goods.*” · "+denied, seenBy("chen00"))
	require.Contains(t, seenBy("bo00"), "denied · its details are not shown here")
	for _, reader := range []string{"bo00", "bot00"} {
		require.NotRegexp(t, denied+"|goods", seenBy(reader), reader)
	}
	b.decide("chen00", again, "deny", fields{"comment": "a typo"})
	again = b.bill("bot00", "/pay/card/out", "a1")
	require.Regexp(t, "“the goods.*"+denied+"; .*“a typo”", seenBy("chen00"))
	tab := browsertest.Open(t, b.w.url+"/console/t/"+again, browsertest.Size{Width: 390, Height: 900})
	tab.Click(`button[value="chen00"]`)
	tab.Await("main", "the goods <never> arrived")
	tab.Screenshot("possible-copy")
}

func TestE2ERuleCountsTheTicketsThatItMisses(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, "rules:\n"+rulesFor("pay", "", "{from: [bo00], approvals: 1}")+rulesFor("other", "", approvers))
	pay := func(invoice string) {
		b.awaitTicket(b.approve(b.ticket(b.bill("bot00", "/pay/card/out", invoice))), `"took_effect":"yes"`)
	}
	missed := func(n int) string { return fmt.Sprint("unique of rule once does not cover ", n, " earlier ticket") }
	pay("paid")
	b.bill("bot00", "/pay/card/out", "waits")
	b.bill("bot00", "/other/card/out", "unmatched")
	b.decide("bo00", b.bill("bot00", "/pay/card/out", "denied"), "deny", nil)

	b.config = b.replaced("rules:\n", "rules:\n"+onceRule)
	require.Contains(t, b.doctorOf(b.config, "database"), missed(2))
	b.reload(b.config)
	b.awaitLog(missed(2))
	pay("covered")
	require.NotContains(t, b.doctorOf(b.config, "database"), "does not cover")
	require.Contains(t, b.doctorOf(strings.Replace(b.config, "for: 1d", "for: 2d", 1), "database"), "does not cover 3 earlier tickets for its whole time")
	require.Contains(t, b.doctorOf(strings.Replace(b.config, "for: 1d", "for: 2h", 1), "database"), missed(2))

	pay("covered too")
	_, stop := b.serveFile("restarted.yaml", strings.Replace(b.config, "body.invoice", "body.ref", 1))
	defer stop()
	b.awaitLog(missed(4))
}

func TestE2ENoRunCoversAPossibleCopy(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, `runs: [{name: night, callers: [bot00], covers: [pay-card], max_duration: 30m, max_calls: 10, stages: [{name: peer, need: [{from: [bo00], approvals: 1}]}]}]`+
		"\nrules:\n"+onceRule+rulesFor("pay", "", "{from: [bo00], approvals: 1}"))
	b.reload(b.replaced("name: billing,", "name: billing, preset: generic, hold: 1s,"))
	run := b.approve(b.post(keyOf("bot00"), "/v1/runs", fields{"name": "night"}))
	key := b.post(keyOf("bot00"), "/v1/runs/"+run+"/start", fields{})["key"]
	pay := func(invoice string) int {
		header := http.Header{"Authorization": {fmt.Sprint("Bearer ", key)}, "Content-Type": {"application/json"}}
		status, _ := b.send(apiClient, http.MethodPost, "/proxy/billing/pay/card/out", header, []byte(`{"invoice":"`+invoice+`"}`))
		return status
	}
	require.Equal(t, http.StatusOK, pay("007"))
	for range 2 { // a repeat joins the ticket
		require.Equal(t, http.StatusFailedDependency, pay("7"))
	}
	require.Equal(t, []string{"executing", "succeeded", "pending"}, b.column(`SELECT state FROM tickets ORDER BY id`))
}
