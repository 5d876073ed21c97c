package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"countersign/internal/envelope"
	"countersign/internal/fileowner"
	"countersign/jobs/upstream/credexec"
	"countersign/policy"
)

var errNoKeyset = ConfigError{Err: errors.New(`encryption.keyset is not set. Results and callbacks are stored encrypted, so generate a keyset:
  countersign keys encryption > keyset.json
Store the keys apart from the database, and add this to the configuration:
  encryption: {keyset: file:/run/secrets/keyset.json}    (or env:NAME, or "exec:PROGRAM ARGUMENTS")`)}

// keysetFile is the generated keyset in the embedded database's directory.
const keysetFile = "keyset.json"

const keysetField = "encryption.keyset"

// resolveSecret returns the value of a secret, or "" if it is unset. An exec: reference runs its program now, and the
// output is not cached.
func resolveSecret(ctx context.Context, key policy.Secret, name string) (string, error) {
	program, ok := key.Exec()
	if !ok {
		return key.Reveal(), nil
	}
	text, err := credexec.Print(ctx, program)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// LoadKeyset loads the encryption keys from encryption.keyset. dir is the embedded database's directory, or "" for an
// external database.
//
// The embedded database falls back to keys generated in dir. An external database needs configured keys: every replica
// needs them, and its backups must not contain them.
func LoadKeyset(ctx context.Context, config *policy.Config, dir string) (*envelope.Box, error) {
	keyset, err := resolveSecret(ctx, config.Encryption.Keyset, keysetField)
	switch {
	case err != nil:
		return nil, err
	case keyset != "":
	case dir == "":
		return nil, errNoKeyset
	default:
		if keyset, err = loadOrCreate(filepath.Join(dir, keysetFile), envelope.NewKeyset); err != nil {
			return nil, err
		}
	}
	box, err := envelope.New(keyset)
	if err != nil {
		return nil, ConfigError{Err: fmt.Errorf(keysetField+": %w", err)}
	}
	return box, nil
}

// CheckKeys checks that the configured encryption and audit keys are usable. They are required only with an external
// database.
func CheckKeys(ctx context.Context, config *policy.Config, getenv func(string) string) error {
	external := !config.Database.URL.IsZero() || getenv("DATABASE_URL") != ""
	if external || !config.Encryption.Keyset.IsZero() {
		if _, err := LoadKeyset(ctx, config, ""); err != nil {
			return err
		}
	}
	if external || !config.Audit.EventKey.IsZero() {
		if _, err := LoadAuditKeys(ctx, config, ""); err != nil {
			return err
		}
	}
	return nil
}

// loadOrCreate reads a key file of the embedded database, generating it on first use.
func loadOrCreate(path string, generate func() (string, error)) (string, error) {
	text, err := os.ReadFile(path) //nolint:gosec // our own file in the data directory
	switch {
	case err == nil:
		return string(text), nil
	case !errors.Is(err, os.ErrNotExist):
		return "", fmt.Errorf("read the keys of the embedded database: %w", err)
	}
	made, err := generate()
	if err != nil {
		return "", err
	}
	if err := writeAtomic(path, []byte(made)); err != nil {
		return "", fmt.Errorf("save the keys of the embedded database: %w", err)
	}
	return made, nil
}

// writeAtomic writes a file that only its owner can read. The caller holds the embedded database's lock, so there is no
// other writer.
func writeAtomic(path string, content []byte) error {
	temporary, err := os.CreateTemp(filepath.Dir(path), keysetFile+".*")
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name()) //nolint:errcheck // fails after a successful rename
	_, err = temporary.Write(content)
	err = errors.Join(err, temporary.Sync(), temporary.Close())
	if err != nil {
		return err
	}
	fileowner.Inherit(temporary.Name())
	return os.Rename(temporary.Name(), path)
}
