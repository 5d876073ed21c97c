package screens

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/client"
)

func (f *formWorld) superuser() *pgx.Conn {
	conn, err := pgx.Connect(f.t.Context(), f.w.superuserURL(f.t))
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close(f.t.Context()) })
	return conn
}

func (f *formWorld) read(as, path string) string {
	_, body := f.request(as, http.MethodGet, path, nil, nil)
	return strings.TrimSpace(body)
}

// conditional returns the status and the ETag of a read with If-None-Match.
func (f *formWorld) conditional(path, tag string) (int, string) {
	req, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, f.w.url+path, nil)
	require.NoError(f.t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + keyOf("bot-office")}, "If-None-Match": {tag}}
	resp, err := apiClient.Do(req)
	require.NoError(f.t, err)
	require.NoError(f.t, resp.Body.Close())
	return resp.StatusCode, resp.Header.Get("ETag")
}

func TestE2EFieldsLimitASubmitAPollAndAList(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "  - {name: reads,", "  - {name: ask, match: {path: /ask}, stages: *approval}\n  - {name: reads,")
	for query, advice := range map[string]string{"stat": `did you mean \"state\"`, "result.body": `name \"result\"`, ",": "must name a field"} {
		status, body := f.try(keyOf("bot-office"), "/v1/tickets?fields="+query, refundOf(500))
		require.Equal(t, http.StatusBadRequest, status)
		require.Contains(t, body, advice)
	}
	require.Zero(t, f.ticketCount())
	require.Contains(t, f.read("bot-office", "/v1/tickets?fields=id,result"), "a list has no field")

	call := refundOf(500, "path", "/ask")
	_, body := f.try(keyOf("bot-office"), "/v1/tickets?fields=state,%20id,state,result", call)
	id := ticketID.FindString(body)
	require.Equal(t, `{"id":"`+id+`","state":"pending","result":null,"result_omitted":null}`, strings.TrimSpace(body))
	require.Equal(t, id, f.post(keyOf("bot-office"), "/v1/tickets", call)["id"], "fields is no part of the fingerprint")
	require.JSONEq(t, `{"items":[{"id":"`+id+`","done":false}],"next_page_token":""}`, f.read("bot-office", "/v1/tickets?fields=done,id"))

	f.post(keyOf("bo00"), "/v1/tickets/"+id+"/decisions", fields{"verdict": "approve", "digest": f.ticket(id)["digest"]})
	path := "/v1/tickets/" + id
	whole := f.read("bot-office", path+"?wait=30s&fields=took_effect,result")
	require.JSONEq(t, `{"took_effect":"yes","result_omitted":null,"result":`+f.read("bot-office", path+"/result")+`}`, whole)
	require.Equal(t, `{"result":null,"result_omitted":"forbidden"}`, f.read("bo00", path+"?fields=result"))

	f.card(f.team.channel(0), "Succeeded")
	for _, path := range []string{path, "/v1/tickets"} {
		_, tag := f.conditional(path+"?fields=state", `"none"`)
		for query, want := range map[string]int{"?fields=state": http.StatusNotModified, "?fields=state,done": http.StatusOK, "": http.StatusOK} {
			status, _ := f.conditional(path+query, tag)
			require.Equal(t, want, status, path+query)
		}
	}
	f.post(keyOf(operator), path+"/shred", fields{"reason": "asked for"})
	require.Equal(t, `{"result":null,"result_omitted":"erased"}`, f.read("bot-office", path+"?fields=result"))
}

func TestE2EResultAmongFieldsIsRecordedOrOmitted(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "{name: tiny, ", "{name: tiny, sensitive: true, ")
	submit := func() string {
		raw, _ := json.Marshal(refundOf(5))
		_, body := f.send(apiClient, http.MethodPost, "/v1/tickets?fields=id,result", http.Header{
			"Authorization": {"Bearer " + keyOf("bot-owned")}, "Content-Type": {"application/json"}, "Idempotency-Key": {"k"}, "Prefer": {"wait=30"},
		}, raw)
		return body
	}
	body := submit()
	require.Contains(t, body, `"status":`)
	f.id = ticketID.FindString(body)
	require.Contains(t, f.read("eve", "/v1/tickets/"+f.id+"?fields=result"), `"status":`)
	f.read("eve", "/v1/tickets/"+f.id+"?fields=call")
	require.Equal(t, []string{"bot-owned result.read", "eve result.read", "eve body.read"},
		f.column(`SELECT actor_name || ' ' || type FROM service_events WHERE stream = 'ticket/' || $1 ORDER BY seq`))

	_, err := f.superuser().Exec(t.Context(), `ALTER TABLE service_events ADD CHECK (type <> 'result.read') NOT VALID`)
	require.NoError(t, err)
	require.JSONEq(t, `{"id":"`+f.id+`","result":null,"result_omitted":"unavailable"}`, submit())
	status, _ := f.request("eve", http.MethodGet, "/v1/tickets/"+f.id+"?fields=result", nil, nil)
	require.GreaterOrEqual(t, status, http.StatusInternalServerError)
}

