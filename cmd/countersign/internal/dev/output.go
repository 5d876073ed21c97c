package dev

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// firstRefund submits the demo's first call.
const firstRefund = `curl -s $URL/v1/tickets -H "Authorization: Bearer $KEY" \
  -H 'Content-Type: application/json' -H "Idempotency-Key: $(date +%s)" \
  -d '{"upstream": "billing", "method": "POST", "path": "/refunds",
  "body": {"charge": "ch_1", "amount": 4200}, "justification": "charged twice",
  "callback": {"url": "'$RECEIVER/hook'"}}'`

// announce prints what a first call needs, on one screen. With asJSON, it prints all addresses and keys.
func (d *demo) announce(w io.Writer, databaseURL string, asJSON bool) {
	a := d.addresses
	if asJSON {
		if d.app != nil {
			a.Callback = d.app.URL
		}
		_ = json.NewEncoder(w).Encode(map[string]string{
			"api": a.API, "console": a.Console + "/console/", "slack": a.Slack, "upstream": a.Upstream, "callback": a.Callback,
			"caller": "demo-bot", "api_key": d.secrets.APIKey, "callback_secret": d.secrets.CallbackSecret,
			"person": "dev", "person_key": d.secrets.PersonKey,
			"approver": "bo", "approver_key": d.secrets.ApproverKey, "operator": "chen", "operator_key": d.secrets.OperatorKey,
			"config": d.configPath(), "data_dir": d.dir, "database_url": databaseURL, "log_key": d.logKey,
		})
		return
	}
	own := "restart with countersign dev --callback URL"
	if d.app != nil {
		own = "submit with the callback's url set to " + d.app.URL
	}
	_, _ = fmt.Fprintf(w, `Countersign is running.

  Slack (click here)  %[1]s/#U02BO/C01BILLING
  console             %[2]s/console/
  demo policy         %[3]s%[4]s
  more examples       %[5]s
  your own webhook    %[11]s

Paste this into another shell to ask for a refund. Approve it in Slack as bo.
URL=%[6]s KEY=%[7]s
RECEIVER=%[8]s DB='%[9]s'
%[10]s
`, a.Slack, a.Console, d.configPath(), d.backupNotice(), d.examplesPath(), a.API, d.secrets.APIKey, a.Callback, databaseURL, firstRefund, own)
	if d.gated != nil {
		d.announceUpstream(w)
	}
	if d.app != nil {
		_, _ = fmt.Fprintf(w, "\n# your receiver, %s, verifies callbacks with\nCALLBACK_SECRET=%s\n", d.app.URL, d.secrets.CallbackSecret)
	}
	_, _ = fmt.Fprint(w, "\nCtrl-C stops. Events:\n")
}

func (d *demo) examplesPath() string { return filepath.Join(d.dir, "examples.txt") }

// saveExamples writes the other addresses and keys, a call for each demo rule, and the settings for agents to a file.
func (d *demo) saveExamples(databaseURL string) error {
	var text bytes.Buffer
	d.writeExamples(&text, databaseURL)
	return os.WriteFile(d.examplesPath(), text.Bytes(), 0o600)
}

