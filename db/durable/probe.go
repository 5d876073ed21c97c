package durable

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	// diskFullFor is how long the disk counts as full after an error said so.
	diskFullFor = 5 * time.Second
	// probeDiskEvery limits how often a healthy disk is probed, because Postgres may log each temporary file.
	probeDiskEvery = 10 * time.Second
	// readOnlyFor is how long a read-only server gets the blame for a timeout.
	readOnlyFor = 5 * time.Second
	// standbyLateAfter is how long the standby must have been silent to get the blame for a timeout.
	standbyLateAfter = time.Second
)

// diskProbe makes Postgres write a temporary file of about 140 kB to the database's tablespace. A write to a table proves
// less: it succeeds on a full disk while a page has room.
const diskProbe = `SET LOCAL work_mem = '64kB'; SELECT count(*) FROM generate_series(1, 10000)`

// Probe returns nil if the database can make a change durable. [Cause] explains most of its errors. others are further
// pools of the same database, whose recent errors count too.
func Probe(ctx context.Context, pool *pgxpool.Pool, others ...*pgxpool.Pool) error {
	state := stateOf(pool)
	var readOnly bool
	err := pool.QueryRow(ctx, `SELECT `+isReadOnly).Scan(&readOnly)
	timedOut := errors.Is(err, context.DeadlineExceeded)
	switch {
	case timedOut && state.readOnlyAt.within(readOnlyFor):
		return fmt.Errorf("%w: %w", ErrReadOnly, err)
	case timedOut && state.unconfirmedSince.olderThan(standbyLateAfter):
		return fmt.Errorf("%w: %w", ErrNotReplicated, err)
	case err != nil:
		return err
	case readOnly:
		return ErrReadOnly
	}
	for _, p := range append([]*pgxpool.Pool{pool}, others...) {
		if stateOf(p).diskFullAt.within(diskFullFor) {
			state.diskProbedAt.unset() // only a new probe may show that there is room again
			return ErrDiskFull
		}
	}
	return state.probeDisk(ctx, pool)
}

func (s *poolState) probeDisk(ctx context.Context, pool *pgxpool.Pool) error {
	if s.diskProbedAt.within(probeDiskEvery) {
		return nil
	}
	_, err := pool.Exec(ctx, diskProbe)
	if code := sqlState(err); err != nil && (code == "" || code == codeDiskFull) { // temp_file_limit may forbid the probe
		return err
	}
	s.diskProbedAt.set()
	return nil
}

// CheckWritable fails if a connection outside a pool leads to a read-only server.
func CheckWritable(ctx context.Context, conn *pgx.Conn) error {
	var readOnly bool
	if err := conn.QueryRow(ctx, `SELECT `+isReadOnly).Scan(&readOnly); err != nil {
		return err
	}
	if readOnly {
		return ErrReadOnly
	}
	return nil
}
