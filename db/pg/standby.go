package pg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/durable"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
)

const (
	// defaultMaxLag is the default limit for the standby's replication lag.
	defaultMaxLag = 10 * time.Second
	// lagCheckInterval is how often the lag is checked. lagCheckTimeout bounds one check.
	lagCheckInterval, lagCheckTimeout = time.Second, 2 * time.Second
)

// Standby routes reads that may be slightly stale (lists, searches and figures) to a replica. No decision depends on
// these reads.
type Standby struct {
	primary *pgxpool.Pool
	pool    *pgxpool.Pool // nil: there is no standby
	log     *slog.Logger
	maxLag  time.Duration // the largest accepted replication lag
	usable  atomic.Bool
	samples []walSample // used only by Follow
}

// NewStandby routes reads to pool while it is at most maxLag behind primary. pool may be nil, and a
// maxLag of 0 means ten seconds.
func NewStandby(primary, pool *pgxpool.Pool, maxLag time.Duration, log *slog.Logger) *Standby {
	return &Standby{primary: primary, pool: pool, maxLag: cmp.Or(maxLag, defaultMaxLag), log: log}
}

// ReadPool returns the standby's pool if the standby is close behind, and otherwise the primary's.
func (s *Standby) ReadPool() *pgxpool.Pool {
	if s.usable.Load() {
		return s.pool
	}
	return s.primary
}

// walSample is the primary's WAL position at a time.
type walSample struct {
	at       time.Time
	position int64
}

// MayLag runs read on the standby if its lag is within the limit. Otherwise, or if that fails, it runs read on the
// primary, so read may be called twice.
func (s *Standby) MayLag(ctx context.Context, read func(*pgxpool.Pool) error) error {
	if s.usable.Load() {
		err := read(s.pool)
		if err == nil {
			return durable.ConfirmReplicaRead(ctx, s.primary)
		}
		if ctx.Err() != nil {
			return err
		}
		s.log.InfoContext(ctx, "a read on the standby failed; retrying on the primary", slog.Any("error", err))
	}
	return read(s.primary)
}

// Follow checks the standby's lag until ctx ends.
func (s *Standby) Follow(ctx context.Context) {
	for n := range sleep.NowAndTicks(ctx, lagCheckInterval) {
		err := s.checkLag(ctx, s.primary)
		changed := s.usable.Swap(err == nil) != (err == nil)
		if (n == 0 || changed) && ctx.Err() == nil {
			s.log.InfoContext(ctx, "chose the server for lists and searches", slog.Bool("standby", err == nil), slog.Any("error", err))
		}
	}
}

// checkLag returns nil if the standby has replayed a position that the primary had within maxLag.
func (s *Standby) checkLag(ctx context.Context, primary *pgxpool.Pool) error {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(lagCheckTimeout))
	defer cancel()
	replayed, err := replayPosition(ctx, s.pool)
	if err != nil {
		return err
	}
	now := time.Now() //nolint:forbidigo // an age, measured with the monotonic clock
	s.samples = slices.DeleteFunc(s.samples, func(p walSample) bool { return now.Sub(p.at) > s.maxLag })
	written, err := primaryPosition(ctx, primary)
	if err == nil {
		s.samples = append(s.samples, walSample{at: now, position: written})
	}
	switch {
	case err == nil && replayed > written:
		return errors.New("the standby is ahead of the primary, so it is not a replica of it")
	case !slices.ContainsFunc(s.samples, func(p walSample) bool { return p.position <= replayed }):
		return fmt.Errorf("the standby is more than %s behind, or the primary is unreachable", s.maxLag)
	}
	return nil
}

// primaryPosition returns the primary's WAL position, in bytes.
func primaryPosition(ctx context.Context, primary *pgxpool.Pool) (position int64, err error) {
	err = primary.QueryRow(ctx, `SELECT (pg_current_wal_lsn() - '0/0')::bigint`).Scan(&position)
	return position, walError(err)
}

// replayPosition returns the WAL position that a standby has replayed, in bytes.
func replayPosition(ctx context.Context, standby *pgxpool.Pool) (position int64, err error) {
	var inRecovery bool
	err = standby.QueryRow(ctx, `SELECT pg_is_in_recovery(), coalesce((pg_last_wal_replay_lsn() - '0/0')::bigint, 0)`).Scan(&inRecovery, &position)
	if err == nil && !inRecovery {
		err = errors.New("it is not a standby (it is not in recovery)")
	}
	return position, walError(err)
}

// walError explains the errors of servers that hide their WAL position. Aurora raises 55000 on
// the writer and 0A000 on a reader.
func walError(err error) error {
	var pg *pgconn.PgError
	if errors.As(err, &pg) && slices.Contains([]string{"55000", "0A000", "42501", "42883"}, pg.Code) {
		return fmt.Errorf("the server does not report its WAL position, so the standby's lag cannot be measured: %w", err)
	}
	return Classify(err)
}

// Behind measures how long a standby takes to reach the primary's current WAL position. It gives up after ten seconds.
func Behind(ctx context.Context, primary, standby *pgxpool.Pool) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultMaxLag)
	defer cancel()
	written, err := primaryPosition(ctx, primary)
	began := time.Now() //nolint:forbidigo // a duration, measured with the monotonic clock
	for err == nil {
		var replayed int64
		if replayed, err = replayPosition(ctx, standby); replayed >= written {
			break
		}
		sleep.For(ctx, 10*time.Millisecond)
	}
	return time.Since(began), err //nolint:forbidigo // a duration, measured with the monotonic clock
}
