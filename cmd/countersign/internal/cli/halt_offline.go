package cli

import (
	"errors"
	"log/slog"
	"strings"

	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/policy"
)

// haltOffline turns the kill switch on in the database, so it needs no running service. The audit log names the
// account that ran the command.
func (c haltCmd) haltOffline(env environment) error {
	if strings.TrimSpace(c.Reason) == "" {
		return usageError{errors.New("give a reason")}
	}
	in, storage, err := c.openStorage(env)
	if err != nil {
		return err
	}
	defer in.close()
	if storage.MissingKeys != nil {
		return storage.MissingKeys
	}
	runner, err := in.idleRunner(env)
	if err != nil {
		return err
	}
	return runner.Halt(env.ctx, operator(), c.Reason)
}

// idleRunner returns a Runner that is never started, and so sends nothing.
func (in *installation) idleRunner(env environment) (*jobs.Runner, error) {
	c := jobs.Config{Policy: func() *policy.Config { return in.config }, Now: env.now, Logger: slog.New(slog.DiscardHandler)}
	var errs [5]error
	c.Store, errs[0] = in.store(env)
	if errs[0] != nil {
		return nil, errs[0]
	}
	c.Pool, errs[1] = in.pool(env)
	c.Outbox, errs[2] = jobs.NewOutbox()
	c.Executor, errs[3] = egress.NewExecutor(egress.ExecutorConfig{Version: env.version, Now: env.now})
	c.Deliverer, errs[4] = egress.NewDeliverer(egress.DelivererConfig{Version: env.version, Now: env.now})
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	return jobs.New(c)
}
