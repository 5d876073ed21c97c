package main

import (
	"context"
	"os"
	"path/filepath"

	"countersign/db/dbtest"
	"countersign/test/harness"
)

// startStandby gives the database a synchronous standby, and returns when commits wait for it.
func (s *side) startStandby(ctx context.Context) (err error) {
	dir := filepath.Join(s.dir, "standby")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if s.standby, err = dbtest.StartStandby(ctx, s.postgres, harness.PostgresConfig(dir)); err != nil {
		return err
	}
	for _, sql := range []string{`ALTER SYSTEM SET synchronous_standby_names = '*'`, `SELECT pg_reload_conf()`} {
		if _, err := s.db.Exec(ctx, sql); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, harness.StartTimeout)
	defer cancel()
	return harness.Until(ctx, func() (attached bool, err error) {
		err = s.db.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`).Scan(&attached)
		return attached, err
	})
}
