package api_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/internal/identity"
)

const jobsSection = `
---
logins: [{issuer: "https://ci.example", audience: countersign, email: true}]
people:
  - {name: pia, email: pia@example.com, actors: [{issuer: "https://ci.example", id: "77"}]}
  - {name: quin, email: quin@example.com, actors: [{issuer: "https://ci.example", id: "79"}]}
callers:
  - {name: ci, login: {issuer: "https://ci.example", claims: {repository: acme/pay}, requester: actor_id}, upstreams: [billing]}
runs:
  - {name: ship, callers: [ci], stages: [{name: peer, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]}
`

func TestTokenSaysWhoAsked(t *testing.T) {
	t.Parallel()
	b := setup(t, func(c *api.Config) {
		c.Identify = func(_ context.Context, token string) (identity.Identity, error) {
			parts := strings.Split(token, ".") // job.REPOSITORY.ACTOR
			claims := map[string]any{"repository": "acme/" + parts[1], "actor_id": parts[2]}
			return identity.Identity{Issuer: "https://ci.example", Subject: "repo", Claims: claims, Email: map[string]string{"pay": "pia@example.com"}[parts[1]]}, nil
		}
	})
	b.config = parseConfig(t, b.text(t, "", "")+jobsSection)
	callFor := func(who string) string {
		return forPerson(deletion, who)
	}
	id := b.approvedRun(t, "job.pay.77", `{"name":"ship"}`)
	for _, other := range []string{"job.pay.78", "job.pay.79"} {
		requireProblem(t, b.keyed(t, other, "/v1/runs/"+id+"/start", ""), http.StatusConflict, "conflict")
	}
	for path, body := range map[string]string{"/v1/runs": `{"name":"ship"}`, "/v1/tickets": deletion} {
		with := func(token string) reply {
			return b.do(t, call{method: "POST", path: path, key: token, body: body, header: http.Header{"Idempotency-Key": {"same"}}})
		}
		require.Equal(t, with("job.pay.77").id(t), with("job.pay.77").id(t))
		requireProblem(t, with("job.pay.79"), http.StatusUnprocessableEntity, "idempotency_key_reused")
		requireProblem(t, with("job.pay.78"), http.StatusUnprocessableEntity, "validation_failed")
	}
	runKey := fmt.Sprint(b.keyed(t, "job.pay.77", "/v1/runs/"+id+"/start", "").field(t, "key"))
	for _, key := range []string{"job.pay.77", runKey} {
		for _, who := range []string{"", "pia@example.com"} {
			r := b.keyed(t, key, "/v1/tickets", callFor(who))
			require.Equal(t, "pia", r.field(t, "on_behalf_of"), "%s", r.raw)
			require.Equal(t, true, r.field(t, "requester_proved"))
		}
		r := b.keyed(t, key, "/v1/tickets", callFor("bo"))
		requireProblem(t, r, http.StatusUnprocessableEntity, "validation_failed")
		require.Contains(t, string(r.raw), "names pia as the requester")
	}
	for token, why := range map[string]string{"job.pay.78": "no person has that id", "job.pay.": "has no claim"} {
		r := b.keyed(t, token, "/v1/tickets", callFor("pia"))
		requireProblem(t, r, http.StatusUnprocessableEntity, "validation_failed")
		require.Contains(t, string(r.raw), why)
	}
	requireProblem(t, b.do(t, call{method: "GET", path: "/v1/tickets", key: "job.other.77"}), http.StatusUnauthorized, "unauthenticated")
}
