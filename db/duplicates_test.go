package db_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/policy"
)

func (f fixture) submitBody(t *testing.T, caller, body string, changes ...func(*tickets.SubmitRequest)) approvals.Ticket {
	t.Helper()
	r := request(t, plan(stage(1)))
	r.Submission.Caller = caller
	r.Submission.Call.Body = []byte(body)
	for _, change := range changes {
		change(&r)
	}
	return submitted(t, f.store, r).Ticket
}

// wasSent stands for a duplicate that was sent, because a history does not name another caller's ticket.
const wasSent = "sent"

func (f fixture) duplicates(t *testing.T, of approvals.Ticket) (ids []string) {
	t.Helper()
	found, err := f.store.Histories(t.Context(), &policy.Config{}, of)
	require.NoError(t, err)
	history := found[of.ID]
	if history.Duplicate {
		ids = append(ids, wasSent)
	}
	for _, other := range history.DuplicatesWaiting {
		ids = append(ids, other.ID)
	}
	return ids
}

func TestDuplicatesWaitOrWereSent(t *testing.T) {
	t.Parallel()
	const body = `{"charge":"ch_1","amount":5}`
	f := setup(t)
	redact := func(rule string) func(*tickets.SubmitRequest) {
		return func(r *tickets.SubmitRequest) { r.Plan.Redact = []string{rule} }
	}
	sent := f.submitBody(t, "payroll-bot", body)
	sendCall(t, f.store, sent.ID)
	waiting := f.submitBody(t, "payroll-bot", body, redact("body.absent"))
	for _, skipped := range []func(*tickets.SubmitRequest){
		redact("body.charge"), redact("query.hard"),
		func(r *tickets.SubmitRequest) { r.Plan.Sensitive = true },
		func(r *tickets.SubmitRequest) { r.Submission.Call.Query = "hard=false" },
		func(r *tickets.SubmitRequest) { r.Submission.Call.Upstream = "other" },
	} {
		require.Empty(t, f.duplicates(t, f.submitBody(t, "payroll-bot", body, skipped)))
	}
	own := f.submitBody(t, "forms", `{"amount": 5,`+strings.Repeat(" ", 5000)+`"charge": "ch_1"}`, func(r *tickets.SubmitRequest) { r.Submission.Call.Headers = nil })
	require.ElementsMatch(t, []string{wasSent, waiting.ID}, f.duplicates(t, own))

	f.advance(t, waiting.ID, verbs["Cancel"].do)
	require.Equal(t, []string{wasSent}, f.duplicates(t, own))
	f.advance(t, sent.ID, verbs["Shred"].do)
	require.Empty(t, f.duplicates(t, own))
}

func TestE2EBusyPathHidesNoDuplicate(t *testing.T) {
	t.Parallel()
	f := setup(t)
	sent := f.submitBody(t, "payroll-bot", `{"a":1}`)
	sendCall(t, f.store, sent.ID)
	waiting := f.submitBody(t, "payroll-bot", `{"a":1}`)
	for range 250 {
		f.submitBody(t, "payroll-bot", `{"a":2}`)
	}
	own := f.submitBody(t, "forms", `{"a":1}`)
	owner := superuser(t, f.url)
	exec(t, owner, `SET session_replication_role = replica`)
	const addNewer = `INSERT INTO calls SELECT clone.* FROM calls c, generate_series($2::int, $3::int) n,
		jsonb_populate_record(c, jsonb_build_object('ticket_id', 'tkt_7' || lpad(n::text, 25, '0'))) clone WHERE c.ticket_id = $1`
	exec(t, owner, addNewer, own.ID, 1, 9000)
	require.ElementsMatch(t, []string{wasSent, waiting.ID}, f.duplicates(t, own))
	exec(t, owner, addNewer, own.ID, 9001, 11000)
	require.Equal(t, []string{waiting.ID}, f.duplicates(t, own), "beyond its bound, the search finds only waiting calls")
}
