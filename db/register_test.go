package db_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals/register"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/keys"
	"countersign/internal/envelope"
)

// recordChen has a process offer a configuration in which chen has one key. It reports whether the register then agrees.
func recordChen(t *testing.T, s *db.Store, w *register.Writer, key string) bool {
	t.Helper()
	require.NoError(t, s.LoadRegister(t.Context()))
	require.NoError(t, s.ReportProcess(t.Context(), execution.Process{ID: w.Process, Config: "the same"}))
	w.Digest = key
	_, err := s.ReportAccounts(t.Context(), w)
	require.NoError(t, err)
	view := register.NewView(s.Register().Load(), register.Config{People: []register.Entry{{Name: "chen", Accounts: []string{register.Key.Account(key)}}}})
	require.NoError(t, s.RecordAccounts(t.Context(), *w, view))
	return view.On(s.Register().Load()).Recorded()
}

func newWriter() *register.Writer { return &register.Writer{Process: execution.NewProcessID()} }

// registerAtStart returns the register as a new process reads it.
func registerAtStart(t *testing.T, f fixture, change ...func(*db.Config)) *register.Register {
	t.Helper()
	s := dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{}, change...)
	require.NoError(t, s.LoadRegister(t.Context()))
	return s.Register().Load()
}

func TestNewestRunningConfigurationWritesTheRegister(t *testing.T) {
	t.Parallel()
	f := setup(t)
	older, newer := newWriter(), newWriter()
	require.True(t, recordChen(t, f.store, older, "first"))
	require.True(t, recordChen(t, f.store, newer, "second"))
	require.NoError(t, f.store.ForgetProcess(t.Context(), older.Process))
	require.False(t, recordChen(t, f.store, older, "first"), "a lost heartbeat does not make a process the newest")
	require.NoError(t, f.store.ForgetProcess(t.Context(), newer.Process))
	require.True(t, recordChen(t, f.store, older, "first"))
	require.Len(t, registerAtStart(t, f).Listings, 3)
}

func TestForgedRegisterIsNotRead(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	require.True(t, recordChen(t, f.store, newWriter(), "first"))
	exec(t, super, `CREATE TEMP TABLE kept AS SELECT * FROM account_register`)
	require.True(t, recordChen(t, f.store, newWriter(), "second"))
	require.False(t, registerAtStart(t, f).Unreadable)
	for _, edit := range []string{`UPDATE account_register SET sealed = (SELECT sealed FROM kept)`, `DELETE FROM account_register`} {
		exec(t, super, edit)
		require.True(t, registerAtStart(t, f).Unreadable, edit)
	}
	require.True(t, recordChen(t, dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{}), newWriter(), "second"))
	require.True(t, registerAtStart(t, f).Replaced)
}

func TestRegisterSurvivesARotationOfTheKeyset(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.NoError(t, f.store.CheckKeys(t.Context()))
	require.True(t, recordChen(t, f.store, newWriter(), "first"))
	rotated, err := envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	box, err := envelope.New(rotated)
	require.NoError(t, err)
	_, err = f.store.TakeKeys(t.Context(), box)
	require.NoError(t, err)
	_, err = f.store.Reencrypt(t.Context(), 0, 10)
	require.NoError(t, err)

	lacking := dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{})
	require.NoError(t, lacking.LoadRegister(t.Context()))
	view := register.NewView(lacking.Register().Load(), register.Config{})
	require.ErrorIs(t, lacking.RecordAccounts(t.Context(), register.Writer{Digest: "first"}, view), keys.ErrKeys, "a process that lacks the key replaces nothing")
	require.Len(t, registerAtStart(t, f, func(c *db.Config) { c.Box = box }).Listings, 1)
}
