package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// spent is what Postgres and the service have used up to a moment.
type spent struct {
	postgres, service time.Duration // of a processor
	commits, wal      float64       // wal in bytes
}

func (b *bench) spentBy(ctx context.Context, pid int) (s spent, err error) {
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return s, err
	}
	defer conn.Close(ctx)
	s.postgres, s.service = b.postgresCPU(), processCPU(pid)
	return s, conn.QueryRow(ctx, `SELECT sum(xact_commit)::float8, pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '0/0')::float8 FROM pg_stat_database`).
		Scan(&s.commits, &s.wal)
}

// costOf says what each has cost of those that a load reports to have done.
func (b *bench) costOf(ctx context.Context, p *process, what string, load func() (int, error)) error {
	if err := b.resetStatements(ctx); err != nil {
		return err
	}
	before, err := b.spentBy(ctx, p.cmd.Process.Pid)
	if err != nil {
		return err
	}
	done, err := load()
	if err != nil {
		return err
	}
	after, err := b.spentBy(ctx, p.cmd.Process.Pid)
	if err != nil {
		return err
	}
	n := float64(done)
	fmt.Fprintf(b.out, "# %s: the service %d us, Postgres %d us of a processor, %.1f commits, %.1f KiB of write-ahead log\n", what,
		perRequest(after.service-before.service, n).Microseconds(), perRequest(after.postgres-before.postgres, n).Microseconds(),
		(after.commits-before.commits)/n, (after.wal-before.wal)/n/1024)
	return b.reportStatements(ctx, what, n)
}

// resetStatements begins counting statements anew.
func (b *bench) resetStatements(ctx context.Context) error {
	return b.aboutStatements(ctx, func(conn *pgx.Conn) error {
		for _, what := range []string{
			`ALTER SYSTEM SET pg_stat_statements.track_planning = on`, `SELECT pg_reload_conf()`, `SELECT pg_stat_statements_reset()`,
		} {
			if _, err := conn.Exec(ctx, what); err != nil {
				return err
			}
		}
		return nil
	})
}

// reportStatements shows the dearest statements since the reset, for each of n of what.
func (b *bench) reportStatements(ctx context.Context, what string, n float64) error {
	return b.aboutStatements(ctx, func(conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT calls::float8, total_exec_time, total_plan_time, rows::float8, wal_bytes::float8, query
			FROM pg_stat_statements ORDER BY total_exec_time + total_plan_time DESC LIMIT $1`, b.statements)
		if err != nil {
			return err
		}
		fmt.Fprintln(b.out, "# "+what+":\n#  calls   planned us   executed us   WAL bytes   rows each   statement")
		var calls, took, planned, got, wal float64
		var query string
		_, err = pgx.ForEachRow(rows, []any{&calls, &took, &planned, &got, &wal, &query}, func() error {
			query = strings.Join(strings.Fields(query), " ")
			fmt.Fprintf(b.out, "# %6.2f %12.0f %13.0f %11.0f %11.1f   %.150s\n", calls/n, planned*1000/n, took*1000/n, wal/n, got/calls, query)
			return nil
		})
		return err
	})
}

func (b *bench) aboutStatements(ctx context.Context, ask func(*pgx.Conn) error) error {
	if b.statements == 0 {
		return nil
	}
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, `CREATE EXTENSION IF NOT EXISTS pg_stat_statements`)
	return errors.Join(err, ask(conn))
}
