//go:build unix

package embedded_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/embedded"
)

// warnings signals each warning that is logged.
type warnings chan struct{}

func (w warnings) Write(p []byte) (int, error) {
	w <- struct{}{}
	return len(p), nil
}

func TestE2ECommandsAndTheServiceShareADirectory(t *testing.T) {
	t.Parallel()
	config := fast(filepath.Join(openDir(t), "data"))
	_, err := embedded.Open(t.Context(), config)
	require.ErrorIs(t, err, embedded.ErrNoData)
	require.NoDirExists(t, config.Dir)

	service := start(t, config)
	shared, err := embedded.Open(t.Context(), config)
	require.NoError(t, err)
	require.Equal(t, service.URL.Reveal(), shared.URL.Reveal())
	require.NoError(t, shared.Stop(t.Context()))
	require.False(t, refusesConnections(t, service.URL.Reveal()), "a command does not stop the service's server")
	require.NoError(t, service.Stop(t.Context()))

	command, err := embedded.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(func() { _ = command.Stop(context.Background()) })
	waiting := make(warnings, 1)
	config.Logger = slog.New(slog.NewTextHandler(waiting, &slog.HandlerOptions{Level: slog.LevelWarn}))
	go func() {
		select {
		case <-waiting:
			_ = command.Stop(t.Context())
		case <-t.Context().Done():
		}
	}()
	require.False(t, start(t, config).FirstStart, "the service waits for the command")
}
