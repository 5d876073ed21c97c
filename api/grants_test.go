package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const grantRule = `
  - name: refund
    match: {upstream: billing, methods: [POST], path: /granted}
    grants: {max_duration: 1h, max_calls: 5, same: [body.customer]}
    stages: [{name: peer, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
`

func refundTo(customer, onBehalfOf string) string {
	return forPerson(fmt.Sprintf(`{"upstream":"billing","method":"POST","path":"/granted","body":{"customer":%q}}`, customer), onBehalfOf)
}

// forPerson adds on_behalf_of to a JSON object, unless the person is "".
func forPerson(object, person string) string {
	if person == "" {
		return object
	}
	return strings.Replace(object, "{", fmt.Sprintf(`{"on_behalf_of":%q,`, person), 1)
}

func (b *bundle) approveSimilar(t *testing.T, id string, seconds, calls int) reply {
	t.Helper()
	return b.post(t, "bo", id, "decisions",
		fmt.Sprintf(`{"verdict":"approve","digest":%q,"grant":{"duration_seconds":%d,"calls":%d}}`, b.stored(t, id).Digest, seconds, calls))
}

// newGrant has bo approve a grant of its own for a caller. The configuration must have grantRule.
func newGrant(t *testing.T, b *bundle, caller string) string {
	t.Helper()
	key := map[string]string{"payroll": b.key, "other": b.other}[caller]
	id := b.do(t, call{method: "POST", path: "/v1/tickets", body: refundTo(freshKey(), ""), key: key, header: headers("Idempotency-Key", freshKey())}).id(t)
	r := b.approveSimilar(t, id, 3600, 1)
	require.Equal(t, http.StatusOK, r.status, "approve: %s", r.raw)
	return id
}

func TestStandingApprovals(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.config = parseConfig(t, b.text(t, grantRule, ""))
	pinned := []any{map[string]any{"field": "body.customer", "value": `"cus_1"`}}
	first := b.submit(t, refundTo("cus_1", ""))
	id := first.id(t)
	require.NotContains(t, string(first.raw), "grant_offer", "callers get no offer")
	require.Equal(t, pinned, b.as(t, "bo", "GET", "/v1/tickets/"+id, "").field(t, "grant_offer", "same"))
	require.Equal(t, pinned, b.explain(t, b.key, refundTo("cus_1", "")).field(t, "grant_offer", "same"))
	for _, seconds := range []int{3601, 1 << 62} {
		r := b.approveSimilar(t, id, seconds, 1)
		require.Equal(t, http.StatusUnprocessableEntity, r.status, "%s", r.raw)
	}
	require.Equal(t, "active", b.approveSimilar(t, id, 1800, 2).field(t, "grant", "state"))

	require.Equal(t, "pending", b.submit(t, refundTo("cus_2", "")).field(t, "state"))
	require.Equal(t, "pending", b.submit(t, refundTo("cus_1", "bo")).field(t, "state"), "made on the approver's behalf")
	use := b.submit(t, refundTo("cus_1", ""))
	require.Equal(t, []any{"approved", id, 1.0}, []any{use.field(t, "state"), use.field(t, "grant", "id"), use.field(t, "grant", "use")})
	require.Nil(t, use.field(t, "stage"), "no stage is waiting")
	require.Contains(t, string(b.get(t, "/v1/tickets/"+id+"/events").raw), `"subtype":"ticket.grant_used"`)

	other := newGrant(t, b, "other")
	require.NotContains(t, string(b.get(t, "/v1/grants").raw), other)
	require.Empty(t, b.as(t, "sam", "GET", "/v1/grants", "").field(t, "items"))
	page := b.as(t, "bo", "GET", "/v1/grants?page_size=1", "")
	require.Contains(t, string(page.raw), `"used":1`)
	require.Contains(t, string(b.as(t, "bo", "GET", fmt.Sprint("/v1/grants?page_token=", page.field(t, "next_page_token")), "").raw), other)

	requireProblem(t, b.as(t, "chen", "POST", "/v1/grants/"+use.id(t)+"/revoke", ""), http.StatusConflict, "conflict")
	for _, person := range []string{"chen", "bo"} { // the second changes nothing
		r := b.as(t, person, "POST", "/v1/grants/"+id+"/revoke", `{"reason":"enough"}`)
		require.Equal(t, []any{"revoked", "chen", "enough"}, []any{r.field(t, "state"), r.field(t, "revoked_by"), r.field(t, "reason")})
	}
	require.Equal(t, "pending", b.get(t, "/v1/tickets/"+use.id(t)).field(t, "state"), "the unsent use is reopened")
	require.Equal(t, "pending", b.submit(t, refundTo("cus_1", "")).field(t, "state"))
	require.Empty(t, b.get(t, "/v1/grants").field(t, "items"))
}
