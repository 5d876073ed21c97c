package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

// previewSecrets matches what only the preview of the demo's contact contains.
const previewSecrets = `Example Trading|accounts@example|starter|DE0212`

// The demo's contact rule, in the Slack page, the console, the API and the CLI.
func TestE2EBrowserPreview(t *testing.T) { //nolint:tparallel // the subtests share one Slack and one contact
	t.Parallel()
	at := announced(t, launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t)))
	for _, test := range []struct { //nolint:paralleltest // as above
		name string
		do   func(demo)
	}{
		{"changes and If-Match", previewChanges},
		{"a failed preview is reported", previewFails},
		{"the kill switch stops previews", previewHalted},
		{"policy explain", previewExplained},
		{"the evidence verifies", previewVerifies},
	} {
		t.Run(test.name, func(t *testing.T) { test.do(demo{t, at}) })
	}
}

// patchContact submits a change, and returns its ticket's id and its card.
func (d demo) patchContact(contact string, body map[string]any) (id, card string) {
	d.t.Helper()
	status, out := d.post("/v1/tickets", d.at["api_key"], map[string]any{
		"upstream": "billing", "method": http.MethodPatch, "path": "/contacts/" + contact, "justification": "they upgraded", "body": body,
		"callback": map[string]string{"url": d.at["callback"] + "/hook"},
	})
	require.Equal(d.t, http.StatusAccepted, status, "%v", out)
	return out["id"].(string), cardOf(out["id"].(string))
}

// fetched returns a JSON document of the demo's upstream or receiver as text.
func (d demo) fetched(url string) string {
	d.t.Helper()
	req, err := http.NewRequestWithContext(d.t.Context(), http.MethodGet, url, nil)
	require.NoError(d.t, err)
	_, out := d.do(req, "")
	text, err := json.Marshal(out)
	require.NoError(d.t, err)
	return string(text)
}

func (d demo) sql(query string, args ...any) (out string) {
	d.t.Helper()
	conn, err := pgx.Connect(d.t.Context(), d.at["database_url"])
	require.NoError(d.t, err)
	defer func() { _ = conn.Close(d.t.Context()) }()
	require.NoError(d.t, conn.QueryRow(d.t.Context(), query, args...).Scan(&out))
	return out
}

