package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"countersign/internal/concurrency/sleep"
)

// idleAfter is how long a service is left alone before it counts as idle. It must post its card and sign its log, and
// Postgres must report the transactions of the start, which takes up to 10 s.
const idleAfter = 12 * time.Second

// idling leaves one ticket waiting, and returns a load that does nothing. It counts each second as one completion.
func idling(ctx context.Context, s *side) (load, error) {
	err := s.connections(ctx, 1, func(c *conn, _ int) error {
		_, err := c.open(s.submitRequest("waiting"))
		return err
	})
	return func(ctx context.Context, _ string) (figures, int, error) {
		sleep.For(ctx, turnFor)
		return figures{}, 1, ctx.Err()
	}, err
}

// usageOfBoth runs the loads of both sides at once, and returns what each used for one completion. Turns would not do
// here: a side goes on working after its turn.
func usageOfBoth(ctx context.Context, seconds int, sides [2]*side, loads [2]load) (got [2]figures, err error) {
	group, ctx := errgroup.WithContext(ctx)
	for i, s := range sides {
		group.Go(func() (err error) {
			got[i], err = s.usageUnder(ctx, seconds, loads[i])
			return err
		})
	}
	err = group.Wait()
	return got, err
}

// usageUnder starts a turn of the load each second, and returns what the side used for one completion.
func (s *side) usageUnder(ctx context.Context, seconds int, l load) (figures, error) {
	if s.profile != "" {
		if _, err := s.db.Exec(ctx, `SELECT pg_stat_statements_reset()`); err != nil {
			return nil, err
		}
	}
	before, err := s.usage(ctx)
	if err != nil {
		return nil, err
	}
	s.completed = 0
	began := time.Now()
	for turn := 1; turn <= seconds; turn++ {
		_, completed, err := l(ctx, fmt.Sprint("counted-", turn))
		if err != nil {
			return nil, err
		}
		s.completed += completed
		sleep.For(ctx, time.Until(began.Add(time.Duration(turn)*turnFor)))
	}
	used, err := s.usage(ctx)
	for f := range used {
		used[f] = (used[f] - before[f]) / float64(s.completed)
	}
	return used, err
}

// usage returns what the service and its primary have used so far. Only a transaction that writes takes an id.
func (s *side) usage(ctx context.Context) (figures, error) {
	var all, writing, wal float64
	err := s.db.QueryRow(ctx, `SELECT (xact_commit + xact_rollback)::float8, pg_snapshot_xmax(pg_current_snapshot())::text::float8,
		(pg_current_wal_insert_lsn() - '0/0')::float8 FROM pg_stat_database WHERE datname = current_database()`).Scan(&all, &writing, &wal)
	service, postgres := s.cpu()
	used := figures{
		transactions: all, writes: writing, walKB: wal / 1000,
		totalCPU: (service + postgres).Seconds() * 1000, ownCPU: service.Seconds() * 1000,
	}
	if s.proxy != nil {
		used[statements], used[roundTrips] = float64(s.proxy.Traffic.Statements.Load()), float64(s.proxy.Traffic.RoundTrips.Load())
	}
	return used, err
}
