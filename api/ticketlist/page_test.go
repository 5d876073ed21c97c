package ticketlist_test

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/policy"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

const configuration = `
callers:
  - {name: payroll, key_sha256: 60303ae22b998861bce3b28f33eec1be758a213c86c93c076dbe9f558c11c752, owners: [ana], upstreams: [billing, crm]}
  - {name: support, key_sha256: 70303ae22b998861bce3b28f33eec1be758a213c86c93c076dbe9f558c11c752, upstreams: [billing, crm]}
people:
  - {name: ana, email: ana@example.com}
  - {name: bo, email: bo@example.com}
  - {name: chen, email: chen@example.com}
  - {name: sam, email: sam@example.com}
upstreams:
  - {name: billing, base_url: "https://billing.internal/v1"}
  - {name: crm, base_url: "https://crm.internal"}
rules:
  - name: refunds
    match: {upstream: billing, methods: [POST], path: /refunds}
    redact: [query.token, body.card]
    summary: {title: "Refund to {{ body.customer }}", fields: {Charge: body.charge}}
    stages: [{name: one, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]
  - name: accounts
    match: {upstream: billing, methods: [POST], path: "/accounts/{id}"}
    preview: {path: "/accounts/{id}"}
    stages: [{name: one, need: [{from: [chen], approvals: 1}], notify: {channel: "#c"}}]
  - {name: closed, match: {upstream: billing}, action: deny, reason: closed}
  - {name: notes, match: {upstream: crm}, action: allow}
`

type fixture struct {
	store  *db.Store
	config *policy.Config
}

func setup(tb testing.TB, url string) fixture {
	tb.Helper()
	config, err := policy.Parse("test.yaml", []byte(configuration), func(string) string { return "" })
	require.NoError(tb, err)
	return fixture{dbtest.Store(tb, dbtest.PoolOf(tb, url), &dbtest.Outbox{}), config}
}

// request builds a POST to a target such as "billing/refunds?a=b".
func (f fixture) request(caller, onBehalfOf, target, body, why string) tickets.SubmitRequest {
	id, now := approvals.TicketID(uuid.Must(uuid.NewV7())), f.store.Now()
	upstream, path, _ := strings.Cut(target, "/")
	path, query, _ := strings.Cut(path, "?")
	s := approvals.Submission{ID: id, Caller: caller, OnBehalfOf: onBehalfOf, Justification: why, Call: approvals.Call{
		Upstream: upstream, Method: "POST", Path: "/" + path, Query: query, Body: []byte(body),
		Headers: []approvals.Header{{Name: "Content-Type", Value: "application/json"}},
	}}
	c, _ := f.config.Caller(caller)
	plan := f.config.Plan(c, onBehalfOf, s.Call, now)
	s.Summary = f.config.Summarize(plan, s, now)
	return tickets.SubmitRequest{Submission: s, Plan: plan, Directory: f.config.Directory(), Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id}}
}

func (f fixture) submit(t *testing.T, r tickets.SubmitRequest) string {
	t.Helper()
	_, err := f.store.Submit(t.Context(), r)
	require.NoError(t, err)
	return r.Submission.ID
}

func (f fixture) advance(t *testing.T, id string, decide tickets.Decide) {
	t.Helper()
	_, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, decide)
	require.NoError(t, err)
}

func parse(tb testing.TB, query string) ticketlist.Query {
	tb.Helper()
	values, err := url.ParseQuery(query)
	require.NoError(tb, err)
	q, err := ticketlist.Parse(values)
	require.NoError(tb, err, query)
	return q
}

// all reads a list to its end, in pages of two.
func (f fixture) all(t *testing.T, r ticketlist.Request, query string) (ids []string) {
	t.Helper()
	r.Query, r.Config, r.Size = parse(t, query), f.config, 2
	for {
		page, err := ticketlist.Read(t.Context(), f.store, r)
		require.NoError(t, err, query)
		require.False(t, page.Partial, query)
		for _, x := range page.Tickets {
			ids = append(ids, x.ID)
		}
		if page.Next == (tickets.Cursor{}) {
			return ids
		}
		r.From = tickets.Cursor{ID: page.Next.ID} // as the console does
	}
}

