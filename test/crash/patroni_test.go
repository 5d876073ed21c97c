//go:build servers

package main

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestPatroniServer runs a switchover and a failover under Debian's Patroni. scripts/test-servers runs it.
func TestPatroniServer(t *testing.T) {
	root, err := filepath.Abs("../../bin/patroni")
	require.NoError(t, err)
	var out bytes.Buffer
	code := run(t.Context(), []string{"-patroni", root, "-cycles", "2", "-tickets", "12"}, &out, &out)
	t.Log(out.String())
	require.Zero(t, code)
}
