package ledger_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/jobs/ledger"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

var silent = slog.New(slog.DiscardHandler)

// world is a log with a writer, an integrator and a signer.
type world struct {
	t          *testing.T
	url        string
	store      *db.Store
	integrator *ledger.Integrator
	log        *auditlog.Log // as the signer
	key        *audit.Signer
	public     audit.PublicKey
	path       string // of the file
	signer     *ledger.Signer
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, url: dbtest.Database(t), path: filepath.Join(t.TempDir(), "checkpoints")}
	w.key = checkpointKey(t)
	var err error
	w.public, err = audit.ParsePublicKey(w.key.Public())
	require.NoError(t, err)
	w.connect()
	require.NoError(t, w.signer.Certify(t.Context()))
	return w
}

// connect creates the three again on the current database.
func (w *world) connect() {
	w.t.Helper()
	w.store = dbtest.Store(w.t, dbtest.PoolOf(w.t, w.url), &dbtest.Outbox{})
	w.log = w.as(w.url, pg.SignerRole)
	var err error
	w.integrator, err = ledger.NewIntegrator(ledger.IntegratorConfig{Log: w.as(w.url, pg.IntegratorRole), LogKey: w.public, Now: clock, Logger: silent})
	require.NoError(w.t, err)
	w.signer = w.newSigner(w.log, w.path)
}

func checkpointKey(t *testing.T) *audit.Signer {
	t.Helper()
	key, err := audit.ParseSigner(dbtest.CheckpointKey)
	require.NoError(t, err)
	return key
}

func (w *world) as(url, role string) *auditlog.Log {
	w.t.Helper()
	pool, err := pg.Open(w.t.Context(), pg.PoolConfig{URL: url, Role: role, MaxConns: 4})
	require.NoError(w.t, err)
	w.t.Cleanup(pool.Close)
	return auditlog.NewLog(pool, nil)
}

func (w *world) newSigner(log *auditlog.Log, path string) *ledger.Signer {
	w.t.Helper()
	c := ledger.SignerConfig{Log: log, Key: w.key, Logger: silent, EventKeys: []audit.PublicKey{dbtest.Keyring(w.t)[dbtest.Signer(w.t).ID()]}}
	if path != "" {
		c.File = ledger.NewFile(path)
	}
	s, err := ledger.NewSigner(c)
	require.NoError(w.t, err)
	return s
}

// addEvents writes events and adds them to the log.
func (w *world) addEvents(n int) {
	w.t.Helper()
	for range n {
		require.NoError(w.t, w.store.NoteServiceEvent(w.t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker}, nil))
	}
	got, err := w.integrator.Round(w.t.Context())
	require.NoError(w.t, err)
	require.Equal(w.t, n, got)
}

func (w *world) exec(sql string, args ...any) {
	w.t.Helper()
	conn, err := pgx.Connect(w.t.Context(), w.url)
	require.NoError(w.t, err)
	defer conn.Close(w.t.Context())                                             //nolint:errcheck // a test's
	_, err = conn.Exec(w.t.Context(), `SET session_replication_role = replica`) // disables the triggers
	require.NoError(w.t, err)
	_, err = conn.Exec(w.t.Context(), sql, args...)
	require.NoError(w.t, err, sql)
}

// last is the newest checkpoint, in the database and in the file.
func (w *world) last() audit.Checkpoint {
	w.t.Helper()
	stored, err := w.log.LastCheckpoint(w.t.Context())
	require.NoError(w.t, err)
	c, err := audit.OpenAnyCheckpoint(stored.Note, w.public)
	require.NoError(w.t, err)
	outside, ok, err := ledger.NewFile(w.path).Last(w.public)
	require.NoError(w.t, err)
	require.True(w.t, ok)
	require.Equal(w.t, c, outside, "what is in the database and what was published")
	return c
}

// requireStopped requires a lasting restore stop: nothing is signed, and the reason is shown.
func (w *world) requireStopped(why string) {
	w.t.Helper()
	before, err := w.log.LastCheckpoint(w.t.Context())
	require.NoError(w.t, err)
	for range 2 {
		var doubt *ledger.Doubt
		require.ErrorAs(w.t, w.signer.Round(w.t.Context()), &doubt)
		require.Contains(w.t, doubt.Why, why)
		troubles, err := w.store.LogTroubles(w.t.Context())
		require.NoError(w.t, err)
		require.Len(w.t, troubles, 1)
		require.True(w.t, troubles[0].Held)
		require.Contains(w.t, troubles[0].Reason, why)
		w.signer = w.newSigner(w.log, "") // another process, which knows nothing of the file
	}
	after, err := w.log.LastCheckpoint(w.t.Context())
	require.NoError(w.t, err)
	require.Equal(w.t, before, after, "nothing was signed")
}

