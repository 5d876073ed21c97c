package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"countersign/slack/emulator"
)

// feature leaves state of one feature in the database. It returns a check that the next build continues from that state.
type feature func(context.Context) (check func(context.Context) error, err error)

// useFeatures uses what the second release added, and returns the checks for after an upgrade.
func (in *installation) useFeatures(ctx context.Context) (checks []dataCheck, err error) {
	for _, f := range []struct {
		name string
		use  feature
	}{
		{"live grant", in.useGrant},
		{"budget in use", in.useBudget},
		{"open batch", in.useBatch},
		{"preview", in.usePreview},
		{"uncollected result", in.leaveResult},
		{"held request without a decision", in.leaveWaiting},
		{"access records", in.useAccess},
		{"MCP tools", in.listTools},
	} {
		check, err := f.use(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s on %s: %w", f.name, in.server.Name, err)
		}
		checks = append(checks, dataCheck{f.name, check})
	}
	return checks, nil
}

// useGrant has a grant for two calls approved, and uses it once.
func (in *installation) useGrant(ctx context.Context) (func(context.Context) error, error) {
	first, err := in.open(ctx, "POST /grant", callBody, "pending")
	if err != nil {
		return nil, err
	}
	decision := fmt.Sprintf(`{"verdict": "approve", "digest": %q, "grant": {"duration_seconds": 3600, "calls": 2}}`, first.Digest)
	req, err := in.newRequest(ctx, http.MethodPost, "/v1/tickets/"+first.ID+"/decisions", "", decision)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+in.secrets.personKey)
	if _, _, err := send(req, http.StatusOK); err != nil {
		return nil, err
	}
	if err := in.waitForSuccess(ctx, first.ID); err != nil {
		return nil, err
	}
	use, err := in.pass(ctx, "POST /grant")
	if err != nil {
		return nil, err
	}
	receipt, err := in.receipt(ctx, use)
	if err != nil {
		return nil, err
	}
	var before, after any
	err = in.get(ctx, "/v1/grants", &before)
	return func(ctx context.Context) error {
		if err := in.get(ctx, "/v1/grants", &after); err != nil {
			return err
		}
		if err := asError(lost("grants", before, after)); err != nil {
			return err
		}
		if _, err := in.open(ctx, "POST /grant", `{"amount": 1200, "note": "other"}`, "pending"); err != nil {
			return fmt.Errorf("a call with another pinned value: %w", err)
		}
		if err := in.passOnce(ctx, "POST /grant"); err != nil {
			return err
		}
		if err := in.verifyReceipt(ctx, receipt); err != nil {
			return err
		}
		return in.requireSent("grant", 3)
	}, err
}

// useBudget spends 1,200 of 3,000, so that one more such call fits.
func (in *installation) useBudget(ctx context.Context) (func(context.Context) error, error) {
	_, err := in.pass(ctx, "POST /budget")
	return func(ctx context.Context) error {
		if err := in.passOnce(ctx, "POST /budget"); err != nil {
			return err
		}
		return in.requireSent("budget", 2)
	}, err
}

// useBatch leaves two calls in one message. After the upgrade, a third joins them and one list approves all.
func (in *installation) useBatch(ctx context.Context) (func(context.Context) error, error) {
	var message emulator.Message
	var ids, bodies []string
	add := func(ctx context.Context) error {
		body := fmt.Sprintf(`{"amount": %d}`, len(ids)) // a list approves only one of equal calls
		bodies = append(bodies, body)
		t, err := in.open(ctx, "POST /batch", body, "pending")
		if ids = append(ids, t.ID); err != nil || len(ids) == 1 {
			return err
		}
		return waitFor(ctx, fmt.Sprintf("a message for %d calls", len(ids)), func() (bool, error) {
			for _, m := range in.slack.Messages(slackChannel) {
				if _, ok := m.Button(approveBatchButton); ok && (message.TS == "" || m.TS == message.TS) {
					message = m
					return strings.Contains(m.Text, fmt.Sprintf("%d calls", len(ids))), nil
				}
			}
			return false, nil
		})
	}
	for range 2 {
		if err := add(ctx); err != nil {
			return nil, err
		}
	}
	return func(ctx context.Context) error {
		if err := add(ctx); err != nil {
			return err
		}
		seen, err := in.slack.Click(ctx, firstApprover, message.Channel, message.TS, approveBatchButton, true)
		if err != nil || seen.OpenedView == nil {
			return fmt.Errorf("the list did not open: %v %s", err, seen.Warning) //nolint:errorlint // err may be nil
		}
		if _, err := in.slack.SubmitView(ctx, firstApprover, seen.OpenedView.ID, nil); err != nil {
			return err
		}
		for _, id := range ids {
			if err := in.waitForSuccess(ctx, id); err != nil {
				return err
			}
		}
		if got := in.upstream.received("batch"); !slices.Equal(slices.Sorted(slices.Values(got)), bodies) {
			return fmt.Errorf("the upstream received %q for the batch, want %q", got, bodies)
		}
		return nil
	}, nil
}

