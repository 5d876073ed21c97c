package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"countersign/cmd/countersign/internal/backup"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/setup"
	"countersign/cmd/countersign/internal/term"
	"countersign/db"
	"countersign/db/embedded"
	"countersign/ledger"
	"countersign/migrations"
	"countersign/policy"
)

const toolsHelp = `pg_dump and pg_restore must be installed, in the server's version or a newer one.`

type backupCmd struct {
	policyFlags
	Out string `help:"File to write. It must not exist." required:"" placeholder:"FILE"`
}

// Help is shown below the flags.
func (backupCmd) Help() string {
	return `Writes a snapshot of the configured database, while the service runs or is stopped. It reads the
file back and compares it with the snapshot, and then lists the keys that a restore needs.

  countersign backup --out "countersign-$(date +%F).dump"

The service's login is enough. A database that this release has not migrated yet needs its
administrator in MIGRATE_DATABASE_URL.

` + toolsHelp
}

// Run writes and checks the backup.
func (c backupCmd) Run(env environment) error {
	if c.Out == "-" {
		return usageError{errors.New("--out takes a file, because the backup is read back before it counts")}
	}
	in, err := c.openOrCreate(env)
	if err != nil {
		return err
	}
	defer in.close()
	database, err := in.administered(env)
	if err != nil {
		return err
	}
	if err := in.checkKeyset(env); err != nil {
		_, _ = fmt.Fprintln(env.stderr, "warning: the configured keyset may not decrypt this backup:", term.Line(err.Error()))
	}
	contents, err := database.Write(env.ctx, c.Out)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.stdout, "Wrote and checked %s: %s.\n\nThe backup has no keys. Keep a copy of these, apart from the backup:\n\n%s\n"+
		"Without the keyset, the calls and results in the backup cannot be read. Keep the configuration too.\n",
		term.Line(c.Out), describeBackup(contents), term.Columns("  ", in.keysToKeep(), nil))
	return err
}

func describeBackup(c backup.Contents) string {
	return fmt.Sprintf("%s, %s, schema %d", term.Plural(int(c.Tickets), "ticket", "tickets"), term.Plural(int(c.Events), "audit event", "audit events"), c.Schema)
}

// administered returns the database with its administrator. The service's login does if it owns the database.
func (in *installation) administered(env environment) (d backup.Database, err error) {
	if d.Service, err = backup.ParseAddress(in.url); err != nil {
		return d, usageError{err}
	}
	d.Admin, d.Getenv = d.Service, env.getenv
	if admin := env.getenv("MIGRATE_DATABASE_URL"); admin != "" && in.dir == "" {
		if d.Admin, err = backup.ParseAddress(admin); err != nil {
			return d, usageError{fmt.Errorf("MIGRATE_DATABASE_URL: %w", err)}
		}
	}
	return d, nil
}

// checkKeyset checks that the configured keyset decrypts the database.
func (in *installation) checkKeyset(env environment) error {
	box, err := in.keyset(env)
	if err != nil {
		return err
	}
	pool, err := in.pool(env)
	if err != nil {
		return err
	}
	return db.CheckKeys(env.ctx, pool, box)
}

// keysToKeep lists each key's setting and where the key is.
func (in *installation) keysToKeep() (rows [][]string) {
	for _, key := range []struct {
		setting   string
		secret    policy.Secret
		generated string // in the embedded database's directory
	}{
		{"encryption.keyset", in.config.Encryption.Keyset, "keyset.json"},
		{"audit.event_key", in.config.Audit.EventKey, "audit-event.key"},
		{"audit.checkpoint_key", in.config.Audit.CheckpointKey, "audit-checkpoint.key"},
	} {
		where := strings.TrimPrefix(key.secret.Ref(), "file:")
		if where == "" && in.dir != "" {
			where = filepath.Join(in.dir, key.generated)
		}
		rows = append(rows, []string{key.setting, term.Line(cmp.Or(where, "(not in this configuration)"))})
	}
	return rows
}

type restoreCmd struct {
	policyFlags
	File   string `arg:"" help:"File that countersign backup wrote."`
	Latest bool   `help:"The service was stopped before this backup and has not run since, as in a move to another Postgres. Calls are then not stopped."`
}

