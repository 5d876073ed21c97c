package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

// The demo's coupon rule, in the Slack page, the console and the CLI.
func TestE2EBrowserGrants(t *testing.T) { //nolint:tparallel // the subtests share one Slack and one policy
	t.Parallel()
	at := announced(t, launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t)))
	for _, test := range []struct { //nolint:paralleltest // as above
		name string
		do   func(demo)
	}{
		{"Slack", grantInSlack},
		{"console", grantInConsole},
		{"CLI and evidence", grantInCLI},
		{"it expires", grantExpires},
		{"a stricter policy ends it", grantTightened},
	} {
		t.Run(test.name, func(t *testing.T) { test.do(demo{t, at}) })
	}
}

const grantCard = `//*[@id="grant"]`

// coupon submits a call under the demo's coupon rule. A delay schedules it.
func (d demo) coupon(customer string, amount int, delay time.Duration) (id, state string) {
	d.t.Helper()
	call := map[string]any{
		"upstream": "billing", "method": http.MethodPost, "path": "/coupons", "justification": "sorry for the outage",
		"body": map[string]any{"customer": customer, "amount": amount},
	}
	if delay > 0 {
		call["not_before"] = time.Now().Add(delay).UTC().Format(time.RFC3339) //nolint:forbidigo // the demo runs on the real clock
	}
	status, out := d.post("/v1/tickets", d.at["api_key"], call)
	require.Equal(d.t, http.StatusAccepted, status, "%v", out)
	return out["id"].(string), out["state"].(string)
}

// cli runs a command with dev's personal key, and returns its output.
func (d demo) cli(args ...string) string {
	d.t.Helper()
	r := command(d.t, map[string]string{"COUNTERSIGN_URL": d.at["api"], "COUNTERSIGN_KEY": d.at["person_key"]}, args...)
	require.Zero(d.t, r.code, "%s%s", r.stdout, r.stderr)
	return r.stdout.String()
}

func (d demo) approveSimilarInCLI(id string) string {
	d.t.Helper()
	return d.cli("approve", id, "--yes", "--digest", d.ticket(id, "")["digest"].(string), "--similar", "30m")
}

func (d demo) approveSimilarInConsole(person, id string, size browsertest.Size, shot string) *browsertest.Tab {
	d.t.Helper()
	tab := d.be(person, "/console/t/"+id, size)
	tab.Await("#similar-scope", "POST /coupons on billing, from demo-bot, under rule coupon", "customer is ")
	tab.Run(`{ const s = document.getElementById("similar"); s.value = "1800/20"; s.scrollIntoView({block: "center"}); }`)
	tab.RequireWhole("the decision form")
	tab.Screenshot(shot)
	tab.Press(`//*[@id="act"]`, "Approve")
	tab.Await("#said", "Your approval is counted.")
	return tab
}

func grantInSlack(d demo) {
	id, _ := d.coupon("cus_slack", 500, 0)
	card := cardOf(id)
	choose := func(tab *browsertest.Tab, shot string) {
		shown := tab.Await(modal, "Approve similar calls", "POST /coupons", `customer is "cus_slack"`, "amount is at most 500", "up to 20 similar calls for 30 min")
		require.NotContains(d.t, shown, "Only this call")
		tab.Click(`#modal input[value="1800/20"]`)
		tab.Screenshot(shot)
		submitModal(tab, "Approve")
	}
	bo := d.look("U02BO", "C01BILLING", desktopSize)
	bo.Press(card, "•••")
	bo.Press(menu, "Approve similar calls…")
	choose(bo, "grant-choose")
	bo.Await(card, "also approved up to 20 similar calls for 30 min")
	_, state := d.coupon("cus_other", 1, 0)
	require.Equal(d.t, "pending", state)

	chen := d.look("U02CHEN", "C01BILLING", phoneSize)
	chen.Await(card, "Approve similar calls…")
	chen.Screenshot("grant-second-phone")
	chen.Press(card, "Approve similar calls…")
	choose(chen, "grant-choose-phone")
	chen.Await(card, "Succeeded", "0 of 20 similar calls used")

	_, state = d.coupon("cus_slack", 501, 0)
	require.Equal(d.t, "pending", state, "more than was approved")
	sent, _ := d.coupon("cus_slack", 400, 0)
	require.Equal(d.t, "succeeded", d.ticket(sent, "?wait=20s")["state"])
	scheduled, state := d.coupon("cus_slack", 300, 10*time.Minute)
	require.Equal(d.t, "approved", state)
	chen.Await(card, "2 of 20 similar calls used", "2 replies")
	chen.Screenshot("grant-card-phone")
	bo = d.look("U02BO", "C01BILLING", desktopSize)
	bo.Click("button.replies")
	bo.Await("#thread", "Similar call 1 of 20", "Coupon of 4.00 EUR for cus_slack", "Similar call 2 of 20")
	bo.Screenshot("grant-thread")

	bo.Press(card, "Revoke")
	bo.Press(dialog, "Revoke")
	bo.Await(card, "It was revoked by")
	bo.Await("#thread", "The standing approval covered 2 calls.")
	bo.Await(cardOf(scheduled), "Approval needed", "ended before this call was sent")
	bo.Screenshot("grant-revoked")
}

