package render_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/describe"
)

func TestATranscriptHasAllThatACardShowed(t *testing.T) {
	t.Parallel()
	for file, want := range map[string][]string{
		"card_pending.json": {"gdpr erasure", "0 of 2 approvals", "expires 2026-11-24 15:00 UTC"},
		"review_only.json":  {"https://payroll.example.com/hooks/countersign"},
	} {
		raw, err := os.ReadFile("testdata/" + file) //nolint:gosec // one of our own files
		require.NoError(t, err)
		got, err := describe.Transcript(raw)
		require.NoError(t, err)
		for _, text := range want {
			require.Contains(t, strings.Join(got, "\n"), text, file)
		}
		require.NotContains(t, strings.Join(got, "\n"), "Approve", "no buttons")
	}
	_, err := describe.Transcript([]byte(`<p>`))
	require.Error(t, err)
}
