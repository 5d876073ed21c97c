package screens

import (
	"io"
	"net/http"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/incident"
)

func TestE2EEveryScreenDoubtsAFailureInsideA200(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.withUpstream("timeout: 30s", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"status":"failed"}`) })
	id := i.approved("extra", "refund", nil)
	i.id = id
	i.awaitTicket(id, `"took_effect":"unknown"`)
	i.awaitIncidents(incident.CallsInDoubt)
	page := i.awaitPage(operator, "/console/t/"+id, "may have taken effect")
	require.Contains(t, page, "body is a failure")
	require.NotContains(t, page, "Stripe")
	i.requireCommand("may have taken effect", "tickets", id)
	i.awaitMessage(i.team.channel(0), "(?s)200.*may have taken effect", 1)
	i.awaitRows(`SELECT FROM audit.effects WHERE took_effect = 'unknown'`)
}

func TestE2EOperatorIsToldThatA500MayStillComplete(t *testing.T) {
	t.Parallel()
	const warning = "An API may still complete a request that got a 500"
	i := newIncidentWorld(t)
	i.withUpstream("timeout: 30s", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(map[string]int{"500": http.StatusInternalServerError, "502": http.StatusBadGateway}[path.Base(r.URL.Path)])
	})
	id := i.approved("extra", "500", nil)
	i.id = id
	i.awaitTicket(id, `"took_effect":"unknown"`)
	i.awaitPage(operator, "/console/t/"+id, warning)
	require.Contains(t, i.awaitPage(operator, "/console/operations", warning), warning+"</em>")
	i.awaitMessage(i.team.channel(0), warning, 1)
	i.awaitMessage(alertChannel, warning, 1)
	i.requireCommand(warning, "resolve", id, "no-effect", "--reason", "not in the ledger")

	other := i.approved("extra", "502", nil)
	i.awaitTicket(other, `"took_effect":"unknown"`)
	output, _ := i.cli("resolve", other, "no-effect", "--reason", "not in the ledger")
	require.NotContains(t, output, warning)
}
