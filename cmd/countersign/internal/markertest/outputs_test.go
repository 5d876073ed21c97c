package markertest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/cli"
	"countersign/slack/emulator"
)

// This file asks for the outputs that the service does not send by itself.

// person reads the API with a personal key, and the console with a session.
type person struct {
	*gate
	name    string
	browser *http.Client
}

func (g *gate) logIn(t *testing.T, name string) person {
	t.Helper()
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	p := person{g, name, &http.Client{Jar: jar}}
	link, err := g.client(t, g.keys[name]).LoginLink(t.Context())
	require.NoError(t, err)
	address, err := url.Parse(link.URL)
	require.NoError(t, err)
	p.request(t, inPages, address.Path, address.RawQuery)
	return p
}

// request gets a path, or posts a form to it, and searches the response.
func (p person) request(t *testing.T, output, path, form string) string {
	t.Helper()
	method := http.MethodGet
	if form != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(t.Context(), method, p.url+path, strings.NewReader(form))
	require.NoError(t, err)
	req.Header.Set("Content-Type", asForm)
	if strings.HasPrefix(path, "/v1/") {
		req.Header = http.Header{"Authorization": {"Bearer " + p.keys[p.name]}}
	}
	resp, err := p.browser.Do(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, "%s as %s: %s", path, p.name, body)
	p.read(output, path+" as "+p.name, string(body))
	return string(body)
}

var renderingLink = regexp.MustCompile(`/console/t/\w+/shown/\w+`)

// readTicket reads a ticket, its page, and the stored renderings of its cards.
func (p person) readTicket(t *testing.T, id string) {
	t.Helper()
	p.request(t, inAPI, "/v1/tickets/"+id, "")
	for _, link := range renderingLink.FindAllString(p.request(t, inPages, "/console/t/"+id, ""), 1) {
		p.request(t, inPages, link, "")
	}
	if p.name == "chen" && !p.readRules.Swap(true) { // all tickets have the same version
		require.Contains(t, p.request(t, inPages, "/console/t/"+id+"/rules", ""), "from: env:HIDDEN")
	}
}

// readLists reads the pages and the lists that have many tickets.
func (p person) readLists(t *testing.T) {
	t.Helper()
	pages := []string{"/console/", "/console/tickets", "/console/tickets.csv"}
	if p.name == "chen" {
		pages = append(pages, "/console/audit", "/console/in-force", "/console/operations", "/console/figures", "/console/policies", "/console/policies/history")
	}
	for _, path := range pages {
		p.request(t, inPages, path, "")
	}
	for _, path := range []string{"/v1/tickets?page_size=200", "/v1/grants", "/v1/runs"} {
		p.request(t, inAPI, path, "")
	}
}

// readDialogs opens the dialogs of each message that has buttons. No click decides anything.
func (g *gate) readDialogs(t *testing.T) {
	t.Helper()
	const bo = "U02BO"
	for _, m := range g.slack.Messages("C01BILLING") {
		for _, button := range []string{"cs.view", "cs.similar", "cs.deny", "cs.break_glass", "cs.batch.approve", "cs.batch.deny"} {
			seen, err := g.slack.Do(t.Context(), emulator.Action{User: bo, Channel: m.Channel, TS: m.TS, ActionID: button})
			if errors.Is(err, emulator.ErrNotFound) {
				continue
			}
			require.NoError(t, err)
			if seen.OpenedView != nil {
				_, err = g.slack.CloseView(t.Context(), bo, seen.OpenedView.ID)
				require.NoError(t, err)
			}
		}
	}
	g.command(t, bo, "")
	g.command(t, "U02ANA", "mine")
}

// command types a slash command. Its reply may be in the response, which no request to Slack has.
func (g *gate) command(t *testing.T, user, text string) {
	t.Helper()
	seen, err := g.slack.Slash(t.Context(), user, "C01BILLING", "/approvals", text)
	require.NoError(t, err)
	reply, err := json.Marshal(seen)
	require.NoError(t, err)
	g.read(inDialogs, "/approvals "+text, string(reply))
}

// readViews reads every row of every view in the schema audit.
func (g *gate) readViews(t *testing.T) {
	t.Helper()
	rows, _ := g.pool.Query(t.Context(), `SELECT viewname FROM pg_views WHERE schemaname = 'audit'`) // CollectRows returns the error
	views, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	for _, view := range slices.Sorted(slices.Values(views)) {
		var text string
		query := `SELECT coalesce(string_agg(v::text, ' '), '') FROM ` + pgx.Identifier{"audit", view}.Sanitize() + ` v`
		require.NoError(t, g.pool.QueryRow(t.Context(), query).Scan(&text))
		g.read(inViews, "audit."+view, text)
	}
}

// budgetUse is the one place where a hidden value stays. A verifier needs the amounts of a budget, and loading warns if
// a rule redacts them.
var budgetUse = regexp.MustCompile(`"amount":"\d+","total":"\d+","commitment":`)

// readExport reads a bundle from the command audit export.
func (g *gate) readExport(t *testing.T) {
	t.Helper()
	var output bytes.Buffer
	file := filepath.Join(t.TempDir(), "bundle.tar")
	code := cli.Run(t.Context(), "dev", []string{"audit", "export", "--config", g.config, "--out", file}, g.getenv, strings.NewReader(""), &output, &output)
	require.Zero(t, code, output.String())
	bundle, err := os.ReadFile(file) //nolint:gosec // the test's own file
	require.NoError(t, err)
	g.read(inExports, "the bundle", budgetUse.ReplaceAllString(string(bundle), ""))
}
