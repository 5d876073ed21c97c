package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// pendingTickets wait for somebody in a large database, each with its timer.
	pendingTickets = 1_000_000
	// polledTickets are those that are read.
	polledTickets = 10_000
	fillAtOnce    = 100_000
)

// large measures how much slower submits and reads are, and how late timers fire, when there are many tickets: by turns with the
// same service on a Postgres that has only those of the measurement.
func (b *bench) large(ctx context.Context) error {
	if len(b.sizes) == 0 {
		return nil
	}
	p, err := b.serve(ctx, false)
	if err != nil {
		return err
	}
	ids, err := b.openMany(ctx, p, polledTickets)
	if err != nil {
		return err
	}
	open, ended, err := b.templates(ctx, p)
	if err != nil {
		return err
	}
	if err := b.fill(ctx, open, pendingTickets, true); err != nil {
		return err
	}
	have := pendingTickets
	for _, size := range b.sizes {
		if err := b.fill(ctx, ended, size-have, false); err != nil {
			return err
		}
		have = max(have, size)
		err := b.beside(ctx, b.binary, func(ctx context.Context, empty *bench) error { return b.sized(ctx, p, ids, empty, size) })
		if err != nil {
			return err
		}
	}
	if err := p.stop(); err != nil {
		return fmt.Errorf("the service did not stop cleanly: %w", err)
	}
	return b.workBeside(ctx, have)
}

// workBeside measures timers and latencies among so many tickets, once the workers have caught up with the submits before.
func (b *bench) workBeside(ctx context.Context, tickets int) error {
	p, err := b.serve(ctx, true)
	if err != nil {
		return err
	}
	if err := b.resetStatements(ctx); err != nil {
		return err
	}
	began := time.Now()
	size, err := b.caughtUp(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, "# %d tickets in %s, %d with a timer; the workers have caught up after %.0f s\n", tickets, size, pendingTickets, time.Since(began).Seconds())
	if err := b.reportStatements(ctx, "A second of catching up", time.Since(began).Seconds()); err != nil {
		return err
	}
	if err := b.timers(ctx, p, "_large"); err != nil {
		return err
	}
	stop := b.startApproving(ctx, p)
	defer stop()
	return errors.Join(b.latencies(ctx, p, "_large"), p.stop())
}

