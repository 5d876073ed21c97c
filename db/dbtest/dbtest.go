package dbtest

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/envelope"
)

// Empty creates a database without a schema.
func Empty(tb testing.TB) string {
	tb.Helper()
	return unshared(tb, "")
}

// Fresh creates a migrated database that was never used, for tests that depend on table sizes and query plans.
func Fresh(tb testing.TB) string {
	tb.Helper()
	return unshared(tb, sharedFactory(tb).template)
}

// unshared creates a database for one test, and drops it if the test passes.
func unshared(tb testing.TB, template string) string {
	tb.Helper()
	m := sharedFactory(tb)
	dsn, err := m.clone(context.Background(), template)
	require.NoError(tb, err)
	tb.Logf("database: %s", dsn)
	tb.Cleanup(func() {
		if !tb.Failed() {
			require.NoError(tb, m.drop(context.Background(), dsn))
		}
	})
	return dsn
}

// Pool connects to the test's own migrated database, as the service does.
func Pool(tb testing.TB) *pgxpool.Pool {
	tb.Helper()
	return PoolOf(tb, Database(tb))
}

// maxConns is small, because each connection must fill its own caches.
const maxConns = 5

// PoolOf connects to a database as the service does. Each call returns a separate pool, like that of another process.
func PoolOf(tb testing.TB, url string) *pgxpool.Pool {
	tb.Helper()
	if pool := poolOf(tb, url); pool != nil {
		return pool
	}
	pool, err := pg.Open(tb.Context(), pg.PoolConfig{URL: url, MaxConns: maxConns})
	require.NoError(tb, err, "connect to the test database")
	tb.Cleanup(pool.Close)
	return pool
}

// BatchPool opens another pool like the one on which the service runs its batches. It plans each statement once.
func BatchPool(tb testing.TB, url string) *pgxpool.Pool {
	tb.Helper()
	pool, err := pg.Open(tb.Context(), pg.PoolConfig{URL: url, MaxConns: maxConns, Generic: true})
	require.NoError(tb, err, "connect to the test database")
	tb.Cleanup(pool.Close)
	return pool
}

// Hold runs a statement in a transaction that keeps its locks until it is rolled back, or until the test ends.
// It uses its own connection, because the waiters may use all of the pool's.
func Hold(tb testing.TB, pool *pgxpool.Pool, sql string, args ...any) pgx.Tx {
	tb.Helper()
	conn, err := pgx.ConnectConfig(tb.Context(), pool.Config().ConnConfig)
	require.NoError(tb, err, "connect")
	tb.Cleanup(func() { _ = conn.Close(context.Background()) })
	tx, err := conn.Begin(tb.Context())
	require.NoError(tb, err, "begin")
	_, err = tx.Exec(tb.Context(), `SET LOCAL idle_in_transaction_session_timeout = 0`)
	require.NoError(tb, err, "disable the timeout")
	_, err = tx.Exec(tb.Context(), sql, args...)
	require.NoError(tb, err, "take the locks")
	return tx
}

// Outbox records effects, for tests of the layers below the jobs.
type Outbox struct {
	mu sync.Mutex
	// Fail, when set, is returned by Enqueue.
	Fail    error
	effects []approvals.Effect
}

// Enqueue keeps the effects. They are kept even if the transaction fails later.
func (o *Outbox) Enqueue(_ context.Context, _ pgx.Tx, effects []approvals.Effect) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.Fail != nil {
		return o.Fail
	}
	o.effects = append(o.effects, effects...)
	return nil
}

// Take returns the effects so far and forgets them.
func (o *Outbox) Take() []approvals.Effect {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := o.effects
	o.effects = nil
	return out
}

// Keyset is the encryption keyset of tests and of the processes that they start.
const Keyset = `{"primaryKeyId":3171921908,"key":[{"keyData":{"typeUrl":"type.googleapis.com/google.crypto.tink.AesGcmKey","value":"GiBf3xFhRvRZlk0dNQj7L2Wgen8BVhbtnu0YY25V+thsKA==","keyMaterialType":"SYMMETRIC"},"status":"ENABLED","keyId":3171921908,"outputPrefixType":"TINK"}]}`

