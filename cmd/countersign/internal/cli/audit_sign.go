package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"countersign/audit"
	"countersign/cmd/countersign/internal/logkey"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/auditlog"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/internal/text/plural"
	"countersign/policy"
)

type auditSignCmd struct {
	logFlags
	Database string   `name:"database-url" help:"Postgres that holds the log (or $DATABASE_URL). The login needs the role countersign_signer only." placeholder:"URL"`
	Key      string   `help:"File that holds the private key for checkpoints (or $COUNTERSIGN_CHECKPOINT_KEY holds the key)." placeholder:"FILE"`
	EventKey []string `help:"Public key to certify for signing events. May be repeated." placeholder:"KEY"`
	File     string   `help:"Append checkpoints to this file, and check the database against it." required:"" placeholder:"FILE"`
	URL      string   `help:"Also post checkpoints to this URL." placeholder:"URL"`
	Once     bool     `help:"Sign once and exit. Fails if the log cannot be signed."`
}

// Help is shown below the flags.
func (auditSignCmd) Help() string {
	return `Signs a checkpoint every two seconds while the audit log grows. Run it on another machine than the
service, or at least under another account. Give the service audit.log_key instead of
audit.checkpoint_key. A compromised service then cannot sign the log, and the signer cannot write events.

  countersign audit sign --key /run/secrets/checkpoint.key --file /var/log/countersign/checkpoints.txt \
    --event-key countersign.example.com/1/events+1c11cc9b+AZ9q…

If the database contradicts a published checkpoint, the signer logs an error, stops signing and
holds all calls. See countersign audit continue.`
}

// Run signs checkpoints until the process is stopped.
func (c auditSignCmd) Run(env environment) error {
	log, err := c.logger(env)
	if err != nil {
		return err
	}
	config := policy.Audit{EventKeys: c.EventKey, Publish: policy.Publish{File: c.File, URL: c.URL}}
	keys := service.AuditKeys{Files: service.CheckpointFiles{Current: c.File}}
	if keys.Checkpoint, err = privateKey(c.Key, env.getenv("COUNTERSIGN_CHECKPOINT_KEY"), "--key"); err != nil {
		return err
	}
	if err := keys.LoadPublicKeys(config); err != nil {
		return err
	}
	url := cmp.Or(c.Database, env.getenv("DATABASE_URL"))
	if url == "" {
		return usageError{errors.New("give --database-url URL, or set DATABASE_URL")}
	}
	if err := service.OpenCheckpointFile(env.ctx, c.File); err != nil {
		return err
	}
	pool, err := pg.Open(env.ctx, pg.PoolConfig{URL: url, Role: pg.SignerRole, MaxConns: 3, Logger: log})
	if err != nil {
		return err
	}
	defer pool.Close()
	signer, err := service.NewSigner(auditlog.NewLog(pool, nil), keys, config, log)
	if err != nil {
		return err
	}
	if err := logkey.Check(env.ctx, auditlog.NewLog(pool, nil), keys.LogKey); err != nil {
		return err
	}
	if err := signer.Certify(env.ctx); err != nil {
		return err
	}
	if c.Once {
		return signer.Settle(env.ctx)
	}
	log.InfoContext(env.ctx, "signing", slog.String("log_key", keys.LogKey.Text), slog.String("file", c.File))
	signer.Run(env.ctx)
	return nil
}

// privateKey parses the key in the file at path, or text if path is empty.
func privateKey(path, text, flag string) (*audit.Signer, error) {
	if path != "" {
		b, err := os.ReadFile(path) //nolint:gosec // the user names the file
		if err != nil {
			return nil, usageError{fmt.Errorf("%s: %w", flag, err)}
		}
		text = string(b)
	}
	if text == "" {
		return nil, usageError{fmt.Errorf("give %s FILE", flag)}
	}
	key, err := audit.ParseSigner(text)
	if err != nil {
		return nil, usageError{fmt.Errorf("%s: %w", flag, err)}
	}
	return key, nil
}

type auditContinueCmd struct {
	signerFlags
	Reason string `help:"What happened, such as a restored backup. It is signed and shown to auditors." required:"" placeholder:"TEXT"`
}

// Help is shown below the flags.
func (auditContinueCmd) Help() string {
	return `After countersign restore, or if the database contradicts its published checkpoints, signing and
all calls stop. First find out what happened, and whether calls were sent that the database has
lost. Then resume the log under a new name:

  countersign audit continue --reason "restored the backup of 03:00 after a disk failure"

Run it once, on any machine. It also works if no machine has a recent checkpoint file any more.
Auditors see the break, the last known checkpoint, who continued the log, and why.
Calls that were approved before the log was held may have been sent or cancelled without a record.
None is sent: they become outcome_unknown, or fail if they were scheduled for later.
Calls that were submitted during the stop are sent. One of them can be a client's retry of a lost
call, so first compare them with the upstream's records: countersign tickets --state approved`
}

// Run resumes a held log under a new origin.
func (c auditContinueCmd) Run(env environment) error {
	k, err := c.openLog(env)
	if err != nil {
		return err
	}
	defer k.close()
	keys, pool, signer, integrator := k.keys, k.pool, k.signer, k.integrator
	if err := logkey.Check(env.ctx, auditlog.NewLog(pool, nil), keys.LogKey); err != nil {
		return err
	}
	var doubted int
	who := operator()
	done, err := signer.Continue(env.ctx, who.Name+"@"+who.Ref, c.Reason, func(ctx context.Context, to audit.Continuation) (err error) {
		if doubted, err = execution.Doubted(ctx, pool); err != nil { // counted while calls are still held
			return err
		}
		err = auditlog.NoteServiceEvent(ctx, pool, keys.Event, auditlog.LogStream, "audit.continued", who, map[string]any{
			"origin": to.Origin, "known_origin": to.Known.Origin, "known_size": to.Known.Size, "known_root": fmt.Sprintf("%x", to.Known.Root), "reason": to.Reason,
		})
		return errors.Join(err, integrator.Settle(ctx))
	})
	if err != nil {
		return err
	}
	if err := signer.Settle(env.ctx); err != nil {
		return err
	}
	if _, err = fmt.Fprintf(env.stdout, "the log continues as %s; the last known checkpoint of %s had %d events\n", term.Line(done.Origin), term.Line(done.Known.Origin), done.Known.Size); err != nil {
		return err
	}
	return printDoubted(env, doubted)
}

func printDoubted(env environment, n int) error {
	if n == 0 {
		return nil
	}
	_, err := fmt.Fprintf(env.stdout, "%s approved earlier may already have been sent or cancelled. None is sent: each becomes outcome_unknown, or fails if it was scheduled for later\n",
		plural.Count(n, "call that was", "calls that were"))
	return err
}
