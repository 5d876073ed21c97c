package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
)

const oldBackup = "released.dump"

// keepBackup has the stopped release write a backup. rows are what an auditor saw at that moment.
func (u *upgrade) keepBackup(ctx context.Context, rows map[string]any) error {
	if !u.release.hasRuns() {
		return nil
	}
	u.backedUp = rows
	_, err := u.builds.released.run(ctx, u.env, "backup", "--config", u.config, "--out", u.file(oldBackup))
	return err
}

// checkBackup has the current build restore the release's backup on a new Postgres, and migrate it.
// An auditor must find the same rows there, and a log that agrees with the release's receipt.
func (u *upgrade) checkBackup(ctx context.Context) error {
	if u.backedUp == nil {
		return nil
	}
	dir := u.file("restored")
	if err := os.Mkdir(dir, 0o711); err != nil { // Postgres may run as another user
		return err
	}
	restored, err := newEmptyDatabase(ctx, dir)
	if err != nil {
		return err
	}
	defer restored.stop()
	config := filepath.Join(dir, "countersign.yaml") // another machine, without the newer checkpoints
	if err := os.Link(u.config, config); err != nil {
		return err
	}
	current := u.builds.current
	env := slices.Concat(u.env, []string{"DATABASE_URL=" + restored.url("gate"), "MIGRATE_DATABASE_URL=" + restored.url("migrator")})
	if _, err := current.run(ctx, env, "restore", "--config", config, "--latest", u.file(oldBackup)); err != nil {
		return err
	}
	if err := restored.addLogin(ctx, "auditor", "countersign_auditor"); err != nil {
		return err
	}
	if err := restored.migrate(ctx, current, "--login", "gate", "--login", "auditor"); err != nil {
		return err
	}
	rows, err := restored.viewRows(ctx, u.release)
	if err != nil {
		return err
	}
	if err := asError(lost("audit", u.backedUp, rows)); err != nil {
		return err
	}
	if _, err := current.run(ctx, env, "audit", "export", "--config", config, "--out", u.file("restored.tar")); err != nil {
		return err
	}
	return u.verify(ctx, "restored.tar")
}
