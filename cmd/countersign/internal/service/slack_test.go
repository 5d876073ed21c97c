package service

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSocketPauseStartsAgainAfterAConnection(t *testing.T) {
	t.Parallel()
	var pause time.Duration
	for range 10 {
		pause = nextSocketPause(pause, false)
	}
	require.Equal(t, longestSocketPause, pause)
	require.Equal(t, firstSocketPause, nextSocketPause(pause, true))
}
