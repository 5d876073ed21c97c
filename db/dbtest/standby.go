package dbtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/jackc/pgx/v5"

	"countersign/db/embedded"
)

// Standby starts a standby of this cluster. It is read-only until pg_promote() is called.
func (c *Cluster) Standby(ctx context.Context) (*Cluster, error) {
	dir, err := os.MkdirTemp(clusterParent(), "countersign-standby-")
	if err != nil {
		return nil, fmt.Errorf("create standby directory: %w", err)
	}
	db, err := StartStandby(ctx, c.db, embedded.Config{
		Dir: dir, Fast: true, Throwaway: true, MaxConnections: clusterConnections, Logger: slog.New(slog.DiscardHandler), Getenv: testEnv,
	})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &Cluster{db: db, dir: dir}, nil
}

// StartStandby copies a running server into config.Dir, which must be empty, and starts the copy as its standby.
// config.MaxConnections must be at least the primary's.
func StartStandby(ctx context.Context, primary *embedded.Database, config embedded.Config) (*embedded.Database, error) {
	if err := os.Chmod(config.Dir, 0o711); err != nil { //nolint:gosec // as root, the server's account must be able to enter
		return nil, fmt.Errorf("open standby directory: %w", err)
	}
	conn, err := pgx.Connect(ctx, primary.URL.Reveal())
	if err != nil {
		return nil, fmt.Errorf("connect to the primary: %w", err)
	}
	defer conn.Close(ctx) //nolint:errcheck // only read
	var programs, data string
	if err := conn.QueryRow(ctx, `SELECT setting, current_setting('data_directory') FROM pg_config WHERE name = 'BINDIR'`).Scan(&programs, &data); err != nil {
		return nil, fmt.Errorf("read the primary's directories: %w", err)
	}
	from, to := filepath.Dir(data), filepath.Join(config.Dir, "pg"+strconv.Itoa(primary.Major))
	if err := os.MkdirAll(to, 0o700); err != nil {
		return nil, fmt.Errorf("create standby directory: %w", err)
	}
	//nolint:gosec // the programs of the server itself
	out, err := exec.CommandContext(ctx, filepath.Join(programs, "pg_basebackup"),
		"-d", primary.URL.Reveal(), "-D", filepath.Join(to, "data"), "--write-recovery-conf", "--checkpoint=fast", "--no-sync").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("copy the primary: %w: %s", err, out)
	}
	// The standby has the primary's password and file owner.
	if out, err := exec.CommandContext(ctx, "cp", filepath.Join(from, "password"), to).CombinedOutput(); err != nil { //nolint:gosec // our own directories
		return nil, fmt.Errorf("copy the password: %w: %s", err, out)
	}
	if out, err := exec.CommandContext(ctx, "chown", "-R", "--reference="+from, to).CombinedOutput(); err != nil { //nolint:gosec // likewise
		return nil, fmt.Errorf("set the owner of the standby's files: %w: %s", err, out)
	}
	return embedded.Start(ctx, config)
}
