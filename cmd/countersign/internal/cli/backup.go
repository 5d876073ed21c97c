package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"countersign/cmd/countersign/internal/backup"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/embedded"
	"countersign/db/keys"
	"countersign/internal/text/termtext"
)

const toolsHelp = `It needs only the configuration's database and keys. Postgres's pg_dump and pg_restore must be
installed, in the server's version or a newer one.`

type backupCmd struct {
	policyFlags
	Out  string `help:"File to write. It must not exist." required:"" placeholder:"FILE"`
	Keys string `help:"Also write this archive of the keys and the configuration. It must not exist." placeholder:"FILE"`
}

// Help is shown below the flags.
func (backupCmd) Help() string {
	return `Writes a snapshot of the configured database, while the service runs or is stopped. It reads the
file back and compares it with the snapshot, and then lists everything else that a restore needs.
--keys archives the files on that list. Only you can read the archive. Keep it apart from the backup.

  countersign backup --out "countersign-$(date +%F).dump" --keys "keys-$(date +%F).tar"

The service's login is enough. A database that this release has not migrated yet needs its
administrator in MIGRATE_DATABASE_URL.

` + toolsHelp
}

// Run writes and checks the backup.
func (c backupCmd) Run(env environment) error {
	if c.Out == "-" {
		return usageError{errors.New("--out takes a file, because the backup is read back before it counts")}
	}
	if c.Keys == "-" || filepath.Clean(c.Keys) == filepath.Clean(c.Out) {
		return usageError{errors.New("--keys takes a file of its own")}
	}
	if _, err := os.Lstat(c.Keys); err == nil {
		return fmt.Errorf("%s exists, and a backup never overwrites a file", c.Keys)
	}
	in, storage, err := c.openStorage(env)
	if err != nil {
		return err
	}
	defer in.close()
	database, err := in.administered(env)
	if err != nil {
		return err
	}
	if storage.Invalid != nil {
		_, _ = fmt.Fprintf(env.stderr, "warning: serve would refuse the configuration; backing up %s anyway:\n%s\n", database.Service, termtext.Escape(storage.Invalid.Error()))
	}
	keysErr := storage.MissingKeys
	if keysErr == nil {
		keysErr = in.checkKeyset(env)
	}
	if keysErr != nil {
		_, _ = fmt.Fprintln(env.stderr, "warning: the configured keys may not work with this backup:", term.Line(keysErr.Error()))
	}
	contents, err := database.Write(env.ctx, c.Out)
	if err != nil {
		return err
	}
	giveOutput(c.Out)
	kept := storage.ToKeep(in.dir)
	if err := c.writeKeys(env, kept); err != nil {
		return fmt.Errorf("wrote and checked %s, but not the archive of keys: %w", c.Out, err)
	}
	_, err = fmt.Fprintf(env.stdout, "Wrote and checked %s: %s.\n\n%s", term.Line(c.Out), describeBackup(contents), describeKept(stdoutStyle(env), contents, kept, c.Keys))
	return err
}

func (c backupCmd) writeKeys(env environment, kept []service.Kept) error {
	if c.Keys == "" {
		return nil
	}
	path, _ := c.path(env) // it was loaded
	root, err := filepath.Abs(service.ConfigDir(path))
	if err != nil {
		return err
	}
	var files []string
	for _, k := range kept {
		if k.IsFile() {
			files = append(files, k.Where)
		}
	}
	if err := backup.WriteKeys(c.Keys, root, files); err != nil {
		return err
	}
	giveOutput(c.Keys)
	return nil
}

// loadStorage reads what the configuration says about the database and its keys, even if the rest has a mistake.
func (f policyFlags) loadStorage(env environment) (service.Storage, error) {
	path, err := f.path(env)
	if err != nil {
		return service.Storage{}, err
	}
	from := service.ConfigSource{Path: path, Getenv: env.getenv}
	return from.LoadStorage()
}

// openStorage is openOrCreate with loadStorage. It creates no database for an invalid configuration.
func (f policyFlags) openStorage(env environment) (*installation, service.Storage, error) {
	storage, err := f.loadStorage(env)
	if err != nil {
		return nil, storage, err
	}
	if storage.Invalid == nil {
		in, err := f.openOrCreate(env)
		return in, storage, err
	}
	in, err := databaseFlags{policyFlags: f}.find(env, storage.Config)
	if errors.Is(err, service.ErrNoDatabase) { // the mistake may have hidden it
		err = errors.Join(err, storage.Invalid)
	}
	return in, storage, err
}

// administered returns the database with its administrator. The service's login does if it owns the database.
func (in *installation) administered(env environment) (d backup.Database, err error) {
	if d.Service, err = backup.ParseAddress(in.url); err != nil {
		return d, usageError{err}
	}
	d.Admin, d.ProgramDirs = d.Service, embedded.ProgramDirs(env.getenv)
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
	return keys.CheckKeys(env.ctx, pool, box)
}