// Help is shown below the flags.
func (restoreCmd) Help() string {
	return `Loads a backup into the configured database, which must be missing or empty, and not in use. It
creates the database, the roles and the service's login. It does not migrate.

A backup lacks the calls that were sent after it. So no call is sent until you have checked the
upstreams and run countersign audit continue. Calls that the backup has as approved are not sent
again.

  countersign restore countersign-2026-03-01.dump

To move from the embedded database to another Postgres, stop the service and back up. Then add
DATABASE_URL to countersign.env, with a new login and password, and restore with --latest.

A Postgres of your own needs the administrator that you gave to init, or the login that migrates.
Set MIGRATE_DATABASE_URL, or give the URL when the command asks for it on a terminal.

` + toolsHelp
}

// Run restores the backup, and says what to do next.
func (c restoreCmd) Run(env environment) error {
	if !isFile(c.File) {
		return usageError{fmt.Errorf("%s is not a file", c.File)}
	}
	in, err := c.destination(env)
	if err != nil {
		return err
	}
	defer in.close()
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
	for _, note := range restored.Notes {
		_, _ = fmt.Fprintln(env.stderr, term.Line(note))
	}
	_, err = fmt.Fprintf(env.stdout, "Restored %s.\n\n%s", describeBackup(restored.Contents), nextAfterRestore(in, restored))
	return err
}

// accept refuses a backup that the keyset cannot decrypt, and with --latest one that is older than the checkpoint file.
func (c restoreCmd) accept(env environment, in *installation, contents backup.Contents) error {
	box, err := in.keyset(env)
	if err != nil {
		return err
	}
	if db.CheckTestValues(box, contents.KeyTests) != nil {
		return fmt.Errorf("the configured keyset cannot decrypt %s, and nothing was restored. Choose a backup of this installation, "+
			"or put back the keys that were kept with the backup", c.File)
	}
	if !c.Latest {
		return nil
	}
	keys, err := in.keys(env)
	if err != nil || keys.File == "" {
		return err
	}
	last, _, err := ledger.NewFile(keys.File).Last(keys.LogKey)
	if err == nil && last.Size > contents.Events {
		err = fmt.Errorf("%s is not the latest backup: it has %d audit events, and %s covers %d. Nothing was restored. "+
			"Stop the service and back up again, or restore without --latest", c.File, contents.Events, keys.File, last.Size)
	}
	return err
}

// askAdministrator asks for MIGRATE_DATABASE_URL on a terminal, if it is not set. It returns "" without an answer.
func askAdministrator(env environment, database string) string {
	if env.getenv("MIGRATE_DATABASE_URL") != "" {
		return ""
	}
	answer, _ := setup.AskSecret(env.ctx, env.stdin, env.stderr, "Postgres administrator's URL, as in postgres://admin:password@host/"+database)
	return answer // after Ctrl-C, the caller reports the missing privilege
}

// destination finds the configured database. It creates the embedded one if that is missing.
func (c restoreCmd) destination(env environment) (*installation, error) {
	config, err := c.loadWithSecrets(env)
	if err != nil {
		return nil, err
	}
	in := &installation{config: config, url: service.DatabaseURL(config, env.getenv)}
	if in.url != "" {
		return in, service.CheckKeys(env.ctx, config, env.getenv)
	}
	if in.dir, err = service.EmbeddedDir(config.Server.DataDir, env.getenv); err != nil {
		return nil, err
	}
	pg, err := embedded.Start(env.ctx, embedded.Config{Dir: in.dir, Getenv: env.getenv, Logger: slog.New(slog.DiscardHandler)})
	if errors.Is(err, embedded.ErrInUse) {
		return nil, errors.New("the embedded database is in use, and nothing was changed. Stop the service first")
	}
	if err != nil {
		return nil, err
	}
	path, _ := c.path(env) // it was loaded
	service.MarkStarted(path)
	in.url, in.cleanups = pg.URL.Reveal(), []func(){func() { _ = pg.Stop(context.WithoutCancel(env.ctx)) }} // the next start recovers it
	return in, nil
}

func nextAfterRestore(in *installation, r backup.Restored) (text string) {
	if r.Schema < migrations.Latest {
		text = fmt.Sprintf("This build needs schema %d. Run countersign migrate, or use the release that wrote the backup.\n", migrations.Latest)
	}
	if in.dir == "" && in.config.Audit.Publish.File == "" {
		text += "Set audit.publish.file, so that a later failover is detected. The embedded database used audit-checkpoints.txt in its directory.\n"
	}
	if !r.Stopped {
		return text + "Start the service. Do not start the old database's service again: both would send the same calls.\n"
	}
	return text + `Calls are stopped, because the backup lacks those that were sent after it.

  1. Start the service.
  2. Cancel or deny each open ticket whose call an upstream has already received.
  3. Run: countersign audit continue --reason "what happened"

Calls that the backup has as approved are not sent again. docs/operations.md has the details.
`
}
