package api_test

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/internal/text/termtext"
)

const auditPath = "/v1/audit/events"

// audited lists what a search finds, each as its type and the first words of its stream.
func (b *bundle) audited(t *testing.T, query string) (types []string, next string) {
	t.Helper()
	r := b.do(t, call{method: "GET", path: auditPath + "?" + query, key: b.people["vera"]})
	require.Equal(t, http.StatusOK, r.status, "%s: %s", query, r.raw)
	for _, item := range r.field(t, "items").([]any) { //nolint:forcetypeassert // fails the test
		e := item.(map[string]any)                //nolint:forcetypeassert // likewise
		types = append(types, e["type"].(string)) //nolint:forcetypeassert // likewise
	}
	next, _ = r.json(t)["next_page_token"].(string)
	return types, next
}

func TestE2ETheAuditTrailIsSearchedByEachFilter(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.NoError(t, b.store.NoteServiceEvent(t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker}, nil))
	denied := b.submit(t, deletion).id(t)
	b.decide(t, denied, "bo", approvals.Deny)
	other := b.do(t, call{
		method: "POST", path: "/v1/tickets", key: b.other, header: headers("Idempotency-Key", freshKey()),
		body: `{"upstream":"billing","method":"PUT","path":"/x","justification":"Quarterly CLOSE"}`,
	}).id(t)
	crm := b.submit(t, `{"upstream":"crm","method":"POST","path":"/y"}`).id(t)
	b.approve(t, crm, "chen")
	var middle time.Time
	require.NoError(t, b.pool.QueryRow(t.Context(), `SELECT created_at FROM tickets WHERE id = $1`, other).Scan(&middle))
	at := url.QueryEscape(middle.Format(time.RFC3339Nano))

	const created, decided = "ticket.created", "ticket.decided"
	all := []string{"ticket.approved", decided, created, created, "ticket.denied", decided, created, "config.loaded"}
	for query, want := range map[string][]string{
		"":                               all,
		"order=oldest":                   reversed(all),
		"since=" + at:                    all[:4],
		"until=" + at:                    all[4:],
		"caller=other":                   {created},
		"person=bo":                      {"ticket.denied", decided},
		"person=BO":                      {"ticket.denied", decided},
		"upstream=crm":                   {"ticket.approved", decided, created},
		"type=config.loaded":             {"config.loaded"},
		"type=ticket.denied":             {"ticket.denied"},
		"state=denied":                   {"ticket.denied"},
		"ticket=" + denied:               {"ticket.denied", decided, created},
		"stream=config":                  {"config.loaded"},
		"text=quarterly+close":           {created},
		"text=case&person=chen":          nil,
		"person=chen&upstream=crm":       {"ticket.approved", decided},
		"caller=payroll&type=" + created: {created, created},
	} {
		got, _ := b.audited(t, query)
		if strings.Contains(query, "person") || strings.Contains(query, "state=") { // which of them a person is the actor of is the domain's
			require.Subset(t, want, got, query)
			require.Equal(t, len(want) == 0, len(got) == 0, query)
			continue
		}
		require.Equal(t, want, got, query)
	}
	for query, parameter := range map[string]string{
		"type=ticket.blessed": "type", "state=blessed": "state", "ticket=x": "ticket", "since=yesterday": "since", "order=random": "order",
		"stream=config&ticket=" + denied: "stream", "text=%00": "text",
	} {
		r := b.do(t, call{method: "GET", path: auditPath + "?" + query, key: b.people["vera"]})
		requireProblem(t, r, http.StatusBadRequest, "invalid_parameter")
		require.Contains(t, string(r.raw), `"parameter":"`+parameter+`"`, query)
	}
}

func reversed(s []string) []string {
	out := slices.Clone(s)
	slices.Reverse(out)
	return out
}

