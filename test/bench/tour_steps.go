package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"countersign/audit"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
	"countersign/test/harness"
)

// step is one thing that users call. run may set started again, after work that is not timed.
type step struct {
	name      string
	readsBody bool
	run       func(ctx context.Context, started *time.Time) error
}

var auditViews = []string{
	"access", "attempted_approvals", "approvals", "approver_load", "calls", "config_history", "config_versions", "decisions", "deliveries",
	"effects", "executions", "group_history", "outcomes", "people", "records", "tickets", "timeline",
}

// In the name of a step, WAITING and FINISHED stand for the tickets with the current body.
func (t *tour) steps() []step {
	steps := []step{
		{"a submit", true, func(ctx context.Context, _ *time.Time) error { return dropValue(t.submit(ctx, "/orders/")) }},
		{"an allowed submit, until it has ended", true, func(ctx context.Context, _ *time.Time) error { return dropValue(t.finish(ctx)) }},
		{"an allowed call through the proxy", true, func(ctx context.Context, _ *time.Time) error {
			return dropValue(t.send(ctx, http.MethodPost, "/proxy/billing/echo/"+t.label(), t.key, t.body))
		}},
		{"an allowed tool call", true, t.callTool},
		{"a click, until its card changes", true, t.click},
		{"a form, until its ticket's page", false, t.submitForm},
	}
	for _, path := range []string{
		"/v1/tickets/WAITING", "/v1/tickets/FINISHED", "/v1/tickets/FINISHED/result", "/v1/tickets",
		"/console/", "/console/t/WAITING", "/console/t/FINISHED", "/console/t/FINISHED/result", "/console/t/WAITING/rules",
		"/console/tickets", "/console/tickets?q=nowhere", "/console/forms", "/console/audit", "/console/policies", "/console/policies/history",
		"/console/policies/backtest", "/console/in-force", "/console/operations", "/console/figures", "/console/you",
	} {
		steps = append(steps, step{path, true, func(ctx context.Context, _ *time.Time) error {
			return dropValue(t.send(ctx, http.MethodGet, t.fill(path), t.key, ""))
		}})
	}
	for _, line := range []string{"check", "tickets", "tickets WAITING", "submit billing POST /orders/1 -d @BODY", "audit query", "doctor --only database"} {
		steps = append(steps, t.command(line, true))
	}
	for _, line := range []string{"policy backtest CONFIG", "audit export --out BUNDLE", "audit verify BUNDLE --key KEY", "backup --out BACKUP"} {
		steps = append(steps, t.command(line, false))
	}
	for _, view := range auditViews {
		steps = append(steps, step{"all of audit." + view, false, func(ctx context.Context, _ *time.Time) error {
			return dropValue(t.db.Exec(ctx, `SET ROLE countersign_auditor; SELECT max(length(v::text)) FROM audit.`+view+` v; RESET ROLE`))
		}})
	}
	return steps
}

func dropValue[T any](_ T, err error) error { return err }

// fill replaces the placeholders in the name of a step.
func (t *tour) fill(text string) string {
	key, _ := audit.ParseSigner(t.peers.keys.Checkpoint)
	return strings.NewReplacer("WAITING", t.waiting, "FINISHED", t.finished, "CONFIG", t.configFile(), "KEY", key.Public(),
		"BODY", filepath.Join(t.dir, "body.json"), "BUNDLE", filepath.Join(t.dir, "bundle.tar"), "BACKUP", filepath.Join(t.dir, "backup")).Replace(text)
}

func (t *tour) command(line string, readsBody bool) step {
	return step{"countersign " + line, readsBody, func(ctx context.Context, _ *time.Time) error {
		args := strings.Fields(t.fill(line))
		if out := slices.Index(args, "--out"); out >= 0 {
			os.Remove(args[out+1])
		}
		key := t.peers.people[0].key
		if args[0] == "submit" {
			key = t.key
		}
		env := append([]string{"COUNTERSIGN_URL=http://" + t.service.Addr, "COUNTERSIGN_KEY=" + key, "COUNTERSIGN_CONFIG=" + t.configFile()}, t.service.Env...)
		return dropValue(harness.Output(ctx, "", env, append([]string{t.binary}, args...)...))
	}}
}

// useBody sets the body of later steps, and makes their two tickets.
func (t *tour) useBody(ctx context.Context, bytes int) (err error) {
	t.body = jsonBody(bytes)
	if t.waiting, err = t.submit(ctx, "/orders/"); err != nil {
		return err
	}
	if t.finished, err = t.finish(ctx); err != nil {
		return err
	}
	return os.WriteFile(t.fill("BODY"), []byte(t.body), 0o600)
}

