package db_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/execution"
)

// switched returns a store, a second process of the same service, and the database's owner.
type switched struct {
	fixture
	other *db.Store
	super *pgx.Conn
}

func switchable(t *testing.T) switched {
	t.Helper()
	f := setup(t)
	s := switched{f, dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{}), superuser(t, f.url)}
	exec(t, s.super, `SET session_replication_role = replica`) // no trigger stops them
	exec(t, s.super, `INSERT INTO river_queue (name, created_at, updated_at) VALUES ('execute', now(), now())`)
	return s
}

func (s switched) note(t *testing.T, typ string) {
	t.Helper()
	require.NoError(t, s.store.NoteServiceEvent(t.Context(), execution.CallsStream, typ, approvals.Actor{Kind: approvals.ActorPerson, Name: "olga"}, nil))
}

// claims says why a process makes no call; nil: it makes one.
func (s switched) claims(t *testing.T, by *db.Store) error {
	t.Helper()
	id := prepare(t, by, verb{after: []string{"Decide"}})
	_, err := by.Claim(t.Context(), id, func(approvals.Ticket) []execution.Lane { return nil }, claimNow)
	return err
}

// The database's owner can resume the queue there without any key.
func TestE2ECallsStayHaltedUntilASignedResume(t *testing.T) {
	t.Parallel()
	s := switchable(t)
	require.NoError(t, s.claims(t, s.store), "nobody has ever halted them")
	s.note(t, execution.CallsHalted) // and the queue was resumed
	claimed := prepare(t, s.store, verb{after: []string{"Decide"}})
	require.ErrorIs(t, s.claims(t, s.store), execution.ErrHalted)
	require.ErrorIs(t, s.claims(t, s.other), execution.ErrHalted)
	exec(t, s.super, `UPDATE service_events SET type = 'calls.resumed' WHERE stream = 'calls'`)
	require.ErrorIs(t, s.claims(t, s.store), execution.ErrHalted, "a column is no signature")
	s.note(t, execution.CallsResumed)
	require.NoError(t, s.claims(t, s.store))
	require.NoError(t, s.claims(t, s.other))
	_, err := s.store.Claim(t.Context(), claimed, func(approvals.Ticket) []execution.Lane { return nil }, claimNow)
	require.NoError(t, err)
}

func TestE2EAKillSwitchIsNotUndoneByTakingItsEventsAway(t *testing.T) {
	t.Parallel()
	s := switchable(t)
	s.note(t, execution.CallsHalted)
	s.note(t, execution.CallsResumed)
	s.note(t, execution.CallsHalted)
	require.ErrorIs(t, s.claims(t, s.store), execution.ErrHalted)
	entered(t, s.super)
	require.NoError(t, integrator(t, s.url).Compared(t.Context()), "as the signer does before it signs")
	exec(t, s.super, `DELETE FROM service_events WHERE stream = 'calls' AND seq = 3`)
	s.other = dbtest.Store(t, dbtest.PoolOf(t, s.url), &dbtest.Outbox{}) // an older process may have polled the event
	require.ErrorIs(t, s.claims(t, s.store), execution.ErrHalted)
	require.ErrorContains(t, s.claims(t, s.other), "was deleted", "who never saw it misses what has its place in the log")
	exec(t, s.super, `DELETE FROM audit_leaves WHERE stream = 'calls' AND seq = 3`)
	require.ErrorIs(t, s.claims(t, s.store), execution.ErrHalted, "who saw it remembers")
	require.NoError(t, s.claims(t, s.other), "which nobody can know who has only this database")
	s.note(t, execution.CallsResumed)
	require.NoError(t, s.claims(t, s.store))
}

func TestResumeNeedsASigningKey(t *testing.T) {
	t.Parallel()
	s := switchable(t)
	s.note(t, execution.CallsHalted)
	private, _, err := audit.NewKey("test/events")
	require.NoError(t, err)
	stranger, err := audit.ParseSigner(private)
	require.NoError(t, err)
	forger{t, s.super}.insert(resumed(t, stranger))
	for _, store := range []*db.Store{s.store, s.other} {
		require.ErrorIs(t, s.claims(t, store), execution.ErrHalted)
		require.ErrorContains(t, s.claims(t, store), "is not genuine")
	}
}

// resumed is what the second event of the switch looks like, signed by whomever.
func resumed(t *testing.T, by *audit.Signer) audit.Sealed {
	t.Helper()
	e := forged(t, by, execution.CallsStream, 2, audit.Hash{})
	e, err := audit.SealRecord(audit.Record{Stream: e.Stream, Seq: e.Seq, Type: execution.CallsResumed, At: e.At, Actor: e.Actor}, nil, by)
	require.NoError(t, err)
	return e
}

// A key for events is named until nothing from before is open, and the switch may have been used years ago.
func TestRetiredKeyStillVerifiesTheKillSwitch(t *testing.T) {
	t.Parallel()
	s := switchable(t)
	private, public, err := audit.NewKey("test/older")
	require.NoError(t, err)
	older, err := audit.ParseSigner(private)
	require.NoError(t, err)
	s.note(t, execution.CallsHalted)
	forger{t, s.super}.insert(resumed(t, older))
	require.ErrorIs(t, s.claims(t, s.store), execution.ErrHalted)
	log, _ := logKey(t)
	key, err := audit.ParsePublicKey(public)
	require.NoError(t, err)
	certificate, err := audit.Certify(log, key)
	require.NoError(t, err)
	exec(t, s.super, `INSERT INTO audit_keys (key_id, public, certificate) VALUES ('`+key.ID+`', '`+public+`', '`+certificate+`')`)
	require.NoError(t, s.claims(t, s.store))
}