// usePreview leaves a card with a preview. The upstream refuses the call unless it has the preview's ETag.
func (in *installation) usePreview(ctx context.Context) (func(context.Context) error, error) {
	t, err := in.open(ctx, "PUT /preview", callBody, "pending")
	if err != nil {
		return nil, err
	}
	card, err := in.card(ctx, t.ID)
	hasPreview := strings.Contains(card.Text, "700") || strings.Contains(card.Text, "The preview is in the full view") // after 0.12.0
	if err == nil && !hasPreview {
		err = fmt.Errorf("the card lacks the old value: %s", card.Text)
	}
	return func(ctx context.Context) error {
		if err := in.click(ctx, card, firstApprover); err != nil {
			return err
		}
		if err := in.waitForSuccess(ctx, t.ID); err != nil {
			return err
		}
		if got := len(in.upstream.received("previewed")); got != 1 {
			return fmt.Errorf("the preview was fetched %d times, want 1", got)
		}
		return in.requireSent("preview", 1)
	}, err
}

// leaveResult has a POST approved after its request has ended. A repeat must name its ticket, until the result is read.
func (in *installation) leaveResult(ctx context.Context) (func(context.Context) error, error) {
	id, _, err := in.postHeld(ctx, "uncollected", http.StatusFailedDependency)
	if err != nil {
		return nil, err
	}
	if err := in.approve(ctx, id, firstApprover); err != nil {
		return nil, err
	}
	// Reading the ticket through the API could count as collecting its result.
	err = in.waitForRows(ctx, "SELECT ticket::text FROM audit.tickets WHERE state = 'succeeded' AND ticket = '"+id+"'", 1)
	return func(ctx context.Context) error {
		joined, _, err := in.postHeld(ctx, "uncollected", http.StatusFailedDependency)
		if err != nil {
			return err
		}
		body, err := in.request(ctx, http.MethodGet, "/v1/tickets/"+id+"/result", "", "", http.StatusOK)
		if err != nil {
			return err
		}
		want := strings.ReplaceAll(upstreamResponse("uncollected"), " ", "") // the result has it as compact JSON
		if joined != id || !strings.Contains(body, want) {
			return fmt.Errorf("the repeat got %q from ticket %s, want %q from %s", body, joined, want, id)
		}
		if next, _, err := in.postHeld(ctx, "uncollected", http.StatusFailedDependency); err != nil || next == id {
			return fmt.Errorf("a request after the result was collected did not get a new ticket: %v", err) //nolint:errorlint // err may be nil
		}
		return in.requireSent("uncollected", 1)
	}, err
}

// leaveWaiting leaves a held request undecided. A repeat must join its ticket.
func (in *installation) leaveWaiting(ctx context.Context) (func(context.Context) error, error) {
	id, _, err := in.postHeld(ctx, "waiting", http.StatusFailedDependency)
	return func(ctx context.Context) error {
		joined, _, err := in.postHeld(ctx, "waiting", http.StatusFailedDependency)
		if err == nil && joined != id {
			return fmt.Errorf("the repeat got ticket %s, want %s", joined, id)
		}
		return err
	}, err
}

// useAccess writes access records. The views and the exports are compared with those of the tickets.
func (in *installation) useAccess(ctx context.Context) (func(context.Context) error, error) {
	records := 0
	read := func(ctx context.Context) error {
		for range 2 {
			if _, err := in.request(ctx, http.MethodGet, "/proxy/billing/access?tag=a", "", "", http.StatusOK); err != nil {
				return err
			}
			records++
		}
		return in.waitForRows(ctx, "SELECT record FROM audit.access WHERE status = 200", records)
	}
	return read, read(ctx)
}

// listTools saves the MCP tools. Each must stay, with its arguments.
func (in *installation) listTools(ctx context.Context) (func(context.Context) error, error) {
	before, err := in.tools(ctx)
	if err == nil && before["sdk_request"] == nil {
		err = fmt.Errorf("sdk_request is not among %s", asJSON(before))
	}
	return func(ctx context.Context) error {
		after, err := in.tools(ctx)
		if err != nil {
			return err
		}
		return asError(lost("tools", before, after, "description"))
	}, err
}