// EventKey and CheckpointKey sign events and checkpoints, in tests and the processes they start.
const (
	EventKey      = `PRIVATE+KEY+test/events+f340aa3f+ASggUx1C8B6pESIJ3D+R1l2Vpz8cKjYh9GMTocBrkhvy`
	CheckpointKey = `PRIVATE+KEY+test+1c11cc9b+AZ9qXs451k+JhIrjT48QjoA6rWRRBK9Dz3XcAkbZToar`
)

// Signer signs events for tests.
func Signer(tb testing.TB) *audit.Signer {
	tb.Helper()
	s, err := audit.ParseSigner(EventKey)
	require.NoError(tb, err, "read the event key")
	return s
}

// Keyring holds the public key of EventKey.
func Keyring(tb testing.TB) audit.Keyring {
	tb.Helper()
	key, err := audit.ParsePublicKey(Signer(tb).Public())
	require.NoError(tb, err, "read the public event key")
	return audit.NewKeyring(key)
}

// Box encrypts for tests.
func Box(tb testing.TB) *envelope.Box {
	tb.Helper()
	box, err := envelope.New(Keyset)
	require.NoError(tb, err, "read the keyset")
	return box
}

// Store starts a store on a pool.
func Store(tb testing.TB, pool *pgxpool.Pool, outbox tickets.Outbox, change ...func(*db.Config)) *db.Store {
	tb.Helper()
	log, err := audit.ParseSigner(CheckpointKey)
	require.NoError(tb, err)
	logKey, err := audit.ParsePublicKey(log.Public())
	require.NoError(tb, err)
	c := db.Config{Pool: pool, Outbox: outbox, Box: Box(tb), Signer: Signer(tb), LogKey: logKey, PublicURL: "https://countersign.example.com"}
	for _, f := range change {
		f(&c)
	}
	s, err := db.New(c)
	require.NoError(tb, err, "start the store")
	tb.Cleanup(s.Close)
	return s
}

// RequireTrail asserts that a ticket's chain verifies, that its events have the given types in order, and that replaying
// them gives the stored ticket.
func RequireTrail(tb testing.TB, s *db.Store, id string, types ...approvals.EventType) {
	tb.Helper()
	entries, err := Entries(tb.Context(), s, id)
	require.NoError(tb, err, "read the trail of %s", id)
	require.NoError(tb, audit.VerifyChain(id, entries, Keyring(tb)), "verify the trail of %s", id)
	var got []approvals.EventType
	var events []approvals.Event
	for _, e := range entries {
		got, events = append(got, e.Event.Type), append(events, e.Event)
	}
	require.Equal(tb, types, WithoutUsedClaims(got), "types of the events of %s", id)
	t, err := s.Ticket(tb.Context(), tickets.Ref{ID: id})
	require.NoError(tb, err, "read ticket %s", id)
	replayed := approvals.Replay(events)
	require.Equal(tb, t.Folded(), replayed, "the stored ticket %s must equal the replay of its events", id)
}

// WithoutUsedClaims leaves out each claim that its send intent follows. Whether such a claim has its own event depends on
// whether the connection and the credential were ready.
func WithoutUsedClaims(types []approvals.EventType) (out []approvals.EventType) {
	for i, typ := range types {
		used := typ == approvals.EventClaimed && i+1 < len(types) && types[i+1] == approvals.EventExecuting
		if !used {
			out = append(out, typ)
		}
	}
	return out
}

// OldEventRows is SQL that stores all events as releases before 0.13.0 did, with data and canon. Turn the triggers off first.
const OldEventRows = `UPDATE audit_events e SET data = whole.data, canon = whole.canon, signed_data = NULL FROM ticket_events whole
	WHERE (whole.ticket_id, whole.seq) = (e.ticket_id, e.seq)`