// send returns the body of a successful response. The console gets its cookie instead of the key.
func (t *tour) send(ctx context.Context, method, path, key, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+t.service.Addr+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {"http://" + t.service.Addr}}
	client := t.browser
	if !strings.HasPrefix(path, "/console") {
		client = http.DefaultClient
		r.Header = http.Header{
			"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}, "Accept": {"application/json"}, "Idempotency-Key": {t.label()},
		}
	}
	if path == "/mcp" {
		r.Header.Add("Accept", "text/event-stream")
	}
	response, err := client.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices || response.Request.URL.Path == "/console/login" {
		return "", fmt.Errorf("%s got status %d: %s", response.Request.URL.Path, response.StatusCode, text)
	}
	return string(text), err
}

// submit opens a ticket for a new path below folder.
func (t *tour) submit(ctx context.Context, folder string) (id string, err error) {
	call := fmt.Sprintf(`{"upstream":"billing","method":"POST","path":%q,"justification":"restock","body":%s}`, folder+t.label(), t.body)
	text, err := t.send(ctx, http.MethodPost, "/v1/tickets", t.key, call)
	var ticket opened
	err = errors.Join(err, json.Unmarshal([]byte(text), &ticket))
	return ticket.ID, err
}

// finish submits an allowed call, and waits for its end.
func (t *tour) finish(ctx context.Context) (id string, err error) {
	id, err = t.submit(ctx, "/echo/")
	for text := ""; err == nil && !strings.Contains(text, `"done":true`); {
		text, err = t.send(ctx, http.MethodGet, "/v1/tickets/"+id+"?wait=10s", t.key, "")
	}
	return id, err
}

func (t *tour) callTool(ctx context.Context, _ *time.Time) error {
	text, err := t.send(ctx, http.MethodPost, "/mcp", t.key, fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call",`+
		`"params":{"name":"billing_request","arguments":{"method":"POST","path":"/echo/%s","body":%s}}}`, t.label(), t.body))
	if err == nil && !strings.Contains(text, "Blue widget") {
		return fmt.Errorf("the tool returned %s", text)
	}
	return err
}

// click denies a new ticket in Slack. The time is that from the dialog's button to the changed card.
func (t *tour) click(ctx context.Context, started *time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	if _, err := t.submit(ctx, "/clicked/"); err != nil {
		return err
	}
	var card emulator.Message
	awaitCard := func(want func() bool) error {
		for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			cards := t.slack.Messages(channel)
			at := slices.IndexFunc(cards, func(m emulator.Message) bool { return m.TS == card.TS || (card.TS == "" && isUnclicked(m)) })
			if at < 0 {
				continue
			}
			card = cards[at]
			if want() {
				return nil
			}
		}
		return ctx.Err()
	}
	if err := awaitCard(func() bool { return true }); err != nil {
		return err
	}
	approver := t.peers.people[1].slack
	seen, err := t.slack.Click(ctx, approver, channel, card.TS, render.ActionDeny, true)
	if err != nil || seen.OpenedView == nil {
		return fmt.Errorf("the dialog did not open: %s %w", seen.Warning, err)
	}
	*started = time.Now()
	_, err = t.slack.SubmitView(ctx, approver, seen.OpenedView.ID, map[string]map[string]string{render.ReasonBlock: {render.InputAction: "not today"}})
	if err != nil {
		return err
	}
	return awaitCard(func() bool { return !isUnclicked(card) })
}

func isUnclicked(m emulator.Message) bool {
	_, open := m.Button(render.ActionDeny)
	return open && strings.Contains(m.Text, "/clicked/")
}

var hiddenInput = regexp.MustCompile(`type="hidden" name="([^"]+)" value="([^"]*)"`)

// post loads a page of the console, and submits its form with these values. It calls loaded in between.
func (t *tour) post(ctx context.Context, path string, values url.Values, loaded func()) error {
	page, err := t.send(ctx, http.MethodGet, path, "", "")
	if err != nil {
		return err
	}
	for _, input := range hiddenInput.FindAllStringSubmatch(page, -1) {
		values.Set(input[1], html.UnescapeString(input[2]))
	}
	loaded()
	return dropValue(t.send(ctx, http.MethodPost, path, "", values.Encode()))
}

func (t *tour) submitForm(ctx context.Context, started *time.Time) error {
	return t.post(ctx, "/console/forms/refund", url.Values{"field.order": {t.label()}, "field._why": {"restock"}}, func() { *started = time.Now() })
}

// logIn logs the operator in to the console.
func (t *tour) logIn(ctx context.Context) error {
	text, err := t.send(ctx, http.MethodPost, "/v1/login-links", t.peers.people[0].key, "")
	if err != nil {
		return err
	}
	return t.post(ctx, regexp.MustCompile(`/console/login/key[^"]+`).FindString(text), url.Values{}, func() {})
}
