package api_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestARunsPersonIsARequesterOfEachCall(t *testing.T) {
	t.Parallel()
	p := setupLimited(t, "2/h", "100/h", "people: [", "people: [{name: ana, email: ana@example.com}, {name: chen, email: chen@example.com}, ", "from: [bo]", "from: [bo, ana]")
	id := p.approvedRun(t, p.key, `{"name":"deploy","on_behalf_of":"ana"}`)
	key := fmt.Sprint(p.keyed(t, p.key, "/v1/runs/"+id+"/start", "").field(t, "key"))
	ticket := p.stored(t, p.keyed(t, key, "/v1/tickets", `{"upstream":"api","method":"POST","path":"/other","on_behalf_of":"chen"}`).id(t))
	require.Equal(t, []string{"ana", "chen"}, ticket.Plan.Excluded)
}

func TestARunDoesNotJoinATicketThatItsPersonCanApprove(t *testing.T) {
	t.Parallel()
	p := setupLimited(t, "2/h", "100/h", "people: [", "people: [{name: ana, email: ana@example.com}, {name: chen, email: chen@example.com}, ", "from: [bo]", "from: [bo, ana]")
	keyFor := func(person string) string {
		id := p.approvedRun(t, p.key, forPerson(`{"name":"deploy"}`, person))
		return fmt.Sprint(p.keyed(t, p.key, "/v1/runs/"+id+"/start", "").field(t, "key"))
	}
	ticketOf := func(key string) string {
		return p.send(t, "POST", "/proxy/api/other", "x", "Authorization", "Bearer "+key).header.Get("Countersign-Ticket")
	}
	first, ana := ticketOf(p.key), keyFor("ana")
	require.Equal(t, first, ticketOf(keyFor("chen")), "chen is no approver")
	second := ticketOf(ana)
	require.Equal(t, approvals.Cancelled, p.stored(t, first).State)
	require.Equal(t, []string{"ana"}, p.stored(t, second).Plan.Excluded)
	require.Equal(t, second, ticketOf(ana))
}

func TestARunsKeyExplainsACallForTheRunsPerson(t *testing.T) {
	t.Parallel()
	p := setupLimited(t, "2/h", "100/h", "people: [", "people: [{name: ana, email: ana@example.com}, ",
		"rules:\n", "rules:\n  - {name: not-ana, match: {when: 'on_behalf_of == \"ana\"'}, action: deny}\n")
	id := p.approvedRun(t, p.key, `{"name":"deploy","on_behalf_of":"ana"}`)
	key := fmt.Sprint(p.keyed(t, p.key, "/v1/runs/"+id+"/start", "").field(t, "key"))
	require.Equal(t, "not-ana", p.keyed(t, key, "/v1/explain", `{"upstream":"api","method":"POST","path":"/other"}`).field(t, "rule"))
}
