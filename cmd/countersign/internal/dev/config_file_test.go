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
	start := func(p *demo) string {
		port += 10
		url := func(n int) string { return fmt.Sprintf("http://127.0.0.1:%d", port+n) }
		p.dir, p.addresses = dir, addresses{Listen: url(0)[len("http://"):], API: url(0), Console: url(0), Slack: url(1), Upstream: url(2), Callback: url(3)}
		require.NoError(t, p.writePolicy())
		_, err := policy.LoadUnresolved(p.configPath())
		require.NoError(t, err)
		text, err := os.ReadFile(p.configPath())
		require.NoError(t, err)
		require.Contains(t, string(text), url(2), "the ports are those of this start")
		return string(text)
	}
	gated, err := setup.ParseUpstream("shop=http://127.0.0.1:9", "", func(string) string { return "" })
	require.NoError(t, err)
	require.Contains(t, start(&demo{gated: gated}), "shop-write")
	p := &demo{}
	text := start(p)
	require.NotContains(t, text, "shop-write", "an unedited file follows the flags")

	require.NoError(t, os.WriteFile(p.configPath(), []byte(text+"# my edit\n"), 0o600))
	require.Contains(t, start(&demo{}), "# my edit")
	for range 2 {
		text = start(&demo{gated: gated})
		require.Contains(t, text, "# my edit")
		require.Equal(t, 1, strings.Count(text, "shop-write"))
	}

	p = &demo{fresh: true}
	require.NotContains(t, start(p), "# my edit")
	kept, err := os.ReadFile(p.backup)
	require.NoError(t, err)
	require.Equal(t, text, string(kept))
}
