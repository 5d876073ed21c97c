package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/jackc/pgx/v5"

	"countersign/db/embedded"
)

// Recover makes a point-in-time recovery, and returns the new server once it accepts writes. backup is the directory of
// a stopped standby, which serves as the base backup. The WAL comes from the stopped server in source, which must have
// kept it. point is a name that was given to pg_create_restore_point.
func Recover(ctx context.Context, backup, source, point string) (*embedded.Database, error) {
	data, _ := filepath.Glob(filepath.Join(backup, "pg*", "data"))
	wal, _ := filepath.Glob(filepath.Join(source, "pg*", "data", "pg_wal"))
	if len(data) != 1 || len(wal) != 1 {
		return nil, fmt.Errorf("%s and %s must each have one database", backup, source)
	}
	if err := os.Rename(filepath.Join(data[0], "standby.signal"), filepath.Join(data[0], "recovery.signal")); err != nil {
		return nil, err
	}
	settings := fmt.Sprintf("restore_command = 'cp %s/%%f %%p'\nrecovery_target_name = '%s'\nrecovery_target_action = 'promote'\n", wal[0], point)
	if err := os.WriteFile(filepath.Join(data[0], "postgresql.auto.conf"), []byte(settings), 0o600); err != nil {
		return nil, err
	}
	server, err := embedded.Start(ctx, PostgresConfig(backup))
	if err != nil {
		return nil, err
	}
	if err := finishRecovery(ctx, server); err != nil {
		return nil, errors.Join(err, server.Stop(ctx))
	}
	return server, nil
}

// finishRecovery waits for the promotion. It then removes the target, which a standby of this server would inherit.
func finishRecovery(ctx context.Context, server *embedded.Database) error {
	conn, err := pgx.Connect(ctx, server.URL.Reveal())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	err = Until(ctx, func() (done bool, err error) {
		err = conn.QueryRow(ctx, `SELECT NOT pg_is_in_recovery()`).Scan(&done)
		return done, err
	})
	if err == nil {
		_, err = conn.Exec(ctx, `ALTER SYSTEM RESET ALL`)
	}
	return err
}
