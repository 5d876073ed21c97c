package cli

import (
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// parsed returns the values of the command that a line selects.
func parsed(t *testing.T, line string) any {
	t.Helper()
	parser, err := newParser(io.Discard, io.Discard, func(int) {})
	require.NoError(t, err)
	command, err := parser.Parse(strings.Fields(line))
	require.NoError(t, err, line)
	return reflect.Indirect(command.Model.Target).Interface()
}

func TestDurationsAreWrittenAsInTheConfiguration(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	require.Equal(t, 6*day, parsed(t, "approve tkt_1 --similar 6d").(commands).Approve.Similar)
	require.Equal(t, 36*time.Hour, parsed(t, "wait tkt_1 --timeout 1d12h").(commands).Wait.Timeout)
	require.Equal(t, -time.Second, parsed(t, "wait tkt_1 --timeout=-1s").(commands).Wait.Timeout)
	require.Equal(t, 5*time.Minute, parsed(t, "slack check --timeout 5min").(commands).Slack.Check.Timeout)
	command(t, nil, "wait", "tkt_1", "--timeout", "5").requireRefused(t, exitUsage, "--timeout", "7d")

	now := time.Date(2026, 3, 20, 0, 0, 0, 0, time.UTC)
	for text, age := range map[string]time.Duration{"2 weeks": 14 * day, "1.5d": 36 * time.Hour, "65535d": 65535 * day} {
		at, err := parseTime("--since", text, now)
		require.NoError(t, err)
		require.Equal(t, now.Add(-age), at)
	}
}
