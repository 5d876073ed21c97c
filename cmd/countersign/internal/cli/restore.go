package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"countersign/audit"
	"countersign/cmd/countersign/internal/backup"
	"countersign/cmd/countersign/internal/logkey"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/setup"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/embedded"
	"countersign/db/keys"
	"countersign/internal/fileowner"
	"countersign/internal/text/termtext"
	"countersign/policy"
)

type restoreCmd struct {
	policyFlags
	File       string `arg:"" optional:"" help:"File that countersign backup wrote."`
	Keys       string `help:"Archive from countersign backup --keys. It is unpacked in the configuration's folder, and the result is verified." placeholder:"FILE"`
	Checkpoint string `help:"File with the newest checkpoint that you can find, such as an auditor's." placeholder:"FILE"`
	InPlace    bool   `help:"Load nothing: only stop calls, for a database that was recovered with other tools. Needs --reason."`
	Reason     string `help:"With --in-place, what happened." placeholder:"TEXT"`
	Latest     bool   `help:"The service was stopped before this backup and has not run since, as in a move to another Postgres. Calls are then not stopped."`
}

// Help is shown below the flags.
func (restoreCmd) Help() string {
	return `Loads a backup into the configured database, which must be missing or empty, and not in use. It
creates the database, the roles and the service's login. It does not migrate.

A backup lacks what happened after it. So no call is sent until you have checked the upstreams and
run countersign audit continue. Nothing in the backup is sent until a person has decided again. That
includes scheduled and idempotent calls, grants and runs. The command lists them.

  countersign restore countersign-2026-03-01.dump --keys keys-2026-03-01.tar --checkpoint auditor.txt

Run that in an empty folder. It overwrites no file. If the keys are already in place, leave out --keys.

After a point-in-time recovery or a snapshot, tell Countersign, if you can before the service starts:

  countersign restore --in-place --reason "recovered to 09:30"

To move from the embedded database to another Postgres, stop the service and back up. Then add
DATABASE_URL to countersign.env, with a new login and password, and restore with --latest.

A Postgres of your own needs the administrator that you gave to init, or the login that migrates.
Set MIGRATE_DATABASE_URL, or give the URL when the command asks for it on a terminal.

` + toolsHelp
}

// Run restores the backup, and says what to do next.
func (c restoreCmd) Run(env environment) error {
	if err := c.checkFlags(); err != nil {
		return usageError{err}
	}
	if c.InPlace {
		return c.stopInPlace(env)
	}
	env, err := c.unpackKeys(env)
	if err != nil {
		return err
	}
	return c.load(env)
}

// load loads the backup into the configured database.
func (c restoreCmd) load(env environment) error {
	storage, err := c.loadStorage(env)
	if err != nil {
		return err
	}
	in, created, err := c.destination(env, storage)
	if err != nil {
		return err
	}
	defer func() {
		in.close()
		if created != "" { // serve would prefer this empty database to the one that the operator puts back
			if err := os.RemoveAll(created); err != nil {
				_, _ = fmt.Fprintf(env.stderr, "warning: %s. Remove the unused directory %s before you start the service\n", term.Line(err.Error()), term.Line(created))
			}
		}
	}()
	database, err := in.administered(env)
	if err != nil {
		return err
	}
	accept := func(contents backup.Contents) error { return c.accept(env, in, contents) }
	restored, err := database.Restore(env.ctx, c.File, c.Latest, accept)
	if errors.Is(err, backup.ErrPrivileges) && in.dir == "" {
		if admin := askAdministrator(env, database.Service.Database()); admin != "" {
			if database.Admin, err = backup.ParseAddress(admin); err == nil {
				restored, err = database.Restore(env.ctx, c.File, c.Latest, accept)
			}
		}
	}
	switch {
	case errors.Is(err, backup.ErrNotEmpty) && in.dir != "":
		return fmt.Errorf("the embedded database %w. Move the directory pg* out of %s, keep the other files there, and restore again", backup.ErrNotEmpty, in.dir)
	case errors.Is(err, backup.ErrNotEmpty):
		return fmt.Errorf("%w. Rename or drop it, or name a new database in DATABASE_URL", err)
	case err != nil:
		return err
	}
	created = "" // it has the restored data now
	warnings, otherKey := in.auditWarnings(env, restored.Contents)
	inaccessible := storage.AccessWarnings(env.ctx)
	for _, w := range inaccessible {
		warnings = append(warnings, "warning: "+w.String())
	}
	for _, note := range append(restored.Notes, warnings...) {
		_, _ = fmt.Fprintln(env.stderr, term.Line(note))
	}
	if storage.Invalid != nil {
		_, _ = fmt.Fprintf(env.stderr, "warning: the service will not start until you correct this:\n%s\n", termtext.Escape(storage.Invalid.Error()))
	}
	_, _ = fmt.Fprintf(env.stdout, "Restored %s.\n\n", describeBackup(restored.Contents))
	if err := c.verify(env, in, restored); err != nil {
		return err
	}
	_, err = fmt.Fprint(env.stdout, nextAfterRestore(stdoutStyle(env), restored, startStep(otherKey, storage.Invalid != nil, len(inaccessible) > 0)))
	return err
}

