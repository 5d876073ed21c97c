package cli

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOneCauseDoesNotFloodTheLog(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	h, at := limitRepeats(slog.NewTextHandler(&out, nil)), time.Date(2026, 12, 1, 9, 0, 0, 0, time.UTC)
	write := func(n int, level slog.Level, attrs func(i int) []any) string {
		out.Reset()
		for i := range n {
			at = at.Add(100 * time.Millisecond)
			r := slog.NewRecord(at, level, "cannot read", 0)
			r.Add(attrs(i)...)
			require.NoError(t, h.WithAttrs(nil).Handle(t.Context(), r))
		}
		return out.String()
	}
	outage := func(i int) []any {
		return []any{"error", fmt.Errorf("read tkt_%026d: 127.0.0.1:%d: connection reset", i, 40000+i)}
	}
	lines := func(text string) int { return strings.Count(text, "\n") }

	first := write(4000, slog.LevelWarn, outage)
	require.Equal(t, 3, lines(first), first)
	require.Contains(t, first, "suppressed=2999")
	require.Equal(t, 3, lines(write(3, slog.LevelError, func(i int) []any { return []any{"code", 500 + i} })), "other causes")
	require.Equal(t, 50, lines(write(50, slog.LevelInfo, outage)))
	require.Equal(t, 50, lines(write(50, slog.LevelWarn, func(int) []any { return nil })), "lines without a cause")
	require.Equal(t, 20, lines(write(50, slog.LevelWarn, func(i int) []any { return []any{"error", "refused", "ticket_id", i} })))

	at = at.Add(2 * time.Minute)
	require.Contains(t, write(1, slog.LevelWarn, outage), "suppressed=998", "a new outage")
}
