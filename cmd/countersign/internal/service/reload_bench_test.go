package service

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// largeConfig has 2,000 people and 500 rules. The limit of each rule's condition is its number plus edit.
func largeConfig(edit int) []byte {
	var b strings.Builder
	b.WriteString(strings.Split(minimalConfig, "rules:")[0] + "people:\n")
	for i := range 2000 {
		fmt.Fprintf(&b, "  - {name: p%d, slack: U0P%[1]d, email: p%[1]d@example.com}\n", i)
	}
	b.WriteString("groups:\n")
	for i := range 100 {
		fmt.Fprintf(&b, "  - {name: g%d, members: [p%d", i, 20*i)
		for j := 1; j < 20; j++ {
			fmt.Fprintf(&b, ", p%d", 20*i+j)
		}
		b.WriteString("]}\n")
	}
	b.WriteString("rules:\n")
	for i := range 500 {
		fmt.Fprintf(&b, "  - {name: r%d, match: {upstream: billing, path: /things%[1]d, when: body.amount > %d}, summary: {title: \"Pay {{ body.amount }}\"}, "+
			"stages: [{name: team, need: [{from: [g%d], approvals: 2}]}]}\n", i, i+edit, i%100)
		edit = 0
	}
	return []byte(b.String())
}

// BenchmarkReload compares a reload that stores a new version with loading the files alone, which is less than release
// 0.5.0 did.
func BenchmarkReload(b *testing.B) {
	pool := dbtest.Pool(b)
	store, path := dbtest.Store(b, pool, &dbtest.Outbox{}), filepath.Join(b.TempDir(), "countersign.yaml")
	source := ConfigSource{Path: path, Getenv: func(string) string { return "" }}
	versions := &versionRecorder{store: store, key: []byte("key"), log: slog.Default(), settings: []byte("{}")}
	var loading, recording time.Duration
	for edit := 0; b.Loop(); edit++ {
		require.NoError(b, os.WriteFile(path, largeConfig(edit), 0o600))
		began := b.Elapsed()
		config, err := source.Load()
		require.NoError(b, err)
		loaded := b.Elapsed()
		_, err = versions.reloaded(config, map[string]any{})
		require.NoError(b, err)
		versions.flush(b.Context())
		loading, recording = loading+loaded-began, recording+b.Elapsed()-loaded
	}
	require.Empty(b, versions.pending)
	var stored float64
	require.NoError(b, pool.QueryRow(b.Context(), `SELECT avg(pg_column_size(settings)) FROM config_versions`).Scan(&stored))
	b.ReportMetric(float64(loading+recording)/float64(loading), "ratio")
	b.ReportMetric(float64(len(versions.settings)), "JSON-bytes")
	b.ReportMetric(stored, "stored-bytes")
}

func TestMain(m *testing.M) { dbtest.Main(m) }