func TestRead(t *testing.T) {
	t.Parallel()
	f := setup(t, dbtest.Database(t))
	actor := approvals.Actor{Kind: approvals.ActorPerson, Name: "bo", Via: "api"}
	denied := f.submit(t, f.request("payroll", "", "billing/refunds?token=hunter2&x=shown4", `{"customer":"cus_42","charge":"ch_7","card":"4242-4242"}`, "Charged twice"))
	f.advance(t, denied, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Decide(actor, approvals.Decision{Person: "bo", Verdict: approvals.Deny, Digest: x.Digest, Comment: "no"}, f.config.Directory(), now)
	})
	pending := f.submit(t, f.request("support", "", "billing/refunds", `{"customer":"cus_7","charge":"ch_8"}`, "Für die Müllers, ΟΔΟΣ Straße Jose\u0301 İzmir cus_\u0430cme"))
	withMetadata := f.request("support", "sam@example.com", "crm/customers/cus_42/J%C3%BCrgen?tag=vip", `{}`, "100% sure")
	withMetadata.Submission.Metadata = map[string]string{"case": "case-991"}
	allowed := f.submit(t, withMetadata)
	closed := f.submit(t, f.request("payroll", "", "billing/other", `{}`, ""))
	previewed := f.submit(t, f.request("payroll", "", "billing/accounts/1", `{}`, ""))
	f.advance(t, previewed, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.RecordPreview(actor, approvals.Preview{Summary: &approvals.Summary{Title: "Close Acme"}}, now)
	})
	first, err := f.store.Ticket(t.Context(), tickets.Ref{ID: denied})
	require.NoError(t, err)
	at := url.QueryEscape(first.CreatedAt.Format(time.RFC3339Nano))

	for query, want := range map[string][]string{
		"":                               {previewed, closed, allowed, pending, denied},
		"state=denied":                   {closed, denied},
		"state=denied,pending,approved":  {previewed, closed, allowed, pending, denied},
		"state=failed":                   nil,
		"state=pending&caller=support":   {pending},
		"state=denied&caller=support":    nil,
		"caller=payroll":                 {previewed, closed, denied},
		"created_after=" + at:            {previewed, closed, allowed, pending},
		"created_before=2020-01-01":      nil,
		"rule=refunds":                   {pending, denied},
		"rule=refunds&state=pending":     {pending},
		"upstream=crm":                   {allowed},
		"person=bo":                      {denied},
		"person=BO@example.com":          {denied},
		"person=BO":                      {denied},
		"person=sam":                     {allowed},
		"person=chen":                    nil,
		"path=/Customers/cus_42":         {allowed},
		"path=jürgen":                    {allowed},
		"q=cus_42":                       {allowed, denied},
		"q=cus_42+TWICE":                 {denied},
		`q="cus_42"`:                     {allowed, denied},
		`q="cus_4"`:                      nil,
		`q="us_42"`:                      nil,
		`q=“CUS_42”+twice`:               {denied},
		`q="twice+cus_42"`:               nil,
		`q="case-991`:                    {allowed},
		`q="` + closed + `"`:             {closed},
		"q=ch_8":                         {pending},
		"q=MÜLLERS":                      {pending},
		"q=%25+sure":                     {allowed},
		"q=cus_4_":                       nil,
		"q=vip":                          {allowed},
		"q=case-991":                     {allowed},
		"q=" + closed:                    {closed},
		"q=" + closed[:20]:               nil,
		"q=hunter2":                      nil, // redacted
		"q=4242-4242":                    nil,
		"q=shown4":                       {denied}, // beside a redacted parameter
		"q=οδος+STRASSE+Jos\u00e9+izmir": {pending},
		"q=Mu\u0308llers":                {pending},
		"path=JU\u0308RGEN":              {allowed},
		`q=cus_\u0430cme`:                {pending}, // as a card spells it
		"q=cus_\u0430cme":                {pending},
		"q=" + closed[:8] + "…" + closed[len(closed)-4:]: {closed},
		"q=" + closed[:8] + "…":                          nil,
		"q=acme":                                         nil, // only in a preview
	} {
		require.Equal(t, want, f.all(t, ticketlist.Request{}, query), query)
	}

	for viewer, want := range map[string][]string{"ana": {previewed, closed, denied}, "bo": {pending, denied}, "chen": {previewed}, "sam": {allowed}} {
		require.Equal(t, want, f.all(t, ticketlist.Request{Viewer: viewer}, ""), viewer)
	}
	require.Equal(t, []string{denied}, f.all(t, ticketlist.Request{Viewer: "bo"}, "q=cus_42"))
	require.Empty(t, f.all(t, ticketlist.Request{Viewer: "bo"}, "q=hunter2"))
	for _, limited := range []bool{true, false} {
		for person, want := range map[string][]string{"chen": {previewed}, "ana": nil} { // ana is the requester
			r := ticketlist.Request{PreviewsFor: person}
			if limited {
				r.Viewer = person
			}
			require.Equal(t, want, f.all(t, r, "q=acme"), person)
		}
	}

	f.advance(t, denied, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Shred(actor, "erasure", now)
	})
	require.Equal(t, []string{allowed}, f.all(t, ticketlist.Request{}, "q=cus_42"), "a shredded summary is not found")
}

// history is a store of tickets numbered from n down to 1. Only ticket 1 has a justification.
type history struct{ n int }

func (history) PersonHistories(context.Context) ([]auditlog.PersonHistory, error) { return nil, nil }

func (h history) ScanTickets(_ context.Context, f tickets.Filter, _ tickets.Narrowing) (out tickets.Scanned, _ error) {
	from := h.n
	if _, err := fmt.Sscan(f.After.ID, &from); err == nil {
		from--
	}
	out.Count = min(from, f.Limit)
	out.Last.ID = fmt.Sprint(from - out.Count + 1)
	if out.Last.ID == "1" {
		out.Tickets = []approvals.Ticket{{ID: "1", Justification: "needle"}}
	}
	return out, nil
}

func TestSearchSaysWhereItStoppedAndContinues(t *testing.T) {
	t.Parallel()
	store, r := history{ticketlist.MaxScan + 10}, ticketlist.Request{Query: parse(t, "q=needle"), Config: &policy.Config{}, Size: 50}
	page, err := ticketlist.Read(t.Context(), store, r)
	require.NoError(t, err)
	require.Equal(t, ticketlist.Page{Next: tickets.Cursor{ID: "11"}, Partial: true}, page)
	r.From = page.Next
	page, err = ticketlist.Read(t.Context(), store, r)
	require.NoError(t, err)
	require.Equal(t, ticketlist.Page{Tickets: []approvals.Ticket{{ID: "1", Justification: "needle"}}}, page)
}

func TestParseNamesTheInvalidFilter(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{
		"state": "open", "q": "a\x00b", "path": "\xff", "rule": strings.Repeat("x", 201), "created_after": "yesterday", "created_before": "1969-12-31",
	} {
		_, err := ticketlist.Parse(url.Values{name: {value}})
		var invalid *ticketlist.Error
		require.ErrorAs(t, err, &invalid, name)
		require.Equal(t, name, invalid.Parameter)
	}
}

func (history) SetBack() time.Time { return time.Time{} }
