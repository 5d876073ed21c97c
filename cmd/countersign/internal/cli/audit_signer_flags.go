package cli

import (
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/jobs/ledger"
	"countersign/policy"
)

// signerFlags are shared by the commands that add an event to the audit log and sign it themselves.
type signerFlags struct {
	logFlags
	databaseFlags
	Key  string `help:"File that holds the private key for checkpoints, if the configuration has none." placeholder:"FILE"`
	File string `help:"File that checkpoints are published in, instead of audit.publish.file." placeholder:"FILE"`
}

// signedLog is an installation's audit log, with the means to extend and sign it. The caller must close it.
type signedLog struct {
	*installation
	keys             service.AuditKeys
	pool, signerPool *pgxpool.Pool
	integrator       *ledger.Integrator
	signer           *ledger.Signer
}

func (f signerFlags) openLog(env environment) (*signedLog, error) {
	log, err := f.logger(env)
	if err != nil {
		return nil, err
	}
	in, err := f.open(env)
	if err != nil {
		return nil, err
	}
	k := &signedLog{installation: in}
	if k.keys, err = f.keys(env, in); err == nil {
		err = k.connect(env, log)
	}
	if err != nil {
		in.close()
		return nil, err
	}
	return k, nil
}

func (k *signedLog) connect(env environment, log *slog.Logger) (err error) {
	var pools [3]*pgxpool.Pool
	for i, c := range []pg.PoolConfig{{MaxConns: 1}, {Role: pg.SignerRole, MaxConns: 3}, {Role: pg.IntegratorRole, MaxConns: 3}} {
		c.URL, c.Logger = k.url, log
		if pools[i], err = pg.Open(env.ctx, c); err != nil {
			return err
		}
		k.cleanups = append(k.cleanups, pools[i].Close)
	}
	k.pool, k.signerPool = pools[0], pools[1]
	if k.signer, err = service.NewSigner(auditlog.NewLog(k.signerPool, nil), k.keys, policy.Audit{}, log); err != nil {
		return err
	}
	k.integrator, err = ledger.NewIntegrator(ledger.IntegratorConfig{
		Log: auditlog.NewLog(pools[2], nil), Known: k.keys.EventKeys, LogKey: k.keys.LogKey, Now: env.now, Logger: log,
	})
	return err
}

// keys returns the audit keys, including the checkpoint key.
func (f signerFlags) keys(env environment, in *installation) (service.AuditKeys, error) {
	keys, err := in.keys(env)
	if err != nil {
		return keys, err
	}
	if f.File != "" {
		keys.Files = service.CheckpointFiles{Current: f.File}
	}
	if keys.Checkpoint == nil {
		if keys.Checkpoint, err = privateKey(f.Key, env.getenv("COUNTERSIGN_CHECKPOINT_KEY"), "--key"); err != nil {
			return keys, err
		}
		err = keys.LoadPublicKeys(in.config.Audit)
	}
	return keys, err
}