func (c restoreCmd) checkFlags() error {
	switch {
	case c.InPlace && (c.File != "" || c.Keys != "" || c.Checkpoint != "" || c.Latest):
		return errors.New("--in-place loads nothing, so it takes no backup, --keys, --checkpoint or --latest")
	case c.InPlace != (strings.TrimSpace(c.Reason) != ""):
		return errors.New("--in-place and --reason go together")
	case !c.InPlace && c.File == "":
		return errors.New("name a backup, or give --in-place for a database that was recovered with other tools")
	}
	for _, path := range []string{c.File, c.Keys, c.Checkpoint} {
		if path != "" && !isFile(path) {
			return fmt.Errorf("%s is not a file", path)
		}
	}
	return nil
}

// stopInPlace records a restore stop. It needs only the database's address.
func (c restoreCmd) stopInPlace(env environment) error {
	storage, err := c.loadStorage(env)
	if err != nil {
		return err
	}
	in, err := databaseFlags{policyFlags: c.policyFlags}.find(env, storage.Config)
	if err != nil {
		return err
	}
	defer in.close()
	pool, err := in.pool(env)
	if err != nil {
		return err
	}
	restored, err := backup.StopInPlace(env.ctx, pool, c.Reason)
	if err != nil {
		return fmt.Errorf("calls may not be stopped, so run this again: %w", err)
	}
	_, err = fmt.Fprint(env.stdout, nextAfterRestore(stdoutStyle(env), restored, "Start the service, unless it is running."))
	return err
}

// accept refuses a backup that the keyset cannot decrypt, and with --latest one that is older than the checkpoint file. It
// adds --checkpoint to that file.
func (c restoreCmd) accept(env environment, in *installation, contents backup.Contents) error {
	box, err := in.keyset(env)
	if err != nil {
		return err
	}
	if keys.CheckTestValues(box, contents.KeyTests) != nil {
		return fmt.Errorf("the configured keyset cannot decrypt %s, and nothing was restored. Choose a backup of this installation, "+
			"or put back the keys that were kept with the backup", c.File)
	}
	if !c.Latest && c.Checkpoint == "" {
		return nil
	}
	keys, err := in.keys(env)
	if err == nil && keys.Files.Current == "" && c.Checkpoint != "" {
		err = errors.New("nothing was restored, because --checkpoint needs audit.publish.file")
	}
	if err != nil || keys.Files.Current == "" {
		return err
	}
	file, key := keys.Files.Ledger(), keys.LogKey.WithFormer(contents.Continuations)
	if c.Checkpoint != "" {
		if err := file.Adopt(env.ctx, c.Checkpoint, key); err != nil {
			return fmt.Errorf("nothing was restored: %w", err)
		}
	}
	if !c.Latest {
		return nil
	}
	last, _, err := file.Last(key)
	if err == nil && last.Size > contents.Events {
		err = fmt.Errorf("%s is not the latest backup: it has %d audit events, and %s covers %d. Nothing was restored. "+
			"Stop the service and back up again, or restore without --latest", c.File, contents.Events, keys.Files.Used(), last.Size)
	}
	return err
}

