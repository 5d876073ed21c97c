package service

import (
	"context"
	"net/url"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/policy"
)

func (s *Service) newRunner(ctx context.Context, outbox *jobs.Outbox, current func() *policy.Config, pool *pgxpool.Pool) (*jobs.Runner, error) {
	c := s.cfg
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Version: c.Version, Now: c.Now})
	if err != nil {
		return nil, err
	}
	deliverer, err := egress.NewDeliverer(egress.DelivererConfig{
		Policy: callbackPolicy(c.Policy), Version: c.Version, DocumentationURL: documentationURL(c.Policy.Server), Now: s.Store.Now, // receivers check the age of the signature
	})
	if err != nil {
		return nil, err
	}
	config := jobs.Config{
		Pool: pool, Store: s.Store, Outbox: outbox, Policy: current, Executor: executor, Deliverer: deliverer, Around: s.telemetry.Job, Now: c.Now, Logger: c.Log,
	}
	if s.slack != nil {
		config.Notifier = s.slack.planner
	}
	config.Fresh = s.freshFor
	if s.conns.River > 0 {
		river := jobs.RiverPool()
		river.MaxConns = s.conns.River
		if config.River, err = s.connect(ctx, river); err != nil {
			return nil, err
		}
	}
	return jobs.New(config)
}

// documentationURL returns the link that tells a callback receiver who is calling, or "" without a public URL.
func documentationURL(s policy.Server) string {
	u, err := url.Parse(s.PublicURL)
	if err != nil || u.Host == "" {
		return ""
	}
	return u.JoinPath("openapi.yaml").String() // percent-encoded
}
