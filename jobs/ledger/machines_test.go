package ledger_test

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/jobs/ledger"
)

// restarted makes the database look as it does after a restart, a promotion or a recovery.
const restarted = `UPDATE audit_status SET timeline = regexp_replace(timeline, '[^/]*$', '0')`

// machine is a host with its own checkpoint file.
type machine string

func newMachine(t *testing.T) machine {
	t.Helper()
	return machine(filepath.Join(t.TempDir(), "checkpoints"))
}

// start returns a new process on the machine.
func (m machine) start(w *world) *ledger.Signer { return w.newSigner(w.log, string(m)) }

// sign adds an event, and runs a round on each machine.
func (w *world) sign(on ...machine) {
	w.t.Helper()
	w.addEvents(1)
	for _, m := range on {
		require.NoError(w.t, m.start(w).Round(w.t.Context()))
	}
}

// backup copies the database. The copy is what a recovery to this point gives.
func (w *world) backup() *world {
	w.t.Helper()
	old := *w
	old.url = dbtest.Copy(w.t, w.url) // this closes all connections
	w.connect()
	old.connect()
	old.exec(restarted)
	return &old
}

func (w *world) continueOn(m machine) audit.Continuation {
	w.t.Helper()
	c, err := m.start(w).Continue(w.t.Context(), "dora@desk", "restored", func(context.Context, audit.Continuation) error { return nil })
	require.NoError(w.t, err)
	return c
}

// requireRunning requires that the machines keep signing, in any order, and that no call is stopped.
func (w *world) requireRunning(a, b machine) {
	w.t.Helper()
	w.sign(a, b)
	w.sign(b, a)
	troubles, err := w.store.LogTroubles(w.t.Context())
	require.NoError(w.t, err)
	require.Empty(w.t, troubles)
}

func (w *world) knownSizes() (sizes []int64) {
	w.t.Helper()
	notes, err := w.log.Continuations(w.t.Context())
	require.NoError(w.t, err)
	for _, note := range notes {
		c, err := audit.OpenContinuation(note, w.public)
		require.NoError(w.t, err)
		sizes = append(sizes, c.Known.Size)
	}
	return sizes
}

// restoredUnderTwo returns a restored database of 1 event. The older file covers 2 events, and the newer one 3.
func restoredUnderTwo(t *testing.T) (restored *world, older, newer machine) {
	t.Helper()
	w, older, newer := newWorld(t), newMachine(t), newMachine(t)
	w.sign(newer, older)
	restored = w.backup()
	w.sign(newer, older)
	w.sign(newer)
	return restored, older, newer
}

func TestE2EOneContinueEndsTheStopForAllMachines(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"older", "newer", "a machine without a file"} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			w, older, newer := restoredUnderTwo(t)
			for _, m := range []machine{older, newer} {
				require.ErrorAs(t, m.start(w).Round(t.Context()), new(*ledger.Doubt))
			}
			w.continueOn(map[string]machine{"older": older, "newer": newer, "a machine without a file": newMachine(t)}[where])
			w.requireRunning(older, newer)
			require.Equal(t, []int64{3}, w.knownSizes())
		})
	}
}

func TestE2EAMachineThatWasOffDuringTheStopDoesNotStopCallsAgain(t *testing.T) {
	t.Parallel()
	w, older, newer := restoredUnderTwo(t)
	w.continueOn(older) // no process has run yet
	for range 3 {
		w.sign(older)
	}
	w.requireRunning(newer, older)
	require.Equal(t, []int64{2, 3}, w.knownSizes(), "auditors may hold the newer machine's checkpoint")

	again := w.backup()
	w.sign(older, newer)
	require.ErrorAs(t, older.start(again).Round(t.Context()), new(*ledger.Doubt), "a later restore needs its own stop")
}

// The signer's own continuation follows no stop, so it must not excuse a loss under the name that it has ended.
func TestE2EOnlyAnOperatorAcceptsALoss(t *testing.T) {
	t.Parallel()
	w, older, newer := restoredUnderTwo(t)
	w.continueOn(older)
	w.sign(older)
	again := w.backup()
	w.sign(older)
	require.ErrorContains(t, newer.start(again).Round(t.Context()), "lacks the recent ones")
	require.NoError(t, again.log.Compared(t.Context())) // as by a machine that cannot see the second restore
	require.NoError(t, newer.start(again).Round(t.Context()))
	require.ErrorContains(t, older.start(again).Round(t.Context()), "without accounting for")
	again.continueOn(newer)
	again.requireRunning(older, newer)
}

func TestE2EASpareMachineCannotVouch(t *testing.T) {
	t.Parallel()
	w, active, spare := newWorld(t), newMachine(t), newMachine(t)
	w.sign(active, spare)
	w.sign(active)
	restored := w.backup()
	w.sign(active)

	for range 2 {
		err := spare.start(restored).Round(t.Context())
		require.ErrorContains(t, err, "Start the service on the machine that has file "+string(active))
		require.ErrorContains(t, err, "countersign audit continue")
	}
	require.NoError(t, restored.store.LookAtLog(t.Context()))
	require.EqualValues(t, "log_unseen", restored.store.Hold())
	restored.continueOn(spare)
	restored.requireRunning(spare, active)

	w.exec(restarted)
	require.Error(t, spare.start(w).Round(t.Context()))
}

func TestE2EARestartNeedsNoOperator(t *testing.T) {
	t.Parallel()
	w, a, b := newWorld(t), newMachine(t), newMachine(t)
	w.sign(a)
	running := b.start(w)
	require.NoError(t, running.Round(t.Context()))
	w.sign(a)
	w.exec(`UPDATE audit_checkpoints SET at = at - interval '1 hour'; ` + restarted) // a slow machine must not fail the test
	require.NoError(t, running.Round(t.Context()), "it lacks only the checkpoint that the other has just signed")

	w.sign(a)
	w.exec(`UPDATE audit_checkpoints SET at = at + interval '2 hours'; ` + restarted)
	require.ErrorContains(t, running.Round(t.Context()), "lacks the recent ones", "it was cut off for hours")
	require.NoError(t, a.start(w).Round(t.Context()))
	require.NoError(t, running.Round(t.Context()))
	_, err := b.start(w).Continue(t.Context(), "dora@desk", "needless", nil)
	require.ErrorIs(t, err, ledger.ErrNotHeld)
}