// caughtUp waits until no card is left to plan, and returns the size of the database.
func (b *bench) caughtUp(ctx context.Context) (size string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	for behind := true; behind; time.Sleep(time.Second) {
		if err := conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM river_job WHERE queue = 'notify' AND finalized_at IS NULL)
			OR EXISTS (SELECT FROM audit_pending OFFSET 100), pg_size_pretty(pg_database_size(current_database()))`).Scan(&behind, &size); err != nil {
			return "", fmt.Errorf("wait for the workers to catch up: %w", err)
		}
	}
	return size, nil
}

// sized holds a process whose database has so many tickets against one whose database is empty.
func (b *bench) sized(ctx context.Context, p *process, ids []string, empty *bench, size int) (err error) {
	q, err := empty.serve(ctx, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, q.stop()) }()
	few, err := empty.openMany(ctx, q, polledTickets)
	if err != nil {
		return err
	}
	report := func(what string, probes [2]probe) error {
		name := fmt.Sprintf("%s_at_%.0f_million", what, float64(size)/1e6)
		got, err := byTurns(ctx, fmt.Sprint(what, size), b.turns(), probes)
		if err != nil {
			return err
		}
		rate := got[perSecond]
		ratio, low, high := rate.ratio()
		atLeast(b.out, name, ratio, 0.85, fmt.Sprintf("%.2f to %.2f: %.0f a second against %.0f with an empty database, p50 %.1f against %.1f ms",
			low, high, rate.mean(1), rate.mean(0), got[medianMS].mean(1), got[medianMS].mean(0)))
		return nil
	}
	for _, read := range []probe{empty.reading(q, few), b.reading(p, ids)} { // until both know their tickets
		if _, err := byTurns(ctx, "", 1, [2]probe{read, read}); err != nil {
			return err
		}
	}
	return errors.Join(report("poll", [2]probe{empty.reading(q, few), b.reading(p, ids)}),
		report("submit", [2]probe{empty.submitting(q, b.conns), b.submitting(p, b.conns)}))
}

// templates submits two tickets through the API, one that waits for somebody and one that was withdrawn. They ask three people:
// with all forty of the benchmark in each plan, ten million would take 75 GB instead of 65.
func (b *bench) templates(ctx context.Context, p *process) (open, ended string, err error) {
	c, err := dial(ctx, p.addr)
	if err != nil {
		return "", "", err
	}
	defer c.c.Close()
	ids := make([]string, 2)
	for i := range ids {
		ticket, err := c.open(p.submitMethod("PUT", fmt.Sprintf("template-%d", i), b.world.receiver))
		if err != nil {
			return "", "", err
		}
		ids[i] = ticket.ID
	}
	status, body, err := c.roundTrip(fmt.Sprintf("POST /v1/tickets/%s/cancel HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Length: 0\r\n\r\n", ids[1], p.addr, p.key))
	if err != nil || status != 200 {
		return "", "", fmt.Errorf("cancel: %d %s: %w", status, body, err)
	}
	return ids[0], ids[1], nil
}

// copied are the tables in which each ticket has rows, by the column that names it.
var copied = []struct{ table, id string }{
	{"audit_events", "ticket_id"}, {"tickets", "id"}, {"calls", "ticket_id"}, {"ticket_keys", "ticket_id"}, {"idempotency_keys", "ticket_id"},
}

// fill makes n copies of a ticket with its call, its keys and its events, within the database: they cannot be read, as what
// is encrypted belongs to one ticket, and are as large and as much indexed as any other.
func (b *bench) fill(ctx context.Context, template string, n int, pending bool) error {
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, `SET session_replication_role = replica; SET synchronous_commit = off`); err != nil { // no triggers: a million notices would be sent
		return err
	}
	mark := b.filled // tells these copies from earlier ones
	b.filled++
	began := time.Now()
	for from := 0; from < n; from += fillAtOnce {
		for _, t := range copied {
			insert, err := copying(ctx, conn, t.table, t.id, mark, pending)
			if err != nil {
				return err
			}
			if _, err := conn.Exec(ctx, insert, template, from, min(n, from+fillAtOnce)); err != nil {
				return fmt.Errorf("fill %s: %w", t.table, err)
			}
		}
		if (from/fillAtOnce)%10 == 9 {
			fmt.Fprintf(b.out, "# %d of %d tickets after %.0f s\n", from+fillAtOnce, n, time.Since(began).Seconds())
		}
	}
	// Both have long been done by the time there are so many.
	if _, err := conn.Exec(ctx, `VACUUM ANALYZE`); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, `CHECKPOINT`)
	return err
}

// copying is the statement that copies rows, whatever columns a table has.
func copying(ctx context.Context, conn *pgx.Conn, table, id string, mark int, pending bool) (string, error) {
	rows, err := conn.Query(ctx, `SELECT quote_ident(column_name) FROM information_schema.columns
		WHERE table_schema = 'public' AND table_name = $1 AND is_generated = 'NEVER' ORDER BY ordinal_position`, table)
	if err != nil {
		return "", err
	}
	columns, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return "", err
	}
	values := make([]string, len(columns))
	for i, c := range columns {
		switch {
		case c == id:
			values[i] = fmt.Sprintf(`'tkt_05%02d' || lpad(n::text, 22, '0')`, mark)
		case c == "key" && table == "idempotency_keys":
			values[i] = fmt.Sprintf(`'copy-%d-' || n`, mark)
		case c == "caller" && pending:
			values[i] = `'bot-' || n % 1000`
		case (c == "wake_at" || c == "expires_at") && pending:
			values[i] = `clock_timestamp() + interval '1 day' + n * interval '10 ms'`
		default:
			values[i] = "t." + c
		}
	}
	return fmt.Sprintf(`INSERT INTO %s (%s) SELECT %s FROM %s t, generate_series($2::bigint, $3::bigint - 1) n WHERE t.%s = $1`,
		table, strings.Join(columns, ", "), strings.Join(values, ", "), table, id), nil
}
