package cli

import (
	"fmt"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/jobs/ledger"
)

type auditAcknowledgeCmd struct {
	logFlags
	databaseFlags
	Reason string `help:"What you found out about the event. It is signed and shown to auditors." required:"" placeholder:"TEXT"`
	Stream string `arg:"" help:"The ticket or service stream that contains the event."`
	Event  int64  `arg:"" help:"The event's sequence number."`
}

// Help is shown below the flags.
func (auditAcknowledgeCmd) Help() string {
	return `The log stops at an event that no certified key has signed, or that does not follow the previous
event. Such an event means an unauthorised write to the database. countersign doctor names it. Find
out who wrote it and keep a copy of the database. Then resume the log after this one event:

  countersign audit acknowledge tkt_06f1… 5 --reason "written by the stolen login of a DBA, incident 17"

The event enters the log unchanged, and the acknowledgement is recorded as a signed event. The call
of that ticket is never sent. Auditors see the event, who acknowledged it, and why. A later change
to the event, or another such event, is still detected.`
}

// Run acknowledges an invalid event and resumes the log.
func (c auditAcknowledgeCmd) Run(env environment) error {
	log, err := c.logger(env)
	if err != nil {
		return err
	}
	in, err := c.open(env)
	if err != nil {
		return err
	}
	defer in.close()
	keys, err := in.keys(env)
	if err != nil {
		return err
	}
	entries, err := pg.Open(env.ctx, pg.PoolConfig{URL: in.url, Role: pg.IntegratorRole, MaxConns: 1, Logger: log})
	if err != nil {
		return err
	}
	defer entries.Close()
	integrator, err := ledger.NewIntegrator(ledger.IntegratorConfig{Log: auditlog.NewLog(entries, nil), Known: keys.EventKeys, LogKey: keys.LogKey, Now: env.now, Logger: log})
	if err != nil {
		return err
	}
	refused, err := integrator.Stopped(env.ctx)
	if err != nil {
		return err
	}
	pool, err := pg.Open(env.ctx, pg.PoolConfig{URL: in.url, MaxConns: 1, Logger: log})
	if err != nil {
		return err
	}
	defer pool.Close()
	if err := auditlog.Acknowledge(env.ctx, pool, keys.Event, refused, audit.Position{Stream: c.Stream, Seq: c.Event}, operator(), c.Reason); err != nil {
		return err
	}
	_ = integrator.Settle(env.ctx) // Stopped reports any failure below
	if refused, err = integrator.Stopped(env.ctx); refused != nil {
		err = fmt.Errorf("the event is acknowledged, but the log stopped at another one: %w", refused)
	}
	if err == nil {
		_, err = fmt.Fprintln(env.stdout, "the log has resumed")
	}
	return err
}