func TestE2EPagesOfTheAuditTrailAreTheExportOfIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for range 7 {
		b.approve(t, b.submit(t, deletion).id(t), "bo")
	}
	var pages []string
	for query, token := "page_size=4", "-"; token != ""; query = "page_size=4&page_token=" + url.QueryEscape(token) {
		var page []string
		page, token = b.audited(t, query)
		require.LessOrEqual(t, len(page), 4)
		pages = append(pages, page...)
	}
	r := b.do(t, call{method: "GET", path: auditPath, key: b.people["vera"], header: headers("Accept", "application/x-ndjson")})
	require.Equal(t, "application/x-ndjson", r.header.Get("Content-Type"))
	var exported []string
	for line := range strings.Lines(string(r.raw)) {
		var e struct{ Type string }
		require.NoError(t, json.Unmarshal([]byte(line), &e), line)
		exported = append(exported, e.Type)
	}
	require.Equal(t, "audit.exported", exported[len(exported)-1], "that it is exported is written down before")
	require.Equal(t, reversed(pages), exported[:len(exported)-1])
	require.Len(t, pages, 21)
	now, _ := b.audited(t, "stream=audit")
	require.Equal(t, []string{"audit.export_completed", "audit.exported"}, now)
	token := pageToken(t, b)
	requireProblem(t, b.do(t, call{method: "GET", path: auditPath + "?person=bo&page_token=" + token, key: b.people["vera"]}), http.StatusBadRequest, "bad_page_token")
}

func pageToken(t *testing.T, b *bundle) string {
	t.Helper()
	_, next := b.audited(t, "page_size=1")
	require.NotEmpty(t, next)
	return url.QueryEscape(next)
}

// TestE2EExportEscapesFormulas is ASVS 1.2.10.
func TestE2EExportEscapesFormulas(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                   `""`,
		"case 991":           `"case 991"`,
		`say "hi", then go`:  `"say ""hi"", then go"`,
		`=cmd|' /C calc'!A0`: `"'=cmd|' /C calc'!A0"`,
		"+1":                 `"'+1"`,
		"-1":                 `"'-1"`,
		"@SUM(A1)":           `"'@SUM(A1)"`,
		"\t=1":               "\"'\t'=1\"",
		"\r=1":               "\"'\r'=1\"",
		"\n=1":               "\"'\n'=1\"",
		"\x00=1":             "\"'\x00=1\"",
		"＝1":                 `"'＝1"`,
		"a;=1":               `"a;'=1"`,
		`a;"=1`:              `"a;""'=1"`, // there, the two are an empty text in quotes, and what follows is the field
		`a;""=1`:             `"a;""""'=1"`,
		"a\n=1":              "\"a\n'=1\"",
		"a=1+2":              `"a=1+2"`,
		`{"a":-1,"b":"=x"}`:  `"{""a"":-1,""b"":""=x""}"`,
	} {
		require.Equal(t, want, termtext.CSVField(text), "%q", text)
	}
	b := setup(t)
	b.submit(t, `{"upstream":"billing","method":"DELETE","path":"/x","justification":"=cmd|' /C calc'!A0"}`)
	r := b.do(t, call{method: "GET", path: auditPath + "?type=ticket.created", key: b.people["vera"], header: headers("Accept", "text/csv")})
	require.Equal(t, `attachment; filename="countersign-audit.csv"`, r.header.Get("Content-Disposition"))
	rows, err := csv.NewReader(strings.NewReader(string(r.raw))).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 2)
	require.Equal(t, "\ufeffat", rows[0][0], "Excel needs the byte order mark")
	require.Equal(t, "justification", rows[0][12])
	require.Equal(t, `'=cmd|' /C calc'!A0`, rows[1][12])
}

// endless has more events than anybody can read.
type endless struct {
	api.Store
	reads atomic.Int64
	fail  int64 // at which reading it fails; 0: never
}

