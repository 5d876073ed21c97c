package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func TestOnlyTheCallerSeesTheValuesOfASecret(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	personKey, personHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	b.key, b.people["ana"] = key, personKey
	b.config = parseConfig(t, strings.NewReplacer("CALLER", hash, "PERSON", personHash).Replace(`
callers: [{name: payroll, key_sha256: CALLER, owners: [ana], upstreams: [billing]}]
people: [{name: ana, key_sha256: PERSON}, {name: bo, email: bo@example.com}]
operators: [ana]
upstreams: [{name: billing, preset: kubernetes, base_url: "https://billing.internal"}]
rules: [{name: ask, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}]
`))
	const secret = `{"metadata":{"name":"db"},"data":{"password":"canary"}}`
	id := b.submit(t, `{"upstream":"billing","method":"POST","path":"/api/v1/namespaces/prod/secrets","body":`+secret+`}`).id(t)
	b.approve(t, id, "bo")
	b.begin(t, id)
	b.finish(t, id, http.StatusCreated, secret)

	ticket := b.as(t, "ana", "GET", "/v1/tickets/"+id, "")
	require.Equal(t, "Create secret db in prod", ticket.field(t, "summary", "title"))
	require.Contains(t, string(ticket.raw), "password")
	require.NotContains(t, string(ticket.raw), "canary")
	requireProblem(t, b.as(t, "ana", "GET", "/v1/tickets/"+id+"/result", ""), http.StatusForbidden, "not_requester")
	require.Contains(t, string(b.get(t, "/v1/tickets/"+id+"/result").raw), "canary")
}
