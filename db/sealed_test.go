package db_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/db/keys"
	"countersign/db/tickets"
	"countersign/internal/envelope"
	"countersign/internal/health"
)

func TestStoreWithWrongKeysFailsAtStart(t *testing.T) {
	t.Parallel()
	pool := dbtest.Pool(t)
	first := dbtest.Store(t, pool, &dbtest.Outbox{})
	require.NoError(t, first.CheckKeys(t.Context()), "the first start")
	require.NoError(t, first.CheckKeys(t.Context()), "the next one")
	with := func(keyset string) *db.Store {
		box, err := envelope.New(keyset)
		require.NoError(t, err)
		s, err := db.New(db.Config{Pool: pool, Outbox: &dbtest.Outbox{}, Box: box, Signer: dbtest.Signer(t)})
		require.NoError(t, err)
		t.Cleanup(s.Close)
		return s
	}
	other, err := envelope.NewKeyset()
	require.NoError(t, err)
	require.ErrorIs(t, with(other).CheckKeys(t.Context()), keys.ErrKeys)
	rotated, err := envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	require.NoError(t, with(rotated).CheckKeys(t.Context()), "with one key more")
}

// The database's owner also has the API key of a harmless caller.
func TestResultCannotBeReadByAnotherCaller(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	id := prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution", "FinishExecution"}})
	own := tickets.Ref{ID: id, Caller: caller().Name}
	want, err := f.store.Result(t.Context(), own)
	require.NoError(t, err)

	exec(t, super, `UPDATE tickets SET caller = 'eve'`)
	_, err = f.store.Ticket(t.Context(), tickets.Ref{ID: id, Caller: "eve"})
	require.Equal(t, approvals.CodeNotFound, approvals.ErrorCode(err), "by a process that knows the ticket")
	f.store.Unlearn()
	_, err = f.store.Result(t.Context(), tickets.Ref{ID: id, Caller: "eve"})
	require.ErrorIs(t, err, envelope.ErrSealed)
	_, err = f.store.Ticket(t.Context(), tickets.Ref{ID: id, Caller: "eve"})
	require.ErrorIs(t, err, envelope.ErrSealed)

	exec(t, super, `UPDATE tickets SET caller = $1`, own.Caller)
	box := dbtest.Box(t)
	var sealed []byte
	require.NoError(t, super.QueryRow(t.Context(), `SELECT key FROM ticket_keys`).Scan(&sealed))
	key, err := box.Open(sealed, id, "key")
	require.NoError(t, err)
	key[32] = 0
	older, err := box.Seal(key, id, "key")
	require.NoError(t, err)
	exec(t, super, `UPDATE ticket_keys SET key = $1`, older)
	got, err := f.store.Result(t.Context(), own)
	require.NoError(t, err, "a key from before callers had a part in it")
	require.Equal(t, want, got)
}

// The service signs what it posts: it must be what the service itself has written.
func TestForgedCallbackRowIsNotSent(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	w := f.owed(t)
	exec(t, super, `UPDATE deliveries SET payload = '{"type": "ticket.succeeded"}', sealed = NULL; DELETE FROM callback_bodies`)
	c := f.claimDelivery(t, w, "w1", terms(1, health.Rate{}))
	require.Equal(t, callbacks.Unreadable, c.Admission)
	require.Empty(t, c.Payload)
}
