package jobs_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/jobstest"
)

// behind edits rows directly, with the triggers disabled.
func (w *world) behind(statement string, args ...any) {
	w.TB.Helper()
	conn, err := pgx.Connect(w.TB.Context(), w.URL)
	require.NoError(w.TB, err)
	defer func() { require.NoError(w.TB, conn.Close(w.TB.Context())) }()
	_, err = conn.Exec(w.TB.Context(), `SET session_replication_role = replica`)
	require.NoError(w.TB, err)
	_, err = conn.Exec(w.TB.Context(), statement, args...)
	require.NoError(w.TB, err)
}

// unreadable makes tickets unreadable, as if their key were missing from the keyset.
func (w *world) unreadable(ids ...string) {
	w.TB.Helper()
	w.behind(`UPDATE ticket_keys SET key = overlay(key placing '\x0000000000000000' from 20) WHERE ticket_id = ANY ($1)`, ids)
}

func TestE2EUnreadableTicketDoesNotBlockReassessment(t *testing.T) {
	t.Parallel()
	w := setup(t, quorumOfTwo)
	first, altered, other := w.Submit(jobstest.Call{}).ID, w.Submit(jobstest.Call{}).ID, w.Submit(jobstest.Call{}).ID
	w.unreadable(first)
	w.behind(`UPDATE tickets SET stage = 7 WHERE id = $1`, altered)
	w.Reload(lost)
	w.runs(jobstest.Sweeping)
	w.Await(other, "stalled", stalled)
}

func TestE2EPagesOfUnreadableTicketsAreSkipped(t *testing.T) {
	t.Parallel()
	w := setup(t, quorumOfTwo)
	var ids []string
	for range 60 { // more than are read at once
		ids = append(ids, w.Submit(jobstest.Call{Quiet: true}).ID)
	}
	w.unreadable(ids...)
	other := w.Submit(jobstest.Call{}).ID
	w.Reload(lost)
	w.runs(jobstest.Sweeping)
	w.Await(other, "stalled", stalled)
}

func TestE2EUnreadableTicketsDoNotBlockTimers(t *testing.T) {
	t.Parallel()
	w := setup(t)
	var ids []string
	soon := func(p *approvals.Plan) { p.ExpiresIn = time.Second }
	for range 600 {
		ids = append(ids, w.Submit(jobstest.Call{Quiet: true, Plan: soon}).ID)
	}
	w.unreadable(ids...)
	other := w.Submit(jobstest.Call{Plan: soon}).ID
	w.Run(jobstest.Sweeping)
	w.AwaitState(other, approvals.Expired)
}

// The edited rows make the domain panic. The loops must continue with the other tickets.
func TestE2EEditedTicketDoesNotAffectOthers(t *testing.T) {
	t.Parallel()
	w := setup(t, quorumOfTwo)
	soon := func(p *approvals.Plan) {
		p.ExpiresIn = 3 * time.Second
		p.Stages[0].Escalate = []approvals.Tier{{After: 300 * time.Millisecond, To: []string{"chen"}, Mode: approvals.ModeAdd}}
	}
	altered, other := w.Submit(jobstest.Call{Plan: soon}).ID, w.Submit(jobstest.Call{Plan: soon}).ID
	w.behind(`UPDATE tickets SET tiers = '{-1}' WHERE id = $1`, altered)
	w.Run(jobstest.Sweeping)
	w.AwaitState(other, approvals.Expired)
}
