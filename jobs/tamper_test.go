package jobs_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/jobstest"
)

// The database's owner edits the rows of an approved ticket. Only the signatures reveal that.
func TestCallEditedInTheDatabaseIsNotSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	conn := jobstest.Superuser(t, w.URL)
	_, err := conn.Exec(t.Context(), `SET session_replication_role = replica`)
	require.NoError(t, err)
	ids := make(map[string]string)
	for what, change := range map[string]string{
		"another customer":      `UPDATE calls SET path = '/customers/43' WHERE ticket_id = $1`,
		"somebody else's vote":  `UPDATE decisions SET person = 'chen' WHERE ticket_id = $1`,
		"more time":             `UPDATE tickets SET execute_by = execute_by + interval '1 day' WHERE id = $1`,
		"a plan that asks less": `UPDATE calls SET plan = jsonb_set(plan, '{action}', '"allow"') WHERE ticket_id = $1`,
		"no stages any more":    `UPDATE calls SET plan = jsonb_set(plan, '{stages}', '[]') WHERE ticket_id = $1`,
		"a stage there is not":  `UPDATE tickets SET stage = 7 WHERE id = $1`,
		"an event of the past":  `UPDATE audit_events SET actor_name = 'chen' WHERE ticket_id = $1 AND seq = 2`,
	} {
		ids[what] = w.approved(jobstest.Call{Quiet: true}).ID
		_, err := conn.Exec(t.Context(), change, ids[what])
		require.NoError(t, err, what)
	}
	w.Run()
	for what, id := range ids {
		x := w.Await(id, what, func(x approvals.Ticket) bool { return x.State.Final() })
		require.Equal(t, "binding_violation", x.Problem.Code, what)
	}
	require.Empty(t, w.Upstream.Requests())
	w.AwaitState(w.approved(jobstest.Call{Quiet: true}).ID, approvals.Succeeded)
}

// The database, its backups and the logs reveal nothing of requests or responses.
func TestE2ECallDataIsEncryptedInTheDatabase(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Headers = "x-tenant" })
	w.Run()
	birds := canaries{"a body": "cAn/body<+&" + strings.Repeat("3k", 8), "a header": "cAnheader" + strings.Repeat("4m", 8)}
	id := w.approved(jobstest.Call{Body: `{"ssn":"` + birds["a body"] + `"}`, Header: approvals.Header{Name: "X-Tenant", Value: birds["a header"]}}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Contains(t, w.Upstream.Requests()[0].Body, birds["a body"], "it was sent, so there was something to be found")
	x := w.Ticket(id)
	secret := x.Call.Key.Secret()
	birds["the ticket's key"] = string(secret[:])
	for table, content := range dump(t, w.URL) {
		require.Empty(t, birds.found(content), "table %s", table)
	}
}