func grantInConsole(d demo) {
	id, _ := d.coupon("<b>cus_console</b>", 500, 0)
	d.approveSimilarInConsole("bo", id, desktopSize, "grant-console-choose")
	phone := d.approveSimilarInConsole("chen", id, phoneSize, "grant-console-choose-phone")
	use, _ := d.coupon("<b>cus_console</b>", 400, 0)
	phone.Await("#grant", "bo, chen approved", "<b>cus_console</b>", "1 of 20 calls", "Coupon of 4.00 EUR")
	phone.RequireWhole("the standing approval")
	phone.Screenshot("grant-console-phone")

	tab := d.be("bo", "/console/", desktopSize)
	tab.Await("main", "Standing approvals", "1 of 20 similar calls used")
	tab.Screenshot("grant-console-inbox")
	tab.Go(d.at["console"] + "t/" + use)
	tab.Await("#grant", "This is call 1 of 20")
	tab.Screenshot("grant-console-use")
	tab.Click("#grant a")
	tab.Await("#grant", "Latest calls")
	tab.RequireAccessible("the standing approval")
	tab.Screenshot("grant-console")
	tab.Type("#revoke", "enough for today")
	tab.Press(grantCard, "Revoke")
	tab.Await("#grant", "revoked by bo: enough for today")
	_, state := d.coupon("<b>cus_console</b>", 300, 0)
	require.Equal(d.t, "pending", state)
}

func grantInCLI(d demo) {
	id, _ := d.coupon("cus_cli", 500, 0)
	d.approveSimilarInConsole("bo", id, desktopSize, "grant-console-choose")
	require.Contains(d.t, d.approveSimilarInCLI(id), "standing approval: active; 0 of 20 calls used")
	use, _ := d.coupon("cus_cli", 400, 0)
	require.Equal(d.t, "succeeded", d.ticket(use, "?wait=20s")["state"])
	status, out := d.post("/proxy/billing/coupons", d.at["api_key"], map[string]any{"customer": "cus_cli", "amount": 500})
	require.Equal(d.t, []any{http.StatusOK, "POST /v1/coupons"}, []any{status, out["done"]}, "the proxy waits for the upstream")
	require.Regexp(d.t, id+` +active +2 of 20 .*body.customer = "cus_cli"`, d.cli("grants"))
	require.Contains(d.t, d.cli("grants", "revoke", id, "-m", "done"), "revoked by dev: done")
	require.NotContains(d.t, d.cli("grants"), id)

	var document map[string]any
	require.Eventually(d.t, func() bool { document = d.ticket(use, "/receipt"); return document["proof"] != nil }, commandLimit, 200*time.Millisecond)
	text, err := json.Marshal(document)
	require.NoError(d.t, err)
	dir := d.t.TempDir()
	receipt, bundle := filepath.Join(dir, "receipt.json"), filepath.Join(dir, "bundle.tar")
	require.NoError(d.t, os.WriteFile(receipt, text, 0o600))
	require.Contains(d.t, d.cli("audit", "verify", "receipt", "--key", d.at["log_key"], receipt), "call 1 of 20 under "+id)
	d.cli("audit", "export", "--database-url", d.at["database_url"], "--unrecorded", "--out", bundle)
	require.Regexp(d.t, `\d calls? checked against the standing approval`, d.cli("audit", "verify", "--key", d.at["log_key"], "--receipt", receipt, bundle))
}

func grantExpires(d demo) {
	id, _ := d.coupon("cus_brief", 500, 0)
	tab := d.approveSimilarInConsole("bo", id, desktopSize, "grant-console-choose")
	d.cli("approve", id, "--yes", "--digest", d.ticket(id, "")["digest"].(string), "--similar", "1s")
	tab.Await("#timeline", "The standing approval is over", "expired")
	_, state := d.coupon("cus_brief", 400, 0)
	require.Equal(d.t, "pending", state)
}

func grantTightened(d demo) {
	id, _ := d.coupon("cus_policy", 500, 0)
	d.approveSimilarInCLI(id)
	tab := d.approveSimilarInConsole("bo", id, desktopSize, "grant-console-choose")
	scheduled, state := d.coupon("cus_policy", 400, 10*time.Minute)
	require.Equal(d.t, "approved", state)
	config, err := os.ReadFile(d.at["config"])
	require.NoError(d.t, err)
	need := func(n int) string { return fmt.Sprintf("{from: [bo, chen, dev], approvals: %d}", n) }
	require.NoError(d.t, os.WriteFile(d.at["config"], []byte(strings.Replace(string(config), need(2), need(3), 1)), 0o600)) //nolint:gosec // the demo's own file
	tab.Await("#grant", "ended: the policy has changed")
	require.Equal(d.t, "pending", d.ticket(scheduled, "")["state"])
}