func previewChanges(d demo) {
	id, card := d.patchContact("7", map[string]any{"plan": "<b>business</b>", "seats": 50, "iban": "DE89370400440532013000"})
	late, lateCard := d.patchContact("7", map[string]any{"seats": 6})
	want := []string{"Update Example Trading Ltd", `"starter" → "<b>business</b>"`, "5 → 50", `"[redacted]" → "[redacted]"`, "sent with If-Match"}
	for name, size := range map[string]browsertest.Size{"desktop": desktopSize, "phone": phoneSize} {
		tab := d.look("U02BO", "C01BILLING", size)
		require.NotRegexp(d.t, "DE02|DE89", tab.Await(card, want...))
		require.NotContains(d.t, tab.Await(lateCard, "5 → 6"), "seats: 6")
		tab.Screenshot("preview-card-" + name)
		page := d.be("bo", "/console/t/"+id, size)
		require.NotRegexp(d.t, "DE02|DE89", page.Await("main", want...))
		page.RequireWhole("the ticket")
		page.RequireAccessible("the ticket")
		page.Screenshot("preview-console-" + name)
	}
	require.NotRegexp(d.t, previewSecrets, d.be("ana", "/console/t/"+id, desktopSize).Await("main", "/contacts/7"), "ana owns the caller")
	require.NotRegexp(d.t, previewSecrets, d.look("U02ANA", "home", desktopSize).Await("#log", "Your requests", "/contacts/7"))
	requester := d.look("U02ANA", "C01BILLING", desktopSize)
	requester.Press(card, "•••")
	requester.Press(menu, "View full request")
	require.NotRegexp(d.t, previewSecrets, requester.Await(modal, "/contacts/7"))
	requester.Press(modal, "Close")

	tab := d.look("U02BO", "C01BILLING", desktopSize)
	tab.Press(card, "•••")
	tab.Press(menu, "View full request")
	tab.Await(modal, "5 → 50", "accounts@example.com")
	tab.Screenshot("preview-full-view")
	tab.Press(modal, "Close")
	tab.Press(card, "Approve")
	tab.Press(dialog, "Approve")
	tab.Await(card, "Succeeded: Update Example Trading Ltd")
	page := d.be("bo", "/console/t/"+late, desktopSize)
	page.Press(`//*[@id="act"]`, "Approve")
	tab.Await(lateCard, "Failed", "412", "the object changed")
	tab.Screenshot("preview-changed")
	require.Contains(d.t, fmt.Sprint(d.ticket(late, "")["error"]), "the object changed after the approvers saw it")

	for _, ticket := range []string{id, late} {
		for _, part := range []string{"", "/events", "/receipt"} {
			require.NotRegexp(d.t, previewSecrets, fmt.Sprint(d.ticket(ticket, part)), part)
		}
	}
	require.Contains(d.t, fmt.Sprint(d.ticket(id, "/events")), "subtype:ticket.previewed")
	require.NotRegexp(d.t, previewSecrets, d.fetched(d.at["callback"]+"/received"))
	require.Regexp(d.t, `^[^G]*("GET"[^G]*){2}$`, d.fetched(d.at["upstream"]+"/calls"), "one GET for each ticket")
	require.NotRegexp(d.t, previewSecrets, d.sql(`SELECT string_agg(concat(t::text, e.data, encode(t.preview, 'escape')), '')
		FROM tickets t JOIN ticket_events e ON e.ticket_id = t.id`))
}

func previewFails(d demo) {
	id, card := d.patchContact("8", map[string]any{"seats": 1})
	want := []string{"The preview failed", "the upstream responded with 404", "/contacts/8"}
	tab := d.look("U02BO", "C01BILLING", phoneSize)
	tab.Await(card, want...)
	tab.Screenshot("preview-failed-phone")
	page := d.be("bo", "/console/t/"+id, phoneSize)
	page.Await("#sheet", want...)
	page.Screenshot("preview-failed-console-phone")
}

func previewHalted(d demo) {
	const pause = `UPDATE river_queue SET paused_at = CASE WHEN $1 THEN now() END WHERE name = 'execute' RETURNING name`
	before := d.fetched(d.at["upstream"] + "/calls")
	d.sql(pause, true)
	defer d.sql(pause, false)
	tab := d.look("U02BO", "C01BILLING", desktopSize)
	_, card := d.patchContact("7", map[string]any{"seats": 2})
	tab.Await(card, "The preview failed", "calls to upstreams are halted")
	require.Equal(d.t, before, d.fetched(d.at["upstream"]+"/calls"))
}

func previewExplained(d demo) {
	explain := []string{"policy", "explain", "--config", d.at["config"], "--caller", "demo-bot", "--data", `{"seats":2}`, "billing", "PATCH", "/contacts/7"}
	require.Contains(d.t, d.cli(explain...), "GET /contacts/7")
	out := d.cli(append(explain, "--preview", `{"name":"Acme","seats":1}`)...)
	require.Contains(d.t, out, "Update Acme")
	require.Contains(d.t, out, "seats: 1 → 2")
}

func previewVerifies(d demo) {
	bundle := filepath.Join(d.t.TempDir(), "evidence.tar")
	require.Eventually(d.t, func() bool { // once there is a checkpoint
		return command(d.t, nil, "audit", "export", "--unrecorded", "--database-url", d.at["database_url"], "--out", bundle).code == 0
	}, startLimit, startLimit/100)
	d.cli("audit", "verify", bundle, "--key", d.at["log_key"])
}