// tools returns the input schemas of the MCP tools by name.
func (in *installation) tools(ctx context.Context) (map[string]any, error) {
	req, err := in.newRequest(ctx, http.MethodPost, "/mcp", "", `{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}`)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/json, text/event-stream")
	body, _, err := send(req, http.StatusOK)
	if err != nil {
		return nil, err
	}
	var response struct {
		Result struct {
			Tools []struct {
				Name        string
				InputSchema any
			}
		}
	}
	// The message may come as a server-sent event.
	err = json.NewDecoder(strings.NewReader(body[max(0, strings.Index(body, "{")):])).Decode(&response)
	schemas := map[string]any{}
	for _, tool := range response.Result.Tools {
		schemas[tool.Name] = tool.InputSchema
	}
	return schemas, err
}

// open submits a call such as "POST /grant" with a new key, and requires the state of its new ticket.
func (in *installation) open(ctx context.Context, line, body, state string) (t ticket, err error) {
	method, path, _ := strings.Cut(line, " ")
	submission := fmt.Sprintf(`{"upstream": "billing", "method": %q, "path": %q, "body": %s, "justification": "case 991"}`, method, path, body)
	response, err := in.request(ctx, http.MethodPost, "/v1/tickets", rand.Text(), submission, http.StatusAccepted)
	if err != nil {
		return t, err
	}
	if err := json.Unmarshal([]byte(response), &t); err != nil {
		return t, err
	}
	if t.State != state {
		return t, fmt.Errorf("%s is %s under rule %s, want %s", line, t.State, t.Rule, state)
	}
	return t, nil
}

// pass makes a call that must succeed without an approver, and returns its ticket id.
func (in *installation) pass(ctx context.Context, line string) (string, error) {
	t, err := in.open(ctx, line, callBody, "approved")
	if err != nil {
		return "", err
	}
	return t.ID, in.waitForSuccess(ctx, t.ID)
}

// passOnce requires that a call passes, and that the next one needs an approver.
func (in *installation) passOnce(ctx context.Context, line string) error {
	if _, err := in.pass(ctx, line); err != nil {
		return fmt.Errorf("the last call that fits: %w", err)
	}
	if _, err := in.open(ctx, line, callBody, "pending"); err != nil {
		return fmt.Errorf("the first call that does not fit: %w", err)
	}
	return nil
}

// postHeld posts to the upstream that holds requests. It returns the ticket id and the response body.
func (in *installation) postHeld(ctx context.Context, name string, status int) (id, body string, err error) {
	req, err := in.newRequest(ctx, http.MethodPost, "/proxy/sdk/calls/"+name, "", callBody)
	if err != nil {
		return "", "", err
	}
	body, header, err := send(req, status)
	if id = header.Get("Countersign-Ticket"); err == nil && id == "" {
		err = fmt.Errorf("the response names no ticket: %s", body)
	}
	return id, body, err
}

func (in *installation) waitForSuccess(ctx context.Context, id string) error {
	return in.waitForTicket(ctx, id, id+" to succeed", func(t ticket) bool { return t.State == "succeeded" })
}

// waitForRows waits until an auditor's query returns n rows.
func (in *installation) waitForRows(ctx context.Context, sql string, n int) error {
	return waitFor(ctx, fmt.Sprintf("%d rows of %q", n, sql), func() (bool, error) {
		rows, err := query(ctx, in.database.url("auditor"), sql)
		return len(rows) == n, err
	})
}

// requireSent checks how often the upstream received callBody under a name.
func (in *installation) requireSent(name string, times int) error {
	if got := in.upstream.received(name); !slices.Equal(got, slices.Repeat([]string{callBody}, times)) {
		return fmt.Errorf("the upstream received %q for call %q, want %q %d times", got, name, callBody, times)
	}
	return nil
}

// verifyReceipt has the server's build verify a receipt offline.
func (in *installation) verifyReceipt(ctx context.Context, r receipt) error {
	path := filepath.Join(in.dir, "grant-receipt.json")
	if err := os.WriteFile(path, []byte(r.document), 0o600); err != nil {
		return err
	}
	_, err := build{binary: in.server.Binary}.run(ctx, nil, "audit", "verify", "receipt", path, "--key", in.secrets.LogKey)
	return err
}