func (d *demo) writeExamples(w io.Writer, databaseURL string) {
	a := d.addresses
	_, _ = fmt.Fprintf(w, `Paste these into a shell while the demo runs. In Slack, switch users at the bottom left. In the console, log in as any user.
Edits to the demo policy apply within seconds, and are kept for the next start.

URL=%[1]s # the API; its contract is $URL/openapi.yaml
KEY=%[2]s # the caller demo-bot, owned by ana
PKEY=%[3]s # lets dev decide over the API
APPROVER_KEY=%[8]s # lets bo decide
OPERATOR_KEY=%[9]s # lets chen decide, resolve and halt
RECEIVER=%[4]s HOOK=%[4]s/hook # the demo's receiver of callbacks
DB='%[6]s' # the database

# 1. submit a refund
T=$(%[10]s | cut -d'"' -f4)

# 2. approve it in Slack as bo, and poll for the result
curl -s "$URL/v1/tickets/$T?wait=60s&fields=state,took_effect,result" -H "Authorization: Bearer $KEY"

# 3. see the signed callback; for your own receiver, restart with countersign dev --callback URL
curl -s $RECEIVER/received

# 4. query the audit tables
psql "$DB" -c "SELECT requesters, approvers, took_effect FROM audit.records WHERE ticket = '$T'"

# the calls that the demo upstream got: %[5]s/calls
# the audit log's key, for countersign audit verify: %[7]s
# to check an edit of the demo policy: countersign check --config %[11]q
`, a.API, d.secrets.APIKey, d.secrets.PersonKey, a.Callback, a.Upstream, databaseURL, d.logKey, d.secrets.ApproverKey, d.secrets.OperatorKey, firstRefund, d.configPath())
	for _, e := range []struct{ title, method, path, why string }{
		{"(a) allowed outright", "GET", "/customers/42", "look at a customer"},
		{"(b) one approver: bo or chen; eva may break the glass", "POST", "/refunds", "customer was charged twice"},
		{"(c) two stages: dev, then bo and chen; after 30 s eva may stand in for dev", "DELETE", "/customers/42", "asked for erasure, case 991"},
		{"(d) denied by rule", "DELETE", "/accounts/7", "clean-up"},
		{"(e) also sent by direct message, approved by typing the fingerprint: bo, chen or dev", "POST", "/transfers", "invoice 12 is due"},
		{"(f) approved in the console with a passkey, which chen must confirm first: bo or dev", "POST", "/payouts", "salaries of March"},
		{"(g) run it three times: two calls are within the budget, and the third asks bo or chen", "POST", "/credits", "goodwill for a late delivery"},
		{"(h) bo and chen choose Approve similar calls in the card's menu; run it again, and it is sent at once", "POST", "/coupons", "sorry for the outage"},
		{"(j) the card shows old and new values; run it twice and approve both, and the second fails because the object changed", "PATCH", "/contacts/7", "they upgraded"},
	} {
		_, _ = fmt.Fprintf(w, "\n# %s\n%s\n", e.title, d.curl(e.method, e.path, e.why))
	}
	_, _ = fmt.Fprintf(w, "\n# (i) thirty calls share one message; bo or chen decides them from a list\nfor n in $(seq 30); do %s; done\n", d.rebateCurl())
	_, _ = fmt.Fprintf(w, `
# (k) one approval for a whole command: bo or chen; watch the count on the card, or press Stop
COUNTERSIGN_URL=%s COUNTERSIGN_KEY=%s %q run refunds --justification 'the outage on Monday' -- sh -c 'for n in 1 2 3 4 5; do
  curl -s $COUNTERSIGN_URL/proxy/billing/refunds -H "Authorization: Bearer $COUNTERSIGN_KEY" -H "Prefer: wait=10" \
    -H "Content-Type: application/json" -d "{\"charge\":\"ch_$n\",\"amount\":500}"; sleep 3; done'
`, a.API, d.secrets.APIKey, program())
	_, _ = fmt.Fprintf(w, `
# (l) without a terminal: in Slack, switch to sam and type /approvals new refund

# (m) for tests: a value such as ch_test_failed in the body chooses the ending; see countersign help dev

# press "Ask for details" in Slack, and answer as the caller
curl -s %[1]s/v1/tickets/<id>/answers -H 'Authorization: Bearer %[2]s' -H 'Content-Type: application/json' -d '{"question":1,"answer":"case 991"}'

# dev decides on the first stage of (c) without Slack; copy digest from the ticket
curl -s %[1]s/v1/tickets/<id>/decisions -H 'Authorization: Bearer %[3]s' -H 'Content-Type: application/json' \
  -d '{"verdict":"approve","digest":"<digest>"}'
`, a.API, d.secrets.APIKey, d.secrets.PersonKey)
	d.announceMCP(w)
}

// backupNotice says where the user's edits to the demo policy went, if there were any.
func (d *demo) backupNotice() string {
	if d.backup == "" {
		return ""
	}
	return "\n                      your earlier edits are not in effect: they were moved to " + d.backup
}

func (d *demo) curl(method, path, why string) string {
	body := map[string]any{
		"upstream": "billing", "method": method, "path": path, "justification": why,
		"callback": map[string]string{"url": d.addresses.Callback + "/hook"},
	}
	if method == "POST" {
		body["body"] = map[string]any{"charge": "ch_1", "amount": 4200}
	}
	if method == "PATCH" {
		body["body"] = map[string]any{"plan": "business", "seats": 50}
	}
	if path == "/coupons" {
		body["body"] = map[string]any{"customer": "cus_42", "amount": 500}
	}
	b, _ := json.Marshal(body) // plain strings always marshal
	return fmt.Sprintf(`curl -s %s/v1/tickets -H 'Authorization: Bearer %s' -H 'Content-Type: application/json' \
  -H "Idempotency-Key: $(date +%%s%%N)" -d '%s'`, d.addresses.API, d.secrets.APIKey, b)
}

// rebateCurl returns a command that submits a rebate of $n euros.
func (d *demo) rebateCurl() string {
	return fmt.Sprintf(`curl -s -o /dev/null %s/v1/tickets -H 'Authorization: Bearer %s' -H 'Content-Type: application/json' \
  -H "Idempotency-Key: $(date +%%s)-$n" -d '{"upstream":"billing","method":"POST","path":"/rebates","body":{"customer":"cus_'$n'","amount":'$n'00}}'`,
		d.addresses.API, d.secrets.APIKey)
}
