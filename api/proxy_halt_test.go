package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/execution"
)

func TestE2EAllowedCallDuringAHaltWaitsOnlyAsAskedAndNamesTheHalt(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	// A request that waited for the timeout of this upstream would outlast the test.
	text := strings.NewReplacer("hold: 1m", "hold: 0s", `name: plain,`, `name: plain, timeout: 15m,`).Replace(w.configText)
	p := w.startProcess(t, parseConfig(t, text))
	p.key = w.a.key
	operator := approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}
	require.NoError(t, p.store.NoteServiceEvent(t.Context(), execution.CallsStream, execution.CallsHalted, operator, map[string]string{}))
	dbtest.Eventually(t, "the process to see the halt", func() bool { return p.store.Hold() == approvals.HoldHalted })

	r := p.send(t, "POST", "/proxy/api/allowed/halted", "amount=5", "Idempotency-Key", "a")
	requireOurs(t, r, approvals.Approved)
	require.Equal(t, http.StatusFailedDependency, r.status)
	require.Contains(t, string(r.raw), "an operator has halted all calls")

	result, _ := callTool(t, p, p.key, "api_request", `{"method":"POST","path":"/allowed/halted"}`)
	require.Contains(t, result, "an operator has halted all calls")

	r = p.send(t, "POST", "/proxy/plain/allowed/halted", "amount=5", "Prefer", "wait=0", "Idempotency-Key", "b")
	require.Equal(t, http.StatusAccepted, r.status, "%s", r.raw)

	r = p.send(t, "POST", "/proxy/plain/allowed/halted", "amount=6")
	requireWithdrawn(t, r)
	require.Contains(t, string(r.raw), "an operator has halted all calls")
	require.Zero(t, w.sent("/allowed/halted"))
}
