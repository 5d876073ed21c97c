package db_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/tickets"
	"countersign/migrations"
)

func integrator(t *testing.T, url string) *auditlog.Log {
	t.Helper()
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: url, Role: pg.IntegratorRole})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return auditlog.NewLog(pool, nil)
}

// drain gives all that waits its place, and returns how many events that were.
func drain(t *testing.T, log *auditlog.Log, limit int) (total int) {
	t.Helper()
	for {
		n, err := log.Integrate(t.Context(), dbtest.Keyring(t), limit)
		require.NoError(t, err)
		if total += n; n == 0 {
			return total
		}
	}
}

// requireLog demands that the log has every event once, in consecutive places, under the tree
// that its tiles have, each event after the one before it of its stream.
func requireLog(t *testing.T, url string, log *auditlog.Log) int64 {
	t.Helper()
	conn := superuser(t, url)
	rows, err := conn.Query(t.Context(), `SELECT coalesce(l.leaf_index, -1), e.canon, e.hash, l.hash, l.leaf_index > p.leaf_index OR e.seq = 1
		FROM (SELECT ticket_id AS stream, seq, canon, hash FROM ticket_events UNION ALL SELECT stream, seq, canon, hash FROM service_events) e
		LEFT JOIN audit_leaves l USING (stream, seq) LEFT JOIN audit_leaves p ON p.stream = e.stream AND p.seq = e.seq - 1
		ORDER BY l.leaf_index`)
	require.NoError(t, err)
	edge, err := audit.ReadEdge(0, nil)
	require.NoError(t, err)
	var index int64
	var canon, hash, leaf []byte
	var after bool
	_, err = pgx.ForEachRow(rows, []any{&index, &canon, &hash, &leaf, &after}, func() error {
		require.Equal(t, edge.Size(), index, "places follow each other")
		require.Equal(t, audit.Leaf(canon), audit.Hash(leaf))
		require.Equal(t, hash, leaf)
		require.True(t, after, "event %d stands before the one that it follows", index)
		edge.Append(audit.Hash(leaf))
		return nil
	})
	require.NoError(t, err)
	stored, err := audit.ReadEdge(edge.Size(), log.Tiles(t.Context()))
	require.NoError(t, err)
	require.Equal(t, edge.Root(), stored.Root(), "the tree in tiles is that of the events")
	return edge.Size()
}

func TestE2EEveryEventGetsOneLogIndexWith32Writers(t *testing.T) {
	t.Parallel()
	f := setup(t)
	log := integrator(t, f.url)
	ctx, stop := context.WithCancel(t.Context())
	var integrators, writers sync.WaitGroup
	for range 2 { // they take turns
		integrators.Go(func() {
			for ctx.Err() == nil {
				_, err := log.Integrate(t.Context(), dbtest.Keyring(t), 37) //nolint:contextcheck // what is begun is brought to its end
				if err != nil {
					assertTurnTaken(t, err)
				}
			}
		})
	}
	for range 32 {
		writers.Go(func() {
			for range 3 {
				res, err := f.store.Submit(t.Context(), request(t, plan(stage(1))))
				if !noError(t, err) {
					return
				}
				_, err = f.store.Advance(t.Context(), tickets.Ref{ID: res.Ticket.ID}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
					return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot"}, "", now)
				})
				noError(t, err)
				noError(t, f.store.NoteServiceEvent(t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker}, nil))
			}
		})
	}
	writers.Wait()
	stop()
	integrators.Wait()
	drain(t, log, 1000)
	require.Equal(t, int64(32*3*3), requireLog(t, f.url, log))
	n, err := log.Integrate(t.Context(), dbtest.Keyring(t), 10)
	require.NoError(t, err)
	require.Zero(t, n, "nothing is left")
}

func noError(t *testing.T, err error) bool {
	t.Helper()
	if err != nil {
		t.Errorf("unexpected: %v", err)
	}
	return err == nil
}

func assertTurnTaken(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, auditlog.ErrTurnTaken) {
		t.Errorf("integrate: %v", err)
	}
}

func TestAnEventThatIsCommittedLateIsNotLost(t *testing.T) {
	t.Parallel()
	f := setup(t)
	log := integrator(t, f.url)
	late := superuser(t, f.url)
	_, err := late.Exec(t.Context(), `BEGIN`)
	require.NoError(t, err)
	forger{t, late}.insert(forged(t, dbtest.Signer(t), "config", 1, audit.Genesis("config"))) // its number in the queue is the lowest
	f.submit(t, plan(stage(1)))
	require.Equal(t, 1, drain(t, log, 100))
	_, err = late.Exec(t.Context(), `COMMIT`)
	require.NoError(t, err)
	require.Equal(t, 1, drain(t, log, 100))
	require.Equal(t, int64(2), requireLog(t, f.url, log))
}

// forger is a superuser who puts events into the tables as the service would.
type forger struct {
	t    *testing.T
	conn *pgx.Conn
}

func (f forger) exec(sql string, args ...any) {
	f.t.Helper()
	_, err := f.conn.Exec(f.t.Context(), sql, args...)
	require.NoError(f.t, err, sql)
}

