package harness

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// PostgresPrograms returns the directory with the programs of a major version of Postgres. It skips the test if
// scripts/ensure-postgres-versions has not installed them.
func PostgresPrograms(tb testing.TB, major int) string {
	tb.Helper()
	cache := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	if os.Geteuid() == 0 {
		cache = "/var/cache"
	}
	dir := filepath.Join(cache, "countersign", fmt.Sprintf("postgresql-%d", major), "bin")
	if _, err := os.Stat(filepath.Join(dir, "pg_restore")); err != nil {
		tb.Skipf("SKIPPED, NOT TESTED: Postgres %d is not in %s; run scripts/ensure-postgres-versions", major, dir)
	}
	return dir
}