func TestTheLogIsSignedAsItGrowsAndPublished(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	require.NoError(t, w.signer.Round(t.Context()), "there is nothing to sign yet")
	var before audit.Checkpoint
	for _, n := range []int{1, 3, 300} {
		w.addEvents(n)
		require.NoError(t, w.signer.Round(t.Context()))
		c := w.last()
		require.Equal(t, before.Size+int64(n), c.Size)
		require.NoError(t, audit.CheckExtends(before, c, w.log.Tiles(t.Context())))
		require.NoError(t, w.signer.Round(t.Context()), "nothing has happened")
		require.Equal(t, c, w.last())
		before = c
	}
	text, err := os.ReadFile(w.path)
	require.NoError(t, err)
	lines := strings.SplitAfter(string(text), "\n")
	c, err := audit.OpenCheckpoint(strings.Join(lines[len(lines)-6:], ""), w.public)
	require.NoError(t, err, "the last five lines are the last checkpoint")
	require.Equal(t, before, c)
}

func TestE2ETwoSignersNeverSignTwoHistories(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for round := range 5 {
		w.addEvents(10)
		var both sync.WaitGroup
		for range 2 {
			s := w.newSigner(w.as(w.url, pg.SignerRole), w.path)
			both.Go(func() {
				if err := s.Round(t.Context()); err != nil {
					t.Errorf("round %d: %v", round, err)
				}
			})
		}
		both.Wait()
	}
	require.NoError(t, w.signer.Round(t.Context()))
	require.Equal(t, int64(50), w.last().Size)

	stored, err := w.log.LastCheckpoint(t.Context())
	require.NoError(t, err)
	w.addEvents(1) // a signer that ignores the lock
	fork := audit.Checkpoint{Size: 51, Root: audit.Hash{1}}
	require.NoError(t, w.log.AddCheckpoint(t.Context(), stored.Size, fork, "x"))
	require.ErrorIs(t, w.log.AddCheckpoint(t.Context(), stored.Size, audit.Checkpoint{Size: 52}, "x"), auditlog.ErrNotNext)
	w.requireStopped("is not signed by")
}

func TestE2EADatabaseThatWasRolledBackIsNotSigned(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(5)
	require.NoError(t, w.signer.Round(t.Context()))
	old := *w
	old.url = dbtest.Copy(t, w.url) // the backup; this closes all connections
	w.connect()
	w.addEvents(7)
	require.NoError(t, w.signer.Round(t.Context()))
	require.Equal(t, int64(12), w.last().Size)

	old.connect()
	old.addEvents(20) // more than had been published
	old.requireStopped("a checkpoint over 12 events was published, but the database's latest covers 5")

	_, err := old.signer.Continue(t.Context(), "dora", "the backup was restored", func(context.Context, audit.Continuation) error { return nil })
	require.NoError(t, err, "of a process that does not see the file either")
	old.signer = old.newSigner(old.log, old.path)
	old.addEvents(1)
	require.NoError(t, old.signer.Round(t.Context()))
	require.Equal(t, "test/2", old.last().Origin)
}

