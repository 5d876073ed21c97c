package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/internal/testtools/harness"
)

// insertSchema is the least that a submit could write: a ticket of about 1 kB, an audit event and a job.
const insertSchema = `
CREATE SCHEMA IF NOT EXISTS baseline;
CREATE TABLE IF NOT EXISTS baseline.ticket (id uuid PRIMARY KEY, caller text NOT NULL, state text NOT NULL, body text NOT NULL, created_at timestamptz NOT NULL DEFAULT now());
CREATE TABLE IF NOT EXISTS baseline.audit (id bigserial PRIMARY KEY, ticket_id uuid NOT NULL, type text NOT NULL, data jsonb NOT NULL, at timestamptz NOT NULL DEFAULT now());
CREATE TABLE IF NOT EXISTS baseline.job (LIKE river_job INCLUDING ALL);
`

// insertScript inserts the three rows in one statement, which is the cheapest way with one transaction per request.
const insertScript = `
WITH t AS (INSERT INTO baseline.ticket (id, caller, state, body) VALUES (gen_random_uuid(), 'payroll-bot', 'pending', repeat('x', 900)) RETURNING id),
     a AS (INSERT INTO baseline.audit (ticket_id, type, data) SELECT id, 'ticket.created', '{"caller":"payroll-bot","method":"DELETE","path":"/customers/42"}' FROM t)
INSERT INTO baseline.job (kind, queue, args, max_attempts) SELECT 'notify', 'notify', jsonb_build_object('ticket_id', id), 12 FROM t;
`

// The baseline for polls reads one row of 1 kB by its key.
const (
	selectSchema = `
CREATE SCHEMA IF NOT EXISTS baseline;
CREATE TABLE IF NOT EXISTS baseline.polled (id bigint PRIMARY KEY, body text NOT NULL);
INSERT INTO baseline.polled SELECT i, repeat('x', 900) FROM generate_series(1, 10000) i ON CONFLICT DO NOTHING;
`
	selectScript = "\\set id random(1, 10000)\nSELECT body FROM baseline.polled WHERE id = :id;\n"
)

// baseline is the result of one pgbench run.
type baseline struct {
	tps     float64
	latency time.Duration
}

func (b *bench) pgbenchInserts(ctx context.Context, clients int) (baseline, error) {
	return b.runPgbench(ctx, insertSchema, insertScript, clients)
}

func (b *bench) runPgbench(ctx context.Context, schema, script string, clients int) (baseline, error) {
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return baseline{}, err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, schema); err != nil {
		return baseline{}, fmt.Errorf("create the tables for pgbench: %w", err)
	}
	path := filepath.Join(b.dir, "pgbench.sql")
	if err := os.WriteFile(path, []byte(script), 0o600); err != nil {
		return baseline{}, err
	}
	out, err := harness.Output(ctx, "", nil, b.pgbench, "-n", "-M", "prepared", "-c", strconv.Itoa(clients),
		"-j", strconv.Itoa(min(clients, 2)), "-T", strconv.Itoa(int(b.duration.Seconds())), "-f", path, b.postgres.URL.Reveal())
	got := baseline{number(out, `tps = ([0-9.]+)`), time.Duration(number(out, `latency average = ([0-9.]+) ms`) * float64(time.Millisecond))}
	if err == nil && got.tps == 0 {
		err = fmt.Errorf("pgbench completed no transaction in %s. Use a longer -duration", b.duration)
	}
	return got, err
}

func number(out string, pattern string) float64 {
	m := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if m == nil {
		return 0
	}
	v, _ := strconv.ParseFloat(m[1], 64) // the pattern matches only numbers
	return v
}

func perRequest(cpu time.Duration, n float64) time.Duration {
	if n == 0 {
		return 0
	}
	return time.Duration(float64(cpu) / n)
}
