package dev

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/term"
	"countersign/db"
	"countersign/internal/history"
	"countersign/internal/text/termtext"
)

// announce prints what a first call needs, on one screen. With asJSON, it prints all addresses and keys.
func (p *demo) announce(w io.Writer, databaseURL string, asJSON bool) {
	a := p.addresses
	if asJSON {
		if p.app != nil {
			a.Callback = p.app.URL
		}
		_ = json.NewEncoder(w).Encode(map[string]string{
			"api": a.API, "console": a.Console + "/console/", "slack": a.Slack, "upstream": a.Upstream, "callback": a.Callback,
			"caller": "demo-bot", "api_key": p.secrets.APIKey, "callback_secret": p.secrets.CallbackSecret,
			"person": "dev", "person_key": p.secrets.PersonKey,
			"approver": "bo", "approver_key": p.secrets.ApproverKey, "operator": "chen", "operator_key": p.secrets.OperatorKey,
			"config": p.configPath(), "data_dir": p.dir, "database_url": databaseURL, "log_key": p.logKey,
		})
		return
	}
	_, _ = fmt.Fprintf(w, `
Countersign is running.

  Slack (click here)  %[1]s/#U02BO/C01BILLING
  console             %[2]s/console/
  demo policy         %[3]s%[4]s
  more examples       %[5]s

Ask for a refund, then approve it in Slack as bo:

URL=%[6]s KEY=%[7]s
curl -s $URL/v1/tickets -H "Authorization: Bearer $KEY" \
  -H 'Content-Type: application/json' -H "Idempotency-Key: $(date +%%s)" \
  -d '{"upstream": "billing", "method": "POST", "path": "/refunds",
  "body": {"charge": "ch_1", "amount": 4200}, "justification": "charged twice"}'
`, a.Slack, a.Console, p.configPath(), p.backupNotice(), p.examplesPath(), a.API, p.secrets.APIKey)
	if p.gated != nil {
		p.announceUpstream(w)
	}
	if p.app != nil {
		_, _ = fmt.Fprintf(w, "\n# your receiver, %s, verifies callbacks with\nCALLBACK_SECRET=%s\n", p.app.URL, p.secrets.CallbackSecret)
	}
	_, _ = fmt.Fprint(w, "\nCtrl-C stops. Events:\n")
}

func (p *demo) examplesPath() string { return filepath.Join(p.dir, "examples.txt") }

// saveExamples writes the other addresses and keys, a call for each demo rule, and the settings for agents to a file.
func (p *demo) saveExamples(databaseURL string) error {
	var text bytes.Buffer
	p.writeExamples(&text, databaseURL)
	return os.WriteFile(p.examplesPath(), text.Bytes(), 0o600)
}

func (p *demo) writeExamples(w io.Writer, databaseURL string) {
	a := p.addresses
	_, _ = fmt.Fprintf(w, `Paste these into a shell while the demo runs. In Slack, switch users at the bottom left. In the console, log in as any user.
Edits to the demo policy apply within seconds, and are kept for the next start.

URL=%[1]s # the API; its contract is $URL/openapi.yaml
KEY=%[2]s # the caller demo-bot, owned by ana
PKEY=%[3]s # lets dev decide over the API
APPROVER_KEY=%[8]s # lets bo decide
OPERATOR_KEY=%[9]s # lets chen decide, resolve and halt
HOOK=%[4]s/hook # the demo receiver; %[4]s/received lists the callbacks that it got

# the calls that the demo upstream got: %[5]s/calls
# the database: %[6]s
# the audit log's key, for countersign audit verify: %[7]s
`, a.API, p.secrets.APIKey, p.secrets.PersonKey, a.Callback, a.Upstream, databaseURL, p.logKey, p.secrets.ApproverKey, p.secrets.OperatorKey)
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
		_, _ = fmt.Fprintf(w, "\n# %s\n%s\n", e.title, p.curl(e.method, e.path, e.why))
	}
	_, _ = fmt.Fprintf(w, "\n# (i) thirty calls share one message; bo or chen decides them from a list\nfor n in $(seq 30); do %s; done\n", p.rebateCurl())
	_, _ = fmt.Fprintf(w, `
# (k) one approval for a whole command: bo or chen; watch the count on the card, or press Stop
COUNTERSIGN_URL=%s COUNTERSIGN_KEY=%s %q run refunds --justification 'the outage on Monday' -- sh -c 'for n in 1 2 3 4 5; do
  curl -s $COUNTERSIGN_URL/proxy/billing/refunds -H "Authorization: Bearer $COUNTERSIGN_KEY" -H "Prefer: wait=10" \
    -H "Content-Type: application/json" -d "{\"charge\":\"ch_$n\",\"amount\":500}"; sleep 3; done'
`, a.API, p.secrets.APIKey, program())
	_, _ = fmt.Fprintf(w, `
# (l) without a terminal: in Slack, switch to sam and type /approvals new refund

# (m) for tests: a value such as ch_test_failed in the body chooses the ending; see countersign help dev

# then get a ticket by its id
curl -s %[1]s/v1/tickets/<id> -H 'Authorization: Bearer %[2]s'

# press "Ask for details" in Slack, and answer as the caller
curl -s %[1]s/v1/tickets/<id>/answers -H 'Authorization: Bearer %[2]s' -H 'Content-Type: application/json' -d '{"question":1,"answer":"case 991"}'

# dev decides on the first stage of (c) without Slack; copy digest from the ticket
curl -s %[1]s/v1/tickets/<id>/decisions -H 'Authorization: Bearer %[3]s' -H 'Content-Type: application/json' \
  -d '{"verdict":"approve","digest":"<digest>"}'
`, a.API, p.secrets.APIKey, p.secrets.PersonKey)
	p.announceMCP(w)
}

