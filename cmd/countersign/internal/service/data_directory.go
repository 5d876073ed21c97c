package service

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/cmd/countersign/internal/envfile"
	"countersign/db/embedded"
	"countersign/db/pgadmin"
	"countersign/internal/fileowner"
	"countersign/policy"
)

// startedMark is a file in init's folder. It outlives the data directory, and so shows that a database is missing.
const startedMark = "keys/.database"

// NewLogName returns a name for the audit log of a new installation. Witnesses tell logs apart by name.
func NewLogName() string { return "countersign/" + strings.ToLower(rand.Text()[:12]) }

// ConfigDir returns the directory of a configuration's files.
func ConfigDir(configPath string) string {
	if info, err := os.Stat(configPath); err == nil && info.IsDir() {
		return configPath
	}
	return filepath.Dir(configPath)
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// IsInitFolder reports whether init wrote the configuration's directory.
func IsInitFolder(configPath string) bool {
	dir := ConfigDir(configPath)
	return !missing(filepath.Join(dir, envfile.Name)) && !missing(filepath.Join(dir, "keys", "checkpoint.pub"))
}

// locateData lets the data directory move with the configuration. A relative data_dir is beside the configuration if it
// or its checkpoints exist there, and otherwise below the working directory. An earlier init wrote the absolute path of its
// folder's directory "data", which is gone after a move. A checkpoint file inside data_dir moves with it.
func locateData(config *policy.Config, configPath string) {
	written := config.Server.DataDir
	name := written
	if filepath.IsAbs(written) {
		if name = filepath.Base(written); name != "data" || !missing(written) || !IsInitFolder(configPath) {
			return
		}
	}
	beside, err := filepath.Abs(filepath.Join(ConfigDir(configPath), name))
	nothingBeside := missing(beside) && missing(CheckpointDir(beside))
	inWorkingDir := hasEmbedded(written) && !hasEmbedded(beside) && !IsInitFolder(configPath)
	if written == "" || err != nil || nothingBeside || inWorkingDir {
		return
	}
	config.Server.DataDir = beside
	if inside, err := filepath.Rel(written, config.Audit.Publish.File); err == nil && config.Audit.Publish.File != "" && filepath.IsLocal(inside) {
		config.Audit.Publish.File = filepath.Join(beside, inside)
	}
}

// checkNotCopied refuses a copy of init's folder whose absolute data_dir is still the original's. Either database could
// be the current one.
func checkNotCopied(config *policy.Config, configPath string) error {
	written, beside := config.Server.DataDir, filepath.Join(ConfigDir(configPath), "data")
	theirs, theirErr := os.Stat(written)
	ours, ourErr := os.Stat(beside)
	if theirErr == nil && ourErr == nil && !os.SameFile(theirs, ours) && filepath.IsAbs(written) &&
		IsInitFolder(configPath) && IsInitFolder(filepath.Dir(filepath.Clean(written))) && hasEmbedded(beside) {
		return fmt.Errorf("this folder has its own embedded database, but server.data_dir is %s, in another installation's folder. "+
			"To use this copy, set server.data_dir to data, and change audit.publish.file likewise. To use the other database, move %s away", written, beside)
	}
	return nil
}

func hasEmbedded(dir string) bool {
	found, _ := embedded.HasData(dir) // opening it reports the error
	return found
}

// MarkStarted records in init's folder that the installation has a database. A read-only folder gets no mark.
func MarkStarted(configPath string) {
	if path := filepath.Join(ConfigDir(configPath), startedMark); IsInitFolder(configPath) && missing(path) {
		_ = os.WriteFile(path, []byte("These keys belong to a database. While this file exists, serve does not create an empty one.\n"), 0o600)
		fileowner.Inherit(path)
	}
}

// CheckFirstStart returns the error with which serve would refuse to create the embedded database, or nil.
func CheckFirstStart(configPath string, config *policy.Config) error {
	if config.Server.DataDir == "" {
		return nil // a machine that only checks the configuration has none of the data
	}
	return checkNeverStarted(configPath, config, config.Server.DataDir)
}

// checkNeverStarted fails if there are traces of an earlier database.
func checkNeverStarted(configPath string, config *policy.Config, dir string) error {
	checkpoints := CheckpointFilesOf(config, dir).Used()
	mark := filepath.Join(ConfigDir(configPath), startedMark)
	var trace string
	switch {
	case checkpoints != "":
		trace = checkpoints + " has its checkpoints"
	case IsInitFolder(configPath) && !missing(mark):
		trace = mark + " says so"
	case IsInitFolder(configPath) && filepath.IsAbs(dir) && missing(dir):
		trace = "init created that directory"
	default:
		return nil
	}
	return fmt.Errorf("there is no database in %s, but this installation had one: %s. Nothing was changed. Correct server.data_dir, "+
		"set DATABASE_URL, or run countersign restore. To start again without the data, run countersign init in a new folder", dir, trace)
}

// checkDataMoved refuses an unused external database while init's folder has an embedded one.
func checkDataMoved(ctx context.Context, configPath string, config *policy.Config, url string) error {
	if dir := config.Server.DataDir; IsInitFolder(configPath) && hasEmbedded(dir) && isUnused(ctx, url) {
		return fmt.Errorf("the configured database is empty, and this installation's data is in the embedded database in %s. "+
			"Move it with countersign backup and countersign restore (docs/reference/recovery.md), or remove DATABASE_URL", dir)
	}
	return nil
}

// CheckNotEmptied refuses a database without a schema if the checkpoint file shows that the installation had data.
func CheckNotEmptied(ctx context.Context, config *policy.Config, url string) error {
	if file := CheckpointFilesOf(config, "").Used(); file != "" && isEmpty(ctx, url) {
		return fmt.Errorf("the database is empty, but this installation had data: %s has its checkpoints. Nothing was changed. "+
			"Run countersign restore. To start again without the data, run countersign init in a new folder", file)
	}
	return nil
}

// isEmpty reports whether a database has no schema.
func isEmpty(ctx context.Context, url string) bool {
	return ask(ctx, url, func(ctx context.Context, conn *pgx.Conn) bool {
		version, err := pgadmin.SchemaVersion(ctx, conn)
		return err == nil && version == 0
	})
}

// isUnused reports whether no service has run on a migrated database.
func isUnused(ctx context.Context, url string) bool {
	return ask(ctx, url, func(ctx context.Context, conn *pgx.Conn) (unused bool) {
		return conn.QueryRow(ctx, `SELECT NOT EXISTS (SELECT FROM audit_keys)`).Scan(&unused) == nil && unused
	})
}

// ask returns false if it cannot connect. The service's own connections then report why.
func ask(ctx context.Context, url string, question func(context.Context, *pgx.Conn) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	conn, err := pgadmin.Connect(ctx, url)
	if err != nil {
		return false
	}
	defer conn.Close(ctx) //nolint:errcheck // only read
	return question(ctx, conn)
}
