package console_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

func TestDecisionRecordsItsRendering(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", `{"amount": 4200}`).ID
	bo := h.as(t, "bo")
	got := bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "approve", "comment", "seen the case"))
	require.Equal(t, http.StatusOK, got.status)
	require.Contains(t, got.body, "Your approval is counted.")
	ticket := h.ticket(t, id)
	require.Len(t, ticket.Decisions, 1)
	d := ticket.Decisions[0]
	require.Equal(t, []any{"bo", approvals.Approve, "seen the case", "console", ticket.Digest}, []any{d.Person, d.Verdict, d.Comment, d.Via, d.Digest})
	shown, err := h.store.Rendering(t.Context(), id, d.Rendered)
	require.NoError(t, err, "what was shown is kept")
	var kept struct{ HTML string }
	fromJSON(t, shown, &kept)
	require.Contains(t, kept.HTML, "https://billing.internal/.../refunds")
	require.Contains(t, kept.HTML, "4200")
	dbtest.RequireTrail(t, h.store, id, approvals.EventCreated, approvals.EventViewed, approvals.EventDecided)
}

func TestDenialNeedsReasonAndClosesTicket(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	bo := h.as(t, "bo")
	got := bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "deny"))
	require.Equal(t, http.StatusUnprocessableEntity, got.status)
	require.Contains(t, got.body, "this rule requires a comment")
	got = bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "deny", "comment", "no second receipt"))
	require.Equal(t, http.StatusOK, got.status)
	require.Equal(t, approvals.Denied, h.ticket(t, id).State)
}

func TestRefusedDecisionIsAudited(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	form := h.as(t, "bo").form(id)
	form.Del("csrf")
	for name, why := range map[string]string{"ana": "you count as the requester", "olga": "you are not an approver of this stage"} {
		g := h.as(t, name)
		page := g.get("/console/t/" + id)
		require.NotContains(t, page.body, "/decide", "%s is offered no form", name)
		form.Del("csrf")
		got := g.post("/console/t/"+id+"/decide", with(form, "verdict", "approve"))
		require.Equal(t, http.StatusForbidden, got.status, name)
		require.Contains(t, got.body, why)
	}
	require.Equal(t, 2, h.ticket(t, id).Refusals)
	require.Empty(t, h.ticket(t, id).Decisions)
}

func TestApprovalMustMatchWhatWasShown(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id, other := h.submit(t, "/refunds", `{"amount":1}`).ID, h.submit(t, "/refunds", `{"amount":1000000}`).ID
	bo := h.as(t, "bo")
	for field, value := range map[string]string{"digest": bo.form(other).Get("digest"), "rendered": bo.form(other).Get("rendered"), "stage": "2"} {
		got := bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "approve", field, value))
		require.Equal(t, http.StatusConflict, got.status, field)
	}
	require.Empty(t, h.ticket(t, id).Decisions)
	require.Equal(t, 3, h.ticket(t, id).Refusals)
}

func TestConfirmCodeRequiresFingerprint(t *testing.T) {
	t.Parallel()
	h := setup(t)
	ticket := h.submit(t, "/transfers", `{"to":"DE02"}`)
	bo := h.as(t, "bo")
	fingerprint := approvals.Fingerprint(fingerprintKey, ticket.Digest)
	for _, code := range []string{"", "000", fingerprint[:4], fingerprint} {
		got := bo.post("/console/t/"+ticket.ID+"/decide", with(bo.form(ticket.ID), "verdict", "approve", "code", code))
		require.Equal(t, http.StatusUnprocessableEntity, got.status, "code %q", code)
		require.Contains(t, got.body, "last four digits")
	}
	got := bo.post("/console/t/"+ticket.ID+"/decide", with(bo.form(ticket.ID), "verdict", "approve", "code", strings.ToUpper(fingerprint[len(fingerprint)-4:])))
	require.Equal(t, http.StatusOK, got.status)
	require.Equal(t, approvals.Approved, h.ticket(t, ticket.ID).State)
}

