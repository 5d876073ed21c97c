package cli

import (
	"errors"
	"fmt"
	"strings"

	"countersign/audit"
	"countersign/cmd/countersign/internal/logkey"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/auditlog"
	"countersign/db/execution"
	"countersign/jobs/ledger"
)

type auditReplaceKeyCmd struct {
	signerFlags
	OldKey []string `help:"The key that has signed until now: its public key, or a file with either half. May be repeated." required:"" placeholder:"KEY" file:""`
	Reason string   `help:"Why the key is replaced. It is signed and shown to auditors." required:"" placeholder:"TEXT"`
}

// Help is shown below the flags.
func (auditReplaceKeyCmd) Help() string {
	return `Makes the configured checkpoint key the key of the audit log. The old private key is not needed, so
this also works if it was lost. Stop the service and any separate signer first. Generate the new key
under the log's name, which is the part of the old public key before the first +, and configure it.

  countersign audit replace-key --old-key old.pub --reason "the key has leaked"

Give auditors the new public key. It verifies the whole log, and the checkpoints that they have kept.`
}

// Run stores the replacement, and signs a first checkpoint with the new key.
func (c auditReplaceKeyCmd) Run(env environment) error {
	old, err := c.oldKeys(env)
	if err != nil {
		return err
	}
	k, err := c.openLog(env)
	if err != nil {
		return err
	}
	defer k.close()
	running, err := execution.Processes(env.ctx, k.pool)
	if err != nil {
		return err
	}
	if len(running) > 0 {
		return fmt.Errorf("the service runs on %s with the old key, and nothing was changed. Stop every process first", term.Line(running[0].Host))
	}
	eventKeys, err := logkey.Replacement{New: k.keys.Checkpoint, Old: old, EventKeys: k.keys.EventKeys}.Store(env.ctx, k.signerPool)
	if err != nil {
		return err
	}
	err = auditlog.NoteServiceEvent(env.ctx, k.pool, k.keys.Event, auditlog.LogStream, "audit.key_replaced", operator(), map[string]any{
		"key": k.keys.LogKey.ID, "old_keys": keyIDs(old), "event_keys": keyIDs(eventKeys), "reason": c.Reason,
	})
	if err := errors.Join(err, k.integrator.Settle(env.ctx)); err != nil {
		return fmt.Errorf("the replacement is incomplete. Remove the cause, and run this command again: %w", err)
	}
	next := "Start the service, and give auditors that public key."
	if err := k.signer.Settle(env.ctx); err != nil {
		if _, stopped := errors.AsType[*ledger.Doubt](err); !stopped {
			return fmt.Errorf("the replacement is incomplete. Remove the cause, and run this command again: %w", err)
		}
		next = "Calls are stopped: " + term.Line(err.Error()) + ". The key signs after countersign audit continue."
	}
	_, err = fmt.Fprintf(env.stdout, "The log's key is now %s\nIt certifies these event keys: %s\n%s\n",
		k.keys.LogKey.Text, strings.Join(keyIDs(eventKeys), ", "), next)
	return err
}

func (c auditReplaceKeyCmd) oldKeys(env environment) (keys []audit.PublicKey, err error) {
	for _, text := range c.OldKey {
		if private, err := privateKey(text, "", "--old-key"); err == nil {
			text = private.Public()
		}
		key, err := readPublicKey(env, text)
		if err != nil {
			return nil, usageError{errors.New("--old-key is neither a public key nor a file with a key")}
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func keyIDs(keys []audit.PublicKey) (ids []string) {
	for _, key := range keys {
		ids = append(ids, key.ID)
	}
	return ids
}
