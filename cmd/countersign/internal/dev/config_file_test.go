package dev

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/setup"
	"countersign/policy"
)

func TestEditedConfigIsKeptAcrossStarts(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), 1000
	start := func(d *demo) string {
		port += 10
		url := func(n int) string { return fmt.Sprintf("http://127.0.0.1:%d", port+n) }
		d.dir, d.addresses = dir, addresses{Listen: url(0)[len("http://"):], API: url(0), Console: url(0), Slack: url(1), Upstream: url(2), Callback: url(3)}
		require.NoError(t, d.writePolicy())
		_, err := policy.LoadUnresolved(d.configPath())
		require.NoError(t, err)
		text, err := os.ReadFile(d.configPath())
		require.NoError(t, err)
		require.Contains(t, string(text), url(2), "the ports are those of this start")
		return string(text)
	}
	gated, err := setup.ParseUpstream("shop=http://127.0.0.1:9", "", func(string) string { return "" })
	require.NoError(t, err)
	require.Contains(t, start(&demo{gated: gated}), "shop-write")
	d := &demo{}
	text := start(d)
	require.NotContains(t, text, "shop-write", "an unedited file follows the flags")

	require.NoError(t, os.WriteFile(d.configPath(), []byte(text+"# my edit\n"), 0o600))
	require.Contains(t, start(&demo{}), "# my edit")
	for range 2 {
		text = start(&demo{gated: gated})
		require.Contains(t, text, "# my edit")
		require.Equal(t, 1, strings.Count(text, "shop-write"))
	}

	d = &demo{fresh: true}
	require.NotContains(t, start(d), "# my edit")
	kept, err := os.ReadFile(d.backup)
	require.NoError(t, err)
	require.Equal(t, text, string(kept))
}