func (f forger) insert(e audit.Sealed) {
	f.t.Helper()
	f.exec(`INSERT INTO service_events (stream, seq, type, at, actor_kind, actor_name, actor_via, data, canon, prev_hash, hash, key_id, signature)
		VALUES ($1, $2, $3, $4, $5, $6, '', $7, $8, $9, $10, $11, $12)`,
		e.Stream, e.Seq, e.Type, e.At, e.Actor.Kind, "", string(e.Data), e.Bytes, e.Prev[:], e.Hash[:], e.KeyID, e.Signature)
}

func forged(t *testing.T, s *audit.Signer, stream string, seq int64, prev audit.Hash) audit.Sealed {
	t.Helper()
	e, err := audit.SealRecord(audit.Record{
		Stream: stream, Seq: seq, Prev: prev, Type: "config.loaded", At: time.Unix(1, 0), Actor: approvals.Actor{Kind: approvals.ActorWorker},
	}, nil, s)
	require.NoError(t, err)
	return e
}

func TestE2EAForgedEventStopsTheLogAndNothingPassesIt(t *testing.T) {
	t.Parallel()
	private, _, err := audit.NewKey("test/events") // the same name, another key
	require.NoError(t, err)
	stranger, err := audit.ParseSigner(private)
	require.NoError(t, err)
	ours := dbtest.Signer(t)
	other := forged(t, ours, "config", 1, audit.Genesis("config"))
	f := setup(t)
	log, super := integrator(t, f.url), forger{t, superuser(t, f.url)}
	super.exec(`SET session_replication_role = replica`) // it needs to heed no trigger but the one that queues
	super.exec(`ALTER TABLE service_events DROP CONSTRAINT service_event_is_signed, ENABLE ALWAYS TRIGGER stage`)
	f.submit(t, plan(stage(1)))
	size := int64(drain(t, log, 1000))
	for _, c := range []struct {
		name  string
		forge func()
		why   string
	}{
		{"signed with another key", func() { super.insert(forged(t, stranger, "x", 1, audit.Genesis("x"))) }, "not allowed to sign"},
		{"another key under the name of ours", func() {
			e := forged(t, ours, "x", 1, audit.Genesis("x"))
			e.Signature = stranger.Sign(e.Bytes)
			super.insert(e)
		}, "the signature does not match"},
		{"that follows nothing", func() { super.insert(forged(t, ours, "x", 2, audit.Genesis("x"))) }, "the previous event of its stream is not in the log"},
		{"that does not follow what is before it", func() { super.insert(forged(t, ours, "x", 1, audit.Hash{1})) }, "does not match the previous event"},
		{"with bytes of another", func() {
			e := forged(t, ours, "x", 1, audit.Genesis("x"))
			e.Bytes = other.Bytes
			super.insert(e)
		}, "its hash does not match its content"},
		{"moved to another stream", func() {
			e := other
			e.Stream = "x"
			super.insert(e)
		}, "its content belongs to"},
		{"that nobody signed", func() {
			e := forged(t, ours, "x", 1, audit.Genesis("x"))
			r := e.Record
			r.KeyID = ""
			e.Bytes = r.Canon()
			e.Hash = audit.Leaf(e.Bytes)
			super.insert(e)
			super.exec(`UPDATE service_events SET key_id = NULL, signature = NULL`)
		}, "it is not signed"},
		{"that was taken away", func() {
			super.insert(forged(t, ours, "x", 1, audit.Genesis("x")))
			super.exec(`DELETE FROM service_events`)
		}, "there is no such event"},
	} {
		f.submit(t, plan(stage(1)))
		c.forge()
		f.submit(t, plan(stage(1)))
		n, err := log.Integrate(t.Context(), dbtest.Keyring(t), 1000)
		var refused *auditlog.EventError
		require.ErrorAs(t, err, &refused, c.name)
		require.Contains(t, refused.Why, c.why, c.name)
		require.Equal(t, 1, n, "%s: what is before it is let in", c.name)
		n, err = log.Integrate(t.Context(), dbtest.Keyring(t), 1000)
		require.ErrorAs(t, err, &refused, c.name)
		require.Zero(t, n, "%s: nothing after it is", c.name)
		super.exec(`DELETE FROM service_events`)
		super.exec(`DELETE FROM audit_pending WHERE stream = 'x'`)
		size += 1 + int64(drain(t, log, 1000))
	}
	require.Equal(t, size, requireLog(t, f.url, log))
}

func TestLogIndexIsNeverReused(t *testing.T) {
	t.Parallel()
	f := setup(t)
	log := integrator(t, f.url)
	id := f.submit(t, plan(stage(1))).ID
	drain(t, log, 1000)
	forger{t, superuser(t, f.url)}.exec(`INSERT INTO audit_pending (stream, seq) VALUES ($1, 1)`, id)
	_, err := log.Integrate(t.Context(), dbtest.Keyring(t), 1000)
	require.ErrorIs(t, err, audit.ErrTree)
}

