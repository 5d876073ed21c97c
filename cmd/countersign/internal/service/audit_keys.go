package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"countersign/audit"
	"countersign/cmd/countersign/internal/logkey"
	"countersign/policy"
)

var errNoEventKey = ConfigError{Err: errors.New(`audit.event_key is not set. Every audit event is signed, so generate the keys:
  countersign keys audit
Store the keys apart from the database, and add this to the configuration:
  audit: {event_key: file:/run/secrets/event.key, checkpoint_key: file:/run/secrets/checkpoint.key}    (or env:NAME)`)}

// Generated key files in the embedded database's directory.
const (
	eventKeyFile      = "audit-event.key"
	checkpointKeyFile = "audit-checkpoint.key"
	publicKeyFile     = "checkpoint.pub"
)

// AuditKeys holds the private keys that sign the audit log and the public keys that verify it.
type AuditKeys struct {
	Event      *audit.Signer
	Checkpoint *audit.Signer // nil if another process signs checkpoints
	LogKey     audit.PublicKey
	EventKeys  []audit.PublicKey // this process's key and audit.event_keys
	Files      CheckpointFiles
}

// LoadAuditKeys loads the keys of the audit section. dir is the embedded database's directory, or "" for an external
// database. The embedded database falls back to keys generated in dir.
func LoadAuditKeys(ctx context.Context, config *policy.Config, dir string) (AuditKeys, error) {
	event, err := resolveSecret(ctx, config.Audit.EventKey, "audit.event_key")
	if err != nil {
		return AuditKeys{}, err
	}
	checkpoint, err := resolveSecret(ctx, config.Audit.CheckpointKey, "audit.checkpoint_key")
	if err != nil {
		return AuditKeys{}, err
	}
	if event == "" && dir == "" {
		return AuditKeys{}, errNoEventKey
	}
	if event == "" {
		if event, err = loadOrCreateAuditKey(dir, eventKeyFile, "countersign-events"); err != nil {
			return AuditKeys{}, err
		}
	}
	if checkpoint == "" && dir != "" {
		if checkpoint, err = loadOrCreateCheckpointKey(dir); err != nil {
			return AuditKeys{}, err
		}
	}
	keys := AuditKeys{Files: CheckpointFilesOf(config, dir)}
	if event != "" {
		if keys.Event, err = audit.ParseSigner(event); err != nil {
			return AuditKeys{}, ConfigError{Err: fmt.Errorf("audit.event_key: %w", err)}
		}
	}
	if checkpoint != "" {
		if keys.Checkpoint, err = audit.ParseSigner(checkpoint); err != nil {
			return AuditKeys{}, ConfigError{Err: fmt.Errorf("audit.checkpoint_key: %w", err)}
		}
	}
	return keys, keys.LoadPublicKeys(config.Audit)
}

// CheckLogKey refuses a configured checkpoint key that has not signed the checkpoint file. It needs no database.
func (s *ConfigSource) CheckLogKey(ctx context.Context, config *policy.Config) error {
	text, err := resolveSecret(ctx, config.Audit.CheckpointKey, "audit.checkpoint_key")
	if err != nil || text == "" {
		return err
	}
	private, err := audit.ParseSigner(text)
	if err != nil {
		return ConfigError{Err: fmt.Errorf("audit.checkpoint_key: %w", err)}
	}
	public, err := audit.ParsePublicKey(private.Public())
	if err != nil {
		return err
	}
	if err := logkey.CheckFile(s.checkpointFiles(config).Used(), public); err != nil {
		return ConfigError{Err: err}
	}
	return nil
}

// LoadPublicKeys fills in LogKey and EventKeys. It rejects a key that is used for both events and checkpoints.
func (k *AuditKeys) LoadPublicKeys(config policy.Audit) (err error) {
	log := config.LogKey
	if k.Checkpoint != nil {
		if log != "" && log != k.Checkpoint.Public() {
			return ConfigError{Err: errors.New("audit.log_key is not the public key of audit.checkpoint_key; remove audit.log_key where audit.checkpoint_key is set")}
		}
		log = k.Checkpoint.Public()
	}
	if log != "" {
		if k.LogKey, err = audit.ParsePublicKey(log); err != nil {
			return ConfigError{Err: fmt.Errorf("audit.log_key: %w", err)}
		}
	}
	texts := config.EventKeys
	if k.Event != nil {
		texts = append([]string{k.Event.Public()}, texts...)
	}
	for _, text := range texts {
		key, err := audit.ParsePublicKey(text)
		if err != nil {
			return ConfigError{Err: fmt.Errorf("audit.event_keys: %w", err)}
		}
		if bytes.Equal(key.Key, k.LogKey.Key) {
			return ConfigError{Err: errors.New("the checkpoint key is also an event key; use separate keys, so that a process that writes events cannot also sign the log")}
		}
		k.EventKeys = append(k.EventKeys, key)
	}
	return nil
}

// loadOrCreateAuditKey reads a key in dir, generating it on first use.
func loadOrCreateAuditKey(dir, file, name string) (string, error) {
	return loadOrCreate(filepath.Join(dir, file), func() (string, error) {
		private, _, err := audit.NewKey(name)
		return private + "\n", err
	})
}

// loadOrCreateCheckpointKey also keeps the public key in dir, because auditors need it.
func loadOrCreateCheckpointKey(dir string) (string, error) {
	private, err := loadOrCreateAuditKey(dir, checkpointKeyFile, "countersign")
	if err != nil {
		return "", err
	}
	signer, err := audit.ParseSigner(private)
	if err != nil {
		return "", ConfigError{Err: fmt.Errorf("%s: %w", filepath.Join(dir, checkpointKeyFile), err)}
	}
	path, public := filepath.Join(dir, publicKeyFile), []byte(signer.Public()+"\n")
	if written, _ := os.ReadFile(path); bytes.Equal(written, public) { //nolint:gosec // the operator's directory
		return private, nil
	}
	return private, writeAtomic(path, public)
}

// logKey returns the log's public key, or "" if another process signs checkpoints.
func (k AuditKeys) logKey() string {
	if k.Checkpoint == nil {
		return ""
	}
	return k.Checkpoint.Public()
}

// LoadDemoKeys returns the generated keys of a demo in dir. Its checkpoints stay in dir, so that deleting dir removes it all.
// With fresh, it first deletes the old ones. Otherwise the new log would look like the old one rolled back.
func LoadDemoKeys(ctx context.Context, dir string, fresh bool) (AuditKeys, error) {
	if fresh {
		if err := deleteAuditKeys(dir); err != nil {
			return AuditKeys{}, err
		}
	}
	keys, err := LoadAuditKeys(ctx, &policy.Config{}, dir)
	keys.Files = CheckpointFiles{Current: filepath.Join(dir, oldCheckpointsName)}
	return keys, err
}

func deleteAuditKeys(dir string) error {
	for _, name := range []string{oldCheckpointsName, eventKeyFile, checkpointKeyFile} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("delete the old audit keys: %w", err)
		}
	}
	return nil
}
