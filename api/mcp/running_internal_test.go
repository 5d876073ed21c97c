package mcp

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCancellationMayOvertakeItsCall(t *testing.T) {
	t.Parallel()
	var running runningCalls
	now, name := time.Unix(1_700_000_000, 0), requestName{"agent", "session", "7"}
	cancelled := func(name requestName, at time.Time) (got bool) {
		running.add(name, func() { got = true }, at)()
		return got
	}
	running.cancel(name, now)
	require.False(t, cancelled(requestName{"other", "session", "7"}, now), "another caller's call")
	require.True(t, cancelled(name, now.Add(time.Second)))
	require.False(t, cancelled(name, now.Add(time.Second)), "it ends only one call")
	running.cancel(name, now)
	require.False(t, cancelled(name, now.Add(earlyFor)), "it has expired")
}