// Postgres may have restarted on an older copy of its files, which no timeline reveals. The signer must check the log
// even if it cannot sign.
func TestE2ECallsWaitForTheSignerAfterPostgresRestarts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(1)
	require.NoError(t, w.signer.Round(t.Context()))
	w.addEvents(1)
	w.exec(`UPDATE audit_status SET timeline = regexp_replace(timeline, '[^/]*$', '0')`)
	w.exec(`REVOKE INSERT ON audit_checkpoints FROM countersign_signer`)
	require.Error(t, w.signer.Round(t.Context()))
	conn, err := pgx.Connect(t.Context(), w.url)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	var seen bool
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT timeline = server_timeline() FROM audit_status WHERE part = 'signer'`).Scan(&seen))
	require.True(t, seen)
}

// A process that started after the backup keeps signing events with its key.
func TestKeyIsCertifiedAgainAfterARestore(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.exec(`DELETE FROM audit_keys`)
	require.NoError(t, w.signer.Round(t.Context()))
	w.addEvents(1) // the integrator accepts only certified keys
}

func TestE2EALogThatContradictsItsCheckpointsIsNotSigned(t *testing.T) {
	t.Parallel()
	other := audit.Hash{7}
	for name, c := range map[string]struct {
		tamper func(w *world)
		why    string
	}{
		"fewer events than were signed": {func(w *world) {
			w.exec(`DELETE FROM audit_leaves WHERE leaf_index >= 4`)
		}, "a checkpoint over 6 events was signed, and the log has 4"},
		"another tree": {func(w *world) {
			w.exec(`UPDATE audit_tiles SET hashes = $1 || substring(hashes FROM 33)`, other[:])
		}, "the first 6 events of the log are not those that were signed"},
		"another leaf since": {func(w *world) {
			w.exec(`UPDATE audit_leaves SET hash = $1 WHERE leaf_index = 7`, other[:])
		}, "does not match its leaves"},
		"a place without an event": {func(w *world) {
			w.exec(`DELETE FROM audit_leaves WHERE leaf_index = 7`)
		}, "there is no leaf 7"},
		"no checkpoint any more": {func(w *world) {
			w.exec(`DELETE FROM audit_checkpoints`)
		}, "the database's latest covers 0"},
		"a column of a checkpoint": {func(w *world) {
			w.exec(`UPDATE audit_checkpoints SET root = $1`, other[:])
		}, "do not match its note"},
		"a checkpoint of another key": {func(w *world) {
			private, _, err := audit.NewKey(w.public.Name())
			require.NoError(w.t, err)
			stranger, err := audit.ParseSigner(private)
			require.NoError(w.t, err)
			note, err := audit.SignCheckpoint(stranger, 6, other)
			require.NoError(w.t, err)
			w.exec(`UPDATE audit_checkpoints SET note = $1`, note)
		}, "is not signed by"},
		"a continuation that nobody signed": {func(w *world) {
			w.exec(`INSERT INTO audit_continuations (origin, note) VALUES ('test/2', 'x')`)
		}, "is not signed by the log's key"},
		"a fork that was published": {func(w *world) {
			note, err := audit.SignCheckpoint(w.key, 6, other)
			require.NoError(w.t, err)
			require.NoError(w.t, os.WriteFile(w.path, []byte(note), 0o600))
		}, "does not continue the checkpoint over 6 events that was published"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.addEvents(6)
			require.NoError(t, w.signer.Round(t.Context()))
			w.addEvents(6)
			w.signer = w.newSigner(w.log, w.path)
			c.tamper(w)
			w.requireStopped(c.why)
		})
	}
}

func TestUnwritableFileStopsOnlySigning(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(1)
	require.NoError(t, w.signer.Round(t.Context()))
	w.addEvents(1)
	require.NoError(t, os.Rename(w.path, w.path+".away"))
	require.NoError(t, os.Mkdir(w.path, 0o700))
	err := w.signer.Round(t.Context())
	require.Error(t, err)
	var doubt *ledger.Doubt
	require.False(t, errors.As(err, &doubt), "it is no contradiction: %v", err)
	troubles, err := w.store.LogTroubles(t.Context())
	require.NoError(t, err)
	require.Len(t, troubles, 1)
	require.False(t, troubles[0].Held)

	require.NoError(t, os.Remove(w.path))
	require.NoError(t, os.Rename(w.path+".away", w.path))
	require.NoError(t, w.signer.Round(t.Context()))
	require.Equal(t, int64(2), w.last().Size)
	troubles, err = w.store.LogTroubles(t.Context())
	require.NoError(t, err)
	require.Empty(t, troubles, "it is well again by itself")
}

func TestE2ETornCheckpointInTheFileIsIgnored(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(1)
	require.NoError(t, w.signer.Round(t.Context()))
	whole, err := os.ReadFile(w.path)
	require.NoError(t, err)
	for _, left := range []int{1, 7, len(whole) / 2, len(whole) - 1} {
		require.NoError(t, os.WriteFile(w.path, append(whole[:len(whole):len(whole)], whole[:left]...), 0o600)) //nolint:gosec // a file of this test
		w.addEvents(1)
		require.NoError(t, w.newSigner(w.log, w.path).Round(t.Context()))
		w.last()
		whole, err = os.ReadFile(w.path)
		require.NoError(t, err)
	}
}

func TestE2EAMachineWithoutItsFileIsANewMachine(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(3)
	require.NoError(t, w.signer.Round(t.Context()))
	for what, lose := range map[string]func() error{
		"deleted":       func() error { return os.Remove(w.path) },
		"emptied":       func() error { return os.Truncate(w.path, 0) },
		"an empty disk": func() error { return os.RemoveAll(filepath.Dir(w.path)) },
	} {
		w.addEvents(1)
		require.NoError(t, lose())
		require.NoError(t, w.newSigner(w.log, w.path).Round(t.Context()), what)
		published, _, err := ledger.NewFile(w.path).Last(w.public)
		require.NoError(t, err)
		require.Equal(t, w.last().Size, published.Size, what)
	}
	require.Equal(t, int64(6), w.last().Size)

	require.NoError(t, os.Remove(w.path))
	w.exec(restarted)
	err := w.newSigner(w.log, w.path).Round(t.Context())
	require.ErrorContains(t, err, "Start the service on a machine that has the newest checkpoint file")
	w.continueOn(machine(w.path))
	w.requireRunning(machine(w.path), newMachine(t))
}

// A process writes the file, and dies before it records that in the database.
func TestE2ENextProcessRecordsAnUnrecordedPublication(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(3)
	require.NoError(t, w.signer.Round(t.Context()))
	w.exec(`DELETE FROM audit_publications`)
	require.NoError(t, w.newSigner(w.log, w.path).Round(t.Context()))
	var size int
	err := dbtest.PoolOf(t, w.url).QueryRow(t.Context(), `SELECT max(size) FROM audit_publications WHERE sink = $1`, ledger.NewFile(w.path).Name()).Scan(&size)
	require.NoError(t, err)
	require.EqualValues(t, 3, size)
}

func TestE2ECheckpointIsPostedUntilAccepted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	asked, posted := 0, make(chan string, 10)
	witness := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if asked++; asked == 1 {
			rw.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		body, _ := io.ReadAll(r.Body)
		posted <- r.Method + " " + r.Header.Get("Content-Type") + "\n" + string(body)
		rw.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(witness.Close)
	w.addEvents(2)
	s, err := ledger.NewSigner(ledger.SignerConfig{Log: w.log, Key: w.key, Logger: silent, Sinks: []ledger.Sink{ledger.NewPost(witness.URL, witness.Client())}})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	head, note, _ := strings.Cut(<-posted, "\n")
	require.Equal(t, "POST text/plain; charset=utf-8", head)
	c, err := audit.OpenCheckpoint(note, w.public)
	require.NoError(t, err)
	require.Equal(t, int64(2), c.Size)
	stop()
	running.Wait()
	require.Empty(t, posted, "once is enough")
}

// A database clock that was a year ahead for a minute must not stop signing for a year.
func TestE2ETheLogIsSignedAfterTheClockOfTheDatabaseWasSetBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(1)
	require.NoError(t, w.signer.Round(t.Context()))
	w.exec(`UPDATE audit_checkpoints SET at = at + interval '1 year'`)
	w.addEvents(1)
	require.NoError(t, w.signer.Round(t.Context()))
	require.Equal(t, int64(2), w.last().Size)
}

func TestE2EIdleLogGetsAHeartbeat(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(1)
	require.NoError(t, w.signer.Round(t.Context()))
	require.NoError(t, w.store.BeatLog(t.Context()))
	w.addEvents(0) // no heartbeat: the last checkpoint is recent
	w.exec(`UPDATE audit_checkpoints SET at = at - interval '11 minutes'`)
	var minutes atomic.Int64
	later := func() time.Time { return time.Unix(0, 0).Add(time.Duration(minutes.Add(1)) * time.Minute) }
	i, err := ledger.NewIntegrator(ledger.IntegratorConfig{
		Log: w.as(w.url, pg.IntegratorRole), LogKey: w.public, Beat: w.store.BeatLog, Now: later, Logger: silent,
	})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { i.Run(ctx) })
	require.Eventually(t, func() bool { size, err := w.log.Size(t.Context()); return err == nil && size == 2 }, 2*time.Minute, 50*time.Millisecond)
	stop()
	running.Wait()
	require.NoError(t, w.signer.Round(t.Context()))
	require.Equal(t, int64(2), w.last().Size, "and a checkpoint shows it")
}
