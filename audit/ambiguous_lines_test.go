package audit_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

// Auditors read a bundle's lines with other parsers, which treat case and duplicate keys differently.
func TestAmbiguousBundleLineIsRejected(t *testing.T) {
	t.Parallel()
	w := approvedWorld()
	for name, c := range map[string]struct{ file, from, to string }{
		"another type in front":  {"events", `"type":"ticket.approved"`, `"type":"ticket.denied","TYPE":"ticket.approved"`},
		"a state for none":       {"events", `"type":"config.loaded"`, `"state":"approved","\u017ftate":"","type":"config.loaded"`},
		"the same member twice":  {"events", `"type":"ticket.approved"`, `"type":"ticket.denied","type":"ticket.approved"`},
		"a ticket in two states": {"tickets", `"state":"approved"`, `"state":"denied","State":"approved"`},
		"something else":         {"events", `"type":"ticket.approved"`, `"comment":"by the board","type":"ticket.approved"`},
	} {
		dir := t.TempDir()
		b, err := audit.NewBundleDirWriter(dir)
		require.NoError(t, err)
		w.write(t, b)
		file := filepath.Join(dir, c.file, "00000001.ndjson")
		text, err := os.ReadFile(file) //nolint:gosec // of our own
		require.NoError(t, err)
		require.Contains(t, string(text), c.from, name)
		require.NoError(t, os.WriteFile(file, bytes.Replace(text, []byte(c.from), []byte(c.to), 1), 0o600)) //nolint:gosec // likewise
		opened, err := audit.OpenBundle(dir)
		require.NoError(t, err)
		r, err := audit.VerifyBundle(t.Context(), opened, audit.VerifyConfig{Key: public(w.log)})
		require.NoError(t, err)
		require.NoError(t, opened.Close())
		require.Positive(t, r.Counts[audit.ClassBundle], name)
	}
}