// auditWarnings names what the restored audit log lacks. Neither is a reason to refuse the restore, because it may be lost.
func (in *installation) auditWarnings(env environment, contents backup.Contents) (warnings []string, otherKey bool) {
	keys, err := in.keys(env)
	if err != nil {
		return []string{"warning: " + err.Error()}, false
	}
	if contents.Checkpoint == "" || keys.Checkpoint == nil {
		return nil, false
	}
	if _, err := audit.OpenAnyCheckpoint(contents.Checkpoint, keys.LogKey.WithFormer(contents.Continuations)); err != nil {
		warnings = append(warnings, fmt.Sprintf("warning: %v, so the service will not start. %s", logkey.ErrOtherKey, logkey.Remedy))
		otherKey = true
	}
	if keys.Files.Used() == "" {
		warnings = append(warnings, fmt.Sprintf("warning: the checkpoint file %s is missing. Put back its newest copy, or an auditor's newest "+
			"checkpoint, before you start the service. Otherwise an auditor's check can fail with log_truncated", keys.Files.Current))
	}
	return warnings, otherKey
}

// askAdministrator asks for MIGRATE_DATABASE_URL on a terminal, if it is not set. It returns "" without an answer.
func askAdministrator(env environment, database string) string {
	if env.getenv("MIGRATE_DATABASE_URL") != "" {
		return ""
	}
	answer, _ := setup.AskSecret(env.ctx, env.stdin, env.stderr, "Postgres administrator's URL, as in postgres://admin:password@host/"+database)
	return answer // after Ctrl-C, the caller reports the missing privilege
}

// destination finds the configured database. It creates the embedded one if that is missing, and then returns its
// directory as created.
func (c restoreCmd) destination(env environment, storage service.Storage) (_ *installation, created string, err error) {
	if storage.MissingKeys != nil {
		return nil, "", fmt.Errorf("nothing was restored, because a key is missing: %w. Put back what countersign backup said to keep", storage.MissingKeys)
	}
	config := storage.Config
	path, _ := c.path(env) // it was loaded
	in := &installation{config: config, url: service.DatabaseURL(config, env.getenv)}
	if err := makeDataDirs(config, service.ConfigDir(path), in.url == ""); err != nil {
		return nil, "", fmt.Errorf("nothing was restored: %w", err)
	}
	if in.url != "" {
		return in, "", service.CheckKeys(env.ctx, config, env.getenv)
	}
	if in.dir, err = service.EmbeddedDir(config.Server.DataDir, env.getenv); err != nil {
		return nil, "", err
	}
	if lacking := storage.MissingGenerated(in.dir); len(lacking) > 0 { // loading the keys would generate new ones
		return nil, "", fmt.Errorf("nothing was restored, because a key is missing: %s. Put back what countersign backup said to keep", strings.Join(lacking, ", "))
	}
	pg, err := embedded.Start(env.ctx, embedded.Config{Dir: in.dir, Getenv: env.getenv, Logger: slog.New(slog.DiscardHandler)})
	if errors.Is(err, embedded.ErrInUse) {
		return nil, "", errors.New("the embedded database is in use, and nothing was changed. Stop the service first")
	}
	if err != nil {
		return nil, "", err
	}
	service.MarkStarted(path)
	in.url, in.cleanups = pg.URL.Reveal(), []func(){func() { _ = pg.Stop(context.WithoutCancel(env.ctx)) }} // the next start recovers it
	if pg.FirstStart {
		created = filepath.Join(pg.Dir, "pg"+strconv.Itoa(pg.Major))
	}
	return in, created, nil
}

// makeDataDirs has root create the service's directories for the folder's owner. The files in them then inherit that owner.
func makeDataDirs(config *policy.Config, folder string, isEmbedded bool) error {
	if _, ok := fileowner.Other(folder); !ok {
		return nil
	}
	checkpoints := config.Audit.Publish.File
	if isEmbedded {
		checkpoints = service.CheckpointFilesOf(config, config.Server.DataDir).Current
	}
	return errors.Join(fileowner.MkdirAll(config.Server.DataDir, 0o711, folder), fileowner.MkdirAll(filepath.Dir(checkpoints), 0o755, folder))
}