func TestPageOmitsRedactedValues(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/secrets?token=t0psecret&x=1", `{"card":{"number":"4111111111111111","name":"[redacted]"}}`).ID
	page := h.as(t, "bo").get("/console/t/" + id)
	require.NotContains(t, page.body, "4111111111111111")
	require.NotContains(t, page.body, "t0psecret")
	require.Equal(t, 3, strings.Count(page.body, "<mark>hidden</mark>"), "the query once, the body laid out and as it is")
	require.Contains(t, page.body, "[redacted]", "what pretends to be hidden is shown as it is")
}

func TestQuestionAndAnswer(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	bo, ana := h.as(t, "bo"), h.as(t, "ana")
	require.Equal(t, http.StatusOK, bo.post("/console/t/"+id+"/ask", url.Values{"text": {"which case <b>is</b> it?"}}).status)
	require.Equal(t, http.StatusForbidden, bo.post("/console/t/"+id+"/answer", url.Values{"text": {"mine"}}).status)
	page := ana.get("/console/")
	require.Contains(t, page.body, "needs your answer")
	require.Contains(t, ana.get("/console/t/"+id).body, "which case &lt;b&gt;is&lt;/b&gt; it?")
	require.Equal(t, http.StatusOK, ana.post("/console/t/"+id+"/answer", url.Values{"text": {"case 991"}}).status)
	require.Contains(t, bo.get("/console/t/"+id).body, "case 991")
	require.Equal(t, approvals.Pending, h.ticket(t, id).State)
}

func TestTypedTextUsesLF(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	lines := func() url.Values { return url.Values{"text": {"first\r\nsecond"}} } // as browsers send them
	require.Equal(t, http.StatusOK, h.as(t, "bo").post("/console/t/"+id+"/ask", lines()).status)
	require.Equal(t, "first\nsecond", h.ticket(t, id).Question.Text, "cards would spell out anything else")
	ana := h.as(t, "ana")
	require.Equal(t, http.StatusOK, ana.post("/console/t/"+id+"/answer", lines()).status)
	require.Equal(t, http.StatusOK, ana.post("/console/t/"+id+"/cancel", lines()).status)
	events, err := h.store.Events(t.Context(), tickets.Ref{ID: id}, 0, 100)
	require.NoError(t, err)
	raw, err := json.Marshal(events)
	require.NoError(t, err)
	require.NotContains(t, string(raw), `\r`)
}

func TestOnlyRequesterCanCancel(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	require.Equal(t, http.StatusForbidden, h.as(t, "bo").post("/console/t/"+id+"/cancel", url.Values{"text": {"no"}}).status)
	require.Equal(t, http.StatusOK, h.as(t, "ana").post("/console/t/"+id+"/cancel", url.Values{"text": {"asked twice"}}).status)
	require.Equal(t, approvals.Cancelled, h.ticket(t, id).State)
}

func TestE2EAuditorSeesStoredRendering(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", `{"amount": 4200}`).ID
	bo, vera := h.as(t, "bo"), h.as(t, "vera")
	require.Equal(t, http.StatusOK, bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "approve", "comment", "seen the case")).status)
	path := "/console/t/" + id + "/shown/" + h.ticket(t, id).Decisions[0].Rendered
	require.Contains(t, vera.get("/console/t/"+id).body, `href="`+path+`"`)
	got := vera.get(path)
	require.Equal(t, http.StatusOK, got.status)
	require.Contains(t, got.body, "<b>bo</b> approved POST /refunds on", "whose eyes it was before, and when")
	require.Contains(t, got.body, "https://billing.internal/.../refunds")
	require.Contains(t, got.body, "4200")

	require.NotContains(t, bo.get("/console/t/"+id).body, "/shown/")
	require.Equal(t, http.StatusForbidden, bo.get(path).status)
	other := h.submit(t, "/refunds", "").ID
	require.Equal(t, http.StatusNotFound, vera.get(strings.Replace(path, id, other, 1)).status, "it is another ticket's")

	hash, err := h.store.KeepRendering(t.Context(), id, []byte(`{"text": "s", "blocks": [{"type": "section", "text":
		{"type": "mrkdwn", "text": "DELETE <https://billing.internal|/customers/42> &amp; more"}}]}`)) // as for a card
	require.NoError(t, err)
	require.Contains(t, vera.get("/console/t/"+id+"/shown/"+hash).body, "DELETE /customers/42 &amp; more")
}
