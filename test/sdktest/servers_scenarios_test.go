//go:build servers

package sdktest_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// writer creates an object on a real server through the gate. The object's name is in the path of the call.
type writer interface {
	// write starts the call. wait returns the client's error message, or "" for success.
	write(t *testing.T, name string) (wait func() string)
	exists(t *testing.T, name string) bool
}

// runHeld runs the scenarios that need a hold that outlasts every decision.
func runHeld(t *testing.T, g *gate, w writer) {
	t.Helper()
	t.Run("Allowed", func(t *testing.T) {
		require.Empty(t, w.write(t, "allowed-write")())
		requireWrittenOnce(t, g, w, "allowed-write")
	})
	t.Run("ApprovedWhileHeld", func(t *testing.T) {
		wait := w.write(t, "held")
		g.awaitTicket(t, "held", "pending")
		require.Empty(t, g.upstream.receivedFor("held"))
		g.decide(t, "held", "approve", "fine")
		require.Empty(t, wait())
		requireWrittenOnce(t, g, w, "held")
	})
	t.Run("Denied", func(t *testing.T) {
		wait := w.write(t, "denied")
		g.decide(t, "denied", "deny", "not during the freeze")
		require.Contains(t, wait(), "not during the freeze")
		require.False(t, w.exists(t, "denied"))
	})
	t.Run("UpstreamLost", func(t *testing.T) {
		wait := w.write(t, "lost")
		g.decide(t, "lost", "approve", "fine")
		id := g.awaitTicket(t, "lost", "outcome_unknown").ID
		require.Contains(t, wait(), id)
		require.Contains(t, w.write(t, "lost")(), id, "a repeat joins the ticket")
		requireWrittenOnce(t, g, w, "lost")
	})
}

// runApprovedLater runs the scenario that needs a short hold.
func runApprovedLater(t *testing.T, g *gate, w writer) {
	t.Helper()
	t.Run("ApprovedLaterAndRepeated", func(t *testing.T) {
		for range 2 {
			message := w.write(t, "later")()
			require.Contains(t, message, "still waiting")
			require.Contains(t, message, g.awaitTicket(t, "later", "pending").ID)
		}
		require.Empty(t, g.upstream.receivedFor("later"))
		g.decide(t, "later", "approve", "fine")
		require.Empty(t, w.write(t, "later")())
		requireWrittenOnce(t, g, w, "later")
	})
}

func requireWrittenOnce(t *testing.T, g *gate, w writer, name string) {
	t.Helper()
	require.Len(t, g.upstream.receivedFor(name), 1)
	require.True(t, w.exists(t, name))
}

// allowedByName is the rule that these scenarios add to init's.
const allowedByName = `{name: allowed, match: {when: 'path.contains("allowed")'}, action: allow}`
