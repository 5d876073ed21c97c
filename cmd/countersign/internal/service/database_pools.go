package service

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/db/pgadmin"
	"countersign/policy"
)

// ConnectionLimit returns how many connections a process with this configuration opens at most.
func ConnectionLimit(config *policy.Config, supply pgadmin.Supply) int {
	if config.Database.MaxConnections > 0 {
		return config.Database.MaxConnections
	}
	return pgadmin.DefaultConnections(supply, runtime.GOMAXPROCS(0))
}

// planConnections sizes the pools from the configuration and the server's supply.
func (s *Service) planConnections(ctx context.Context) error {
	config, err := pgadmin.ConnConfig(s.cfg.DatabaseURL)
	if err != nil {
		return err
	}
	supply, err := pgadmin.QuerySupply(ctx, config)
	if err != nil {
		return fmt.Errorf("connect to the database: %w", err)
	}
	limit := ConnectionLimit(s.cfg.Policy, supply)
	if s.cfg.MostConnections > 0 && s.cfg.Policy.Database.MaxConnections == 0 {
		limit = min(limit, s.cfg.MostConnections)
	}
	if free := supply.Limit - supply.Ours - supply.Others; limit > free {
		s.cfg.Log.WarnContext(ctx, "the database has fewer free connections than this process may open: "+
			"lower database.max_connections, or raise the server's limit",
			slog.Int("max_connections", limit), slog.Int("free", free), slog.String("limited_by", supply.Setting))
	}
	s.conns = pgadmin.SplitConnections(limit, s.cfg.Workers)
	return nil
}

// openPools opens the store's pools. batches and standby may be nil.
func (s *Service) openPools(ctx context.Context) (main, batches, standby *pgxpool.Pool, err error) {
	if err := s.planConnections(ctx); err != nil {
		return nil, nil, nil, err
	}
	if main, err = s.connect(ctx, pg.PoolConfig{MaxConns: s.conns.Main, MinConns: min(s.conns.Main/2, 4)}); err != nil {
		return nil, nil, nil, err
	}
	if n := s.conns.Batches; n > 0 {
		if batches, err = s.connect(ctx, pg.PoolConfig{MaxConns: n, MinConns: n / 2, Generic: true}); err != nil {
			return nil, nil, nil, err
		}
	}
	if s.cfg.ReadURL != "" {
		standby, err = s.connect(ctx, pg.PoolConfig{MaxConns: s.conns.Standby, Standby: true})
	}
	return main, batches, standby, err
}

// connect opens a pool that is closed with the service.
func (s *Service) connect(ctx context.Context, c pg.PoolConfig) (*pgxpool.Pool, error) {
	c.URL, c.Tracer, c.Logger = s.cfg.DatabaseURL, s.telemetry.QueryTracer(), s.cfg.Log
	if c.Standby {
		c.URL = s.cfg.ReadURL
	}
	pool, err := pg.Open(ctx, c)
	if err == nil {
		s.cleanups = append(s.cleanups, pool.Close)
	}
	return pool, err
}