func TestE2EMetadataFindsExactlyItsTicket(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	var ids []string
	for _, metadata := range []fields{{"invoice": "12"}, {"invoice": "120"}, {"order": "12"}, {"invoice": "urn:12"}, {"shop:order": "12"}} {
		ids = append(ids, f.call("POST", "/refunds", "metadata", metadata, "on_behalf_of", "eve")["id"].(string))
	}
	f.id = ids[0]
	for filter, want := range map[string]string{"invoice:12": ids[0], "invoice:urn:12": ids[3], "shop:order:12": ids[4]} {
		browser, _ := f.openPage(operator)
		_, page := f.send(browser, http.MethodGet, "/console/tickets?metadata="+filter, http.Header{}, nil)
		for _, found := range []string{
			f.read("bot-office", "/v1/tickets?fields=id&metadata="+filter), f.read("eve", "/v1/tickets?fields=id&metadata="+filter),
			f.run(operator, "tickets", "--metadata", filter), f.run(operator, "tickets", "--metadata", strings.Replace(filter, ":", "=", 1)), page,
		} {
			for _, id := range ids {
				require.Equal(t, id == want, strings.Contains(found, id), "%s: %s", filter, found)
			}
		}
	}
	require.NotContains(t, f.read("bot-eve", "/v1/tickets?metadata=invoice:12"), ids[0])
	require.Contains(t, f.read("bot-office", "/v1/tickets?metadata=12"), "a key, a colon and a value")
}

func TestE2EEachShippedEventStandsAlone(t *testing.T) {
	t.Parallel()
	for sensitive, provider := range map[string]any{"false": "re_81", "true": nil} {
		t.Run("sensitive "+sensitive, func(t *testing.T) {
			t.Parallel()
			const rule = "{name: refund, match: {path: /refunds}, "
			f := newFormWorld(t, rule, rule+"sensitive: "+sensitive+", report: {amount: body.amount, id: response.body.id, late: response.body.late}, ")
			f.id = f.askFor(sam, "ch_1", "12.50")
			path := "/v1/tickets/" + f.id
			f.post(keyOf("bo00"), path+"/decisions", fields{"verdict": "approve", "digest": f.ticket(f.id)["digest"]})
			f.read(operator, path+"?wait=30s&fields=result")
			f.post(keyOf(operator), path+"/resolve", fields{"outcome": "succeeded", "reason": "on the statement", "correct": true, "report": fields{"late": "x"}})
			f.read(operator, path+"/result")

			var page struct{ Items []client.AuditEvent }
			f.request(operator, http.MethodGet, "/v1/audit/events?order=oldest&upstream=billing", nil, &page)
			reports := map[string][]map[string]any{}
			for _, e := range page.Items {
				require.Equal(t, []string{f.id, "refund", "bot-office", "POST", "/refunds"}, []string{e.TicketID, e.Rule, e.Caller, e.Method, e.Path}, e.Type)
				require.Equal(t, []string{"slack:" + sam}, e.Requesters)
				require.Contains(t, strings.ToLower(e.Names["slack:"+sam]), "sam")
				reports[e.Type] = append(reports[e.Type], e.Report)
			}
			asked := map[string]any{"amount": "1250", "id": nil, "late": nil}
			paid := map[string]any{"amount": "1250", "id": provider, "late": nil}
			found := map[string]any{"amount": "1250", "id": provider, "late": "x"}
			want := map[string][]map[string]any{"ticket.created": {asked}, "ticket.executing": {asked}, "ticket.succeeded": {paid}, "ticket.reported": {found}}
			if sensitive == "true" {
				want["result.read"] = []map[string]any{paid, found}
			}
			for typ := range want {
				require.Equal(t, want[typ], reports[typ], typ)
			}
		})
	}
}
