package cli

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"countersign/cmd/countersign/internal/backup"
	"countersign/cmd/countersign/internal/doctor"
	"countersign/cmd/countersign/internal/envfile"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/setup"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/fileowner"
	"countersign/migrations"
	"countersign/policy/configschema"
)

// unpackKeys unpacks --keys, and returns the environment with the configuration and the variables that it had.
func (c restoreCmd) unpackKeys(env environment) (environment, error) {
	if c.Keys == "" {
		return env, nil
	}
	path := cmp.Or(c.Config, env.getenv("COUNTERSIGN_CONFIG"), setup.ConfigFile)
	root := service.ConfigDir(path)
	if ext := filepath.Ext(path); ext != ".yaml" && ext != ".yml" && !isFile(path) { // a directory, which may not exist yet
		root = path
	}
	notes, err := backup.UnpackKeys(c.Keys, root)
	for _, note := range notes {
		_, _ = fmt.Fprintln(env.stderr, term.Line(note))
	}
	if err != nil {
		return env, err
	}
	_, _ = fmt.Fprintln(env.stderr, term.Line("unpacked "+c.Keys+". Its files stay if the restore fails, so try another archive in another folder"))
	if _, err := os.Stat(path); err != nil {
		return env, usageError{fmt.Errorf("%s has no %s. Run this again, and name the configuration with --config", c.Keys, path)}
	}
	writeNamedSchema(path)
	file, err := envfile.Open(envfile.PathFor(path), env.getenv)
	if err != nil {
		return env, err
	}
	env.getenv = func(name string) string {
		if name == "COUNTERSIGN_CONFIG" {
			return path
		}
		return file.Getenv(name)
	}
	return env, nil
}

// writeNamedSchema writes the schema that a configuration's comment names. An archive lacks it.
func writeNamedSchema(path string) {
	if !isFile(path) {
		path = filepath.Join(path, setup.ConfigFile)
	}
	text, _ := readUpTo(environment{}, path, 1<<20) // loading it reports an error
	schema := filepath.Join(filepath.Dir(path), configschema.FileName)
	if strings.Contains(text, configschema.FileName) && !isFile(schema) {
		_ = os.WriteFile(schema, []byte(configschema.JSON), 0o644) //nolint:gosec // it has no secret, and only editors miss it
		fileowner.Inherit(schema)
	}
}

// verify checks every restored ticket and the audit log with the unpacked keys.
func (c restoreCmd) verify(env environment, in *installation, r backup.Restored) error {
	if c.Keys == "" {
		return nil
	}
	if r.Schema < migrations.Latest {
		_, err := fmt.Fprintln(env.stdout, "This build cannot verify an earlier schema. After migrating, run countersign doctor --deep.")
		return err
	}
	o := doctor.Options{Stdout: env.stdout, Stderr: env.stderr, Style: stdoutStyle(env), Now: env.now}
	if err := doctor.CheckRestored(env.ctx, o, in.config, service.Database{URL: in.url, Dir: in.dir}); err != nil {
		return fmt.Errorf("the backup was restored, but does not verify. Investigate that, or restore another one: %w", err)
	}
	_, err := fmt.Fprint(env.stdout, "\nThe restored tickets and the audit log verify.\n")
	return err
}