// backupNotice says where the user's edits to the demo policy went, if there were any.
func (p *demo) backupNotice() string {
	if p.backup == "" {
		return ""
	}
	return "\n                      your earlier edits are not in effect: they were moved to " + p.backup
}

func (p *demo) curl(method, path, why string) string {
	body := map[string]any{
		"upstream": "billing", "method": method, "path": path, "justification": why,
		"callback": map[string]string{"url": p.addresses.Callback + "/hook"},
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
  -H "Idempotency-Key: $(date +%%s%%N)" -d '%s'`, p.addresses.API, p.secrets.APIKey, b)
}

// rebateCurl returns a command that submits a rebate of $n euros.
func (p *demo) rebateCurl() string {
	return fmt.Sprintf(`curl -s -o /dev/null %s/v1/tickets -H 'Authorization: Bearer %s' -H 'Content-Type: application/json' \
  -H "Idempotency-Key: $(date +%%s)-$n" -d '{"upstream":"billing","method":"POST","path":"/rebates","body":{"customer":"cus_'$n'","amount":'$n'00}}'`,
		p.addresses.API, p.secrets.APIKey)
}

// printer writes one line per event. It is safe for concurrent use.
type printer struct {
	mu   sync.Mutex
	w    io.Writer
	json bool
}

func newPrinter(w io.Writer, asJSON bool) *printer { return &printer{w: w, json: asJSON} }

func (p *printer) event(e approvals.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.json {
		_ = json.NewEncoder(termtext.NewWriter(p.w)).Encode(e) // it ends with a newline, so nothing is held back
		return
	}
	line := fmt.Sprintf("%s  %s  %-26s %s", e.At.Local().Format(time.TimeOnly), approvals.ShortenID(e.TicketID), e.Type, term.Line(describe(e)))
	_, _ = fmt.Fprintln(p.w, strings.TrimRight(line, " "))
}

func (p *printer) callback(c demoCallback, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.json {
		return
	}
	verdict := "signature verified"
	if !c.Verified {
		verdict = "SIGNATURE WRONG"
	}
	_, _ = fmt.Fprintf(p.w, "%s  %s  %-26s the demo receiver got %s, %s\n", at.Local().Format(time.TimeOnly), approvals.ShortenID(c.TicketID), "(callback)", c.Type, verdict)
}

// policy reports a reload of the demo policy.
func (p *printer) policy(c history.Summary) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.json {
		return
	}
	_, _ = fmt.Fprintf(p.w, "%s  policy reloaded: %s\n", time.Now().Format(time.TimeOnly), c) //nolint:forbidigo // display only
}

// describe returns a short description of an event.
func describe(e approvals.Event) string {
	e = e.Shown()
	d := e.Data
	switch e.Type { //nolint:exhaustive // the event type is enough for the others
	case approvals.EventCreated:
		c := d.Created
		rule := "no rule"
		if c.Plan.Rule != "" {
			rule = fmt.Sprintf("rule %q", c.Plan.Rule)
		}
		return fmt.Sprintf("%s asks for %s %s%s, %s", c.Caller, c.Method, c.Upstream, c.Path, rule)
	case approvals.EventNotified:
		return fmt.Sprintf("card for stage %d is in Slack", d.Card.Stage+1)
	case approvals.EventViewed:
		return e.Actor.Name + " was shown the whole call"
	case approvals.EventDecided:
		return describeDecision(d)
	case approvals.EventGlassBroken:
		return fmt.Sprintf("%s broke the glass: %s", d.Decision.Person, quoted(d.Decision.Comment))
	case approvals.EventQuestionAsked:
		return fmt.Sprintf("%s asks: %s", d.Question.Person, quoted(d.Question.Text))
	case approvals.EventAnswered:
		return fmt.Sprintf("answered: %s", quoted(d.Question.Answer))
	case approvals.EventReleased:
		return "the scheduled time has come"
	case approvals.EventStageCompleted:
		return fmt.Sprintf("stage %d is complete", *d.Stage+1)
	case approvals.EventEscalated:
		too := " too"
		if d.Tier.Mode == approvals.ModeReplace {
			too = " instead"
		}
		return fmt.Sprintf("%s: %s may decide%s", d.Reason, strings.Join(d.Asked, ", "), too)
	case approvals.EventReminded:
		return fmt.Sprintf("reminder %d", d.Number)
	case approvals.EventRefused:
		return fmt.Sprintf("%s tried to %s: %s", e.Actor.Name, d.Refusal.Tried, d.Refusal.Message)
	case approvals.EventUnstalled:
		return "enough approvers are available again"
	case approvals.EventRedeliveryRequested:
		return e.Actor.Name + " requested a redelivery of the callback"
	case approvals.EventClaimed:
		return "a worker claimed it; nothing is sent yet"
	case approvals.EventExecuting:
		return "calling the upstream now, once"
	case approvals.EventCallbackDelivered, approvals.EventCallbackFailed, approvals.EventCallbackExhausted:
		if d.Delivery.Status == 0 {
			return fmt.Sprintf("attempt %d: %s", d.Delivery.Number, d.Delivery.Error)
		}
		return fmt.Sprintf("attempt %d, status %d %s", d.Delivery.Number, d.Delivery.Status, d.Delivery.Error)
	}
	return describeOutcome(d)
}

func describeDecision(d approvals.Data) string {
	have, needed := d.Tally.Have, d.Tally.Needed
	if d.Decision.Verdict == approvals.Deny {
		have, needed = d.Tally.Denials, d.Tally.DenialsNeeded
	}
	return fmt.Sprintf("%s: %s (stage %d, %d of %d) %s",
		d.Decision.Person, d.Decision.Verdict, d.Decision.Stage+1, have, needed, quoted(d.Decision.Comment))
}

func describeOutcome(d approvals.Data) string {
	switch {
	case d.Result != nil && d.Result.Truncated:
		return fmt.Sprintf("the upstream returned %d in %d ms, response truncated", d.Result.Status, d.Result.DurationMS)
	case d.Result != nil:
		return fmt.Sprintf("the upstream returned %d in %d ms", d.Result.Status, d.Result.DurationMS)
	case d.Problem != nil:
		return d.Problem.Detail
	}
	return d.Reason
}

func quoted(s string) string {
	if s == "" {
		return ""
	}
	return fmt.Sprintf("%q", s)
}

// follower prints events as they happen.
type follower struct {
	store   *db.Store
	printer *printer
	seen    map[string]int64
	since   time.Time // an earlier run printed older events
}

// follow prints every event from now on until ctx ends.
func follow(ctx context.Context, store *db.Store, p *printer, since time.Time) *follower {
	l := &follower{store: store, printer: p, seen: make(map[string]int64), since: since}
	changes := store.Changes(ctx)
	go func() {
		for id := range changes {
			l.print(ctx, id)
		}
	}()
	return l
}

func (l *follower) print(ctx context.Context, id string) {
	if _, known := l.seen[id]; !known && len(l.seen) > 100_000 {
		clear(l.seen) // bounds memory; at worst a line is repeated
	}
	events, err := l.store.Events(ctx, db.Ref{ID: id}, l.seen[id], 1000)
	if err != nil {
		return
	}
	for _, e := range events {
		if !e.At.Before(l.since) {
			l.printer.event(e)
		}
		l.seen[id] = e.Seq
	}
}

func (l *follower) received(c demoCallback) { l.printer.callback(c, time.Now()) } //nolint:forbidigo // display only