func (e *endless) AuditEvents(ctx context.Context, f auditlog.AuditFilter) ([]auditlog.AuditEvent, *auditlog.AuditPlace, error) {
	if n := e.reads.Add(1); n == e.fail {
		return nil, nil, errors.New("the disk is gone")
	}
	out := make([]auditlog.AuditEvent, f.Limit)
	for i := range out {
		out[i] = auditlog.AuditEvent{AuditPlace: auditlog.AuditPlace{Stream: "config", Seq: 1}, Type: "config.loaded", Data: json.RawMessage(`{}`)}
	}
	return out, &auditlog.AuditPlace{}, ctx.Err()
}

func (b *bundle) export(t *testing.T) *http.Response {
	t.Helper()
	req := b.request(t, call{method: "GET", path: auditPath, key: b.people["vera"], header: headers("Accept", "application/x-ndjson")})
	res, err := http.DefaultTransport.RoundTrip(req)
	require.NoError(t, err)
	t.Cleanup(func() { _ = res.Body.Close() })
	require.Equal(t, http.StatusOK, res.StatusCode)
	return res
}

func TestE2EExportStopsWhenItsReaderLosesAccess(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(b *bundle, res *http.Response){
		"the client leaves":      func(_ *bundle, res *http.Response) { _ = res.Body.Close() },
		"the client hangs":       func(*bundle, *http.Response) {},
		"the server is stopping": func(b *bundle, _ *http.Response) { b.server.Drain() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inner := setup(t)
			store := &endless{Store: inner.store}
			b := setupOn(t, store, func(c *api.Config) { c.StreamWriteTimeout = 300 * time.Millisecond })
			res := b.export(t) //nolint:bodyclose // export does
			_, err := io.CopyN(io.Discard, res.Body, 1<<20)
			require.NoError(t, err, "a first part")
			leave(b, res)
			dbtest.Eventually(t, "the end of the request", func() bool { return strings.Contains(b.logs.String(), `"route":"/v1/audit/events"`) })
			reads := store.reads.Load()
			require.Never(t, func() bool { return store.reads.Load() > reads }, 50*time.Millisecond, 10*time.Millisecond, "nothing is read any more")
		})
	}
}

// TestFailedExportAbortsTheResponse: its end is missing, and so the transfer fails.
func TestFailedExportAbortsTheResponse(t *testing.T) {
	t.Parallel()
	inner := setup(t)
	b := setupOn(t, &endless{Store: inner.store, fail: 3})
	_, err := io.ReadAll(b.export(t).Body) //nolint:bodyclose // export does
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.Contains(t, b.logs.String(), "the disk is gone")
	types, _ := inner.audited(t, "stream=audit")
	require.Equal(t, []string{"audit.exported"}, types, "it was not completed")
}

// After retention, the ticket's caller is no longer known.
func TestE2ETicketDeletedByRetentionIsGone(t *testing.T) {
	t.Parallel()
	b := setup(t)
	conn := superuser(t, b.pool.Config().ConnString())
	_, err := conn.Exec(t.Context(), `SET session_replication_role = replica;
		INSERT INTO retentions (before, until, tickets) VALUES (audit.first_ticket('2025-03-01Z'), '2025-03-01Z', 7)`)
	require.NoError(t, err)
	of := func(at time.Time) string {
		var id string
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT audit.first_ticket($1)`, at).Scan(&id))
		return id
	}
	gone, unknown := of(time.Date(2025, 2, 28, 0, 0, 0, 0, time.UTC)), of(time.Date(2025, 3, 1, 0, 0, 0, 0, time.UTC))
	for _, key := range []string{b.key, b.other, b.people["bo"], b.people["vera"]} {
		for _, path := range []string{"", "/events"} {
			r := b.do(t, call{method: "GET", path: "/v1/tickets/" + gone + path, key: key})
			requireProblem(t, r, http.StatusGone, "gone")
			require.Contains(t, string(r.raw), "from before 2025-03-01")
			requireProblem(t, b.do(t, call{method: "GET", path: "/v1/tickets/" + unknown + path, key: key}), http.StatusNotFound, "not_found")
		}
	}
}
