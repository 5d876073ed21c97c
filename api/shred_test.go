package api_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOperatorsShredFinishedTickets(t *testing.T) {
	t.Parallel()
	b := setup(t)
	id := b.submit(t, deletion).id(t)
	const body = `{"reason":"erasure, case 4711"}`
	requireProblem(t, b.post(t, "dora", id, "shred", body), http.StatusConflict, "conflict")
	ended(t, b, id)
	require.Equal(t, http.StatusOK, b.get(t, "/v1/tickets/"+id+"/result").status)
	requireProblem(t, b.post(t, "bo", id, "shred", body), http.StatusForbidden, "not_operator")
	requireProblem(t, b.post(t, "ana", id, "shred", body), http.StatusForbidden, "self_approval")
	requireProblem(t, b.post(t, "dora", id, "shred", `{"reason":""}`), 422, "validation_failed")
	r := b.post(t, "dora", id, "shred", body)
	require.Equal(t, http.StatusOK, r.status, "shred: %s", r.raw)
	require.Equal(t, "succeeded", r.field(t, "state"))
	requireProblem(t, b.get(t, "/v1/tickets/"+id+"/result"), http.StatusGone, "shredded")
	requireProblem(t, b.get(t, "/v1/tickets/"+id+"/result?raw=true"), http.StatusGone, "shredded")
	require.Equal(t, http.StatusOK, b.get(t, "/v1/tickets/"+id).status, "the ticket is still there")
	require.Contains(t, string(b.get(t, "/v1/tickets/"+id+"/events").raw), `"ticket.shredded"`)
	requireProblem(t, b.post(t, "dora", id, "shred", body), http.StatusGone, "shredded")
}