func TestSignatureCacheRecognisesOwnEvents(t *testing.T) {
	t.Parallel()
	f := setup(t)
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: f.url, Role: pg.IntegratorRole})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	log := auditlog.NewLog(pool, f.store.Own())
	f.submit(t, plan(stage(1)))
	n, err := log.Integrate(t.Context(), audit.Keyring{}, 10) // no key is needed
	require.NoError(t, err)
	require.Equal(t, 1, n)
	requireLog(t, f.url, log)

	forger{t, superuser(t, f.url)}.insert(forged(t, dbtest.Signer(t), "x", 1, audit.Genesis("x")))
	_, err = log.Integrate(t.Context(), audit.Keyring{}, 10)
	require.Error(t, err, "one that was signed elsewhere needs its key")
}

func TestE2EUnsignedOldEventsStartTheLog(t *testing.T) {
	t.Parallel()
	url := dbtest.Empty(t)
	migrateTo(t, url, before, 0, before)
	events := 0
	for _, life := range pastLives(t, time.Now().UTC().Truncate(time.Microsecond)) { //nolint:forbidigo // any time will do
		life.store(t, superuser(t, url))
		events += len(life.events)
	}
	migrateTo(t, url, migrations.Latest, before, migrations.Latest)
	s := dbtest.Store(t, dbtest.PoolOf(t, url), &dbtest.Outbox{})
	log := integrator(t, url)
	require.Equal(t, events, drain(t, log, 7))
	require.NoError(t, s.NoteServiceEvent(t.Context(), "config", "config.loaded", caller(), nil))
	require.Equal(t, 1, drain(t, log, 7), "what is signed follows")
	require.EqualValues(t, events+1, requireLog(t, url, log))
}

// TestE2EEventsAreIntegratedBesideManyServiceEvents has a service that has run for a year.
func TestE2EEventsAreIntegratedBesideManyServiceEvents(t *testing.T) {
	t.Parallel()
	f := fixture{url: dbtest.Fresh(t), outbox: &dbtest.Outbox{}}
	f.store = dbtest.Store(t, dbtest.PoolOf(t, f.url), f.outbox)
	require.NoError(t, f.store.NoteServiceEvent(t.Context(), "calls", "calls.halted", approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}, nil))
	back := past(t, f)
	back(`INSERT INTO service_events OVERRIDING SYSTEM VALUE SELECT clone.* FROM service_events e, generate_series(1, 150000) n,
		jsonb_populate_record(e, jsonb_build_object('id', 1000 + n, 'stream', 'endpoint/' || n % 100, 'seq', 1 + n / 100)) clone`)
	back(`ANALYZE service_events`)
	for range 150 {
		prepare(t, f.store, verb{after: []string{"Decide", "Claim"}})
	}
	log := integrator(t, f.url)
	ctx, cancel := context.WithTimeout(t.Context(), dbtest.Stretch(2*time.Second))
	defer cancel()
	n, err := log.Integrate(ctx, dbtest.Keyring(t), 2000)
	require.NoError(t, err)
	require.Greater(t, n, 500)
}

// The signer goes on while the database's clock is behind the last checkpoint: what it signs then is none that came before.
func TestCheckpointTimeNeverGoesBack(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	f.submit(t, plan(stage(1)))
	entered(t, conn)
	exec(t, conn, `SET session_replication_role = replica`)
	exec(t, conn, `UPDATE audit_checkpoints SET at = clock_timestamp() + interval '1 year'`) // and the clock was set back
	f.submit(t, plan(stage(1)))
	exec(t, conn, `INSERT INTO audit_leaves (leaf_index, stream, seq, hash)
		SELECT (SELECT max(leaf_index) FROM audit_leaves) + row_number() OVER (), p.stream, p.seq, e.hash
		FROM audit_pending p JOIN audit_events e ON e.ticket_id = p.stream AND e.seq = p.seq`)
	var tree audit.Tree
	for _, leaf := range rowsOf(t, conn, `SELECT hash FROM audit_leaves ORDER BY leaf_index`) {
		tree.Add(audit.Hash(leaf["hash"].([]byte))) //nolint:forcetypeassert // bytes
	}
	signer, _ := logKey(t)
	note, err := audit.SignCheckpoint(signer, tree.Size(), tree.Root())
	require.NoError(t, err)
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: f.url, Role: pg.SignerRole})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	log := auditlog.NewLog(pool, nil)
	last, err := log.LastCheckpoint(t.Context())
	require.NoError(t, err)
	require.NoError(t, log.AddCheckpoint(t.Context(), last.Size, audit.Checkpoint{Size: tree.Size(), Root: tree.Root()}, note))
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
}

func TestLogNamesSortInOrder(t *testing.T) {
	t.Parallel()
	f := setup(t)
	exec(t, superuser(t, f.url), `INSERT INTO audit_continuations (origin, note, at)
		SELECT 'gate/' || n, n::text, now() - n * interval '1 second' FROM generate_series(2, 11) n`)
	got, err := integrator(t, f.url).Continuations(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"2", "3", "4", "5", "6", "7", "8", "9", "10", "11"}, got)
}
