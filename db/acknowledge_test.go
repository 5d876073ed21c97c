package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

// The database's owner approves a ticket with an event whose signature is invalid.
func TestAcknowledgementContinuesTheLogButSendsNoOldCall(t *testing.T) {
	t.Parallel()
	f := setup(t)
	log, super := integrator(t, f.url), superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	id, other := prepare(t, f.store, verb{after: []string{"Decide", "Claim"}}), f.submit(t, plan(stage(1))).ID
	exec(t, super, `UPDATE audit_events SET signature = sha512(signature) WHERE type = 'ticket.approved'`)
	stopped := func() *auditlog.EventError {
		t.Helper()
		_, err := log.Integrate(t.Context(), dbtest.Keyring(t), 1000)
		var refused *auditlog.EventError
		require.ErrorAs(t, err, &refused)
		return refused
	}
	at := stopped()
	require.Equal(t, id, at.Stream)
	acknowledge := func(refused *auditlog.EventError, stream string, seq int64) error {
		return auditlog.Acknowledge(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), refused, audit.Position{Stream: stream, Seq: seq}, person("ana"), "a stolen login")
	}
	require.ErrorContains(t, acknowledge(at, id, 1), "nothing is known to be wrong", "it has its place")
	require.ErrorContains(t, acknowledge(at, other, 1), "nothing is known to be wrong", "it waits")
	require.ErrorContains(t, acknowledge(at, other, 7), "there is no event 7")
	require.NoError(t, acknowledge(at, id, at.Seq))
	drain(t, log, 1000)
	requireLog(t, f.url, log)

	_, err := f.store.AdvanceProven(t.Context(), tickets.Ref{ID: id}, func(_ approvals.Ticket, unproven error, _ time.Time) (approvals.Transition, error) {
		return approvals.Transition{}, unproven
	})
	require.ErrorIs(t, err, tickets.ErrUnproven)
	_ = begin(t, f.store, id)
	x, err := f.store.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.NotEqual(t, approvals.Executing, x.State)
	require.True(t, x.ExecutionStartedAt.IsZero())

	exec(t, super, `UPDATE audit_events SET signature = sha512(signature) WHERE ticket_id = '`+prepare(t, f.store, verb{after: []string{"Decide"}})+`' AND seq = 2`)
	require.NotEqual(t, id, stopped().Stream, "the next is not known")
}
