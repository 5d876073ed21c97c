package invariants

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/db"
	"countersign/envelope"
)

const (
	// pageSize is how many tickets, with their bodies, are in memory at a time.
	pageSize = 50
	// statementLimit bounds each query.
	statementLimit = "60s"
	// lastID sorts after every ticket id.
	lastID = "tkt_~"
)

// Config configures [Check].
type Config struct {
	// Box decrypts calls, to compare them with what was approved. Required.
	Box *envelope.Box
	// Keys may sign events. Required.
	Keys audit.Keyring
	// Log is the key that signs checkpoints. If it is zero, checkpoints are not checked.
	Log audit.PublicKey
	// Secrets must not appear in events or jobs. Those shorter than 8 bytes are ignored.
	Secrets []string
	// Since skips tickets that were created earlier. Zero means that all are checked.
	Since time.Time
	// Grace is how long work may be overdue before it counts as lost; 0 means 5 minutes.
	Grace time.Duration
	// MaxFindings limits how many findings are described; 0 means 100. All are counted.
	MaxFindings int
	// Progress, if set, is called periodically with the number of tickets checked.
	Progress func(tickets int64)
}

// Finding is a violated invariant.
type Finding struct {
	Promise Promise
	// Ticket is the ticket's id, or "" for a finding about the whole database.
	Ticket string
	Detail string
}

// Report says what was checked and what was found.
type Report struct {
	Tickets, Events int64
	Findings        []Finding
	// Counts counts all findings by invariant.
	Counts map[Promise]int64
}

// checker is one run of [Check].
type checker struct {
	c      Config
	pool   *pgxpool.Pool
	report Report
	known  audit.Acknowledgements
}

// Check checks a whole database. Violations are in the report, and an error means that the check itself failed. Give
// ctx a deadline: 100,000 tickets take about a minute.
func Check(ctx context.Context, pool *pgxpool.Pool, c Config) (Report, error) {
	if c.Box == nil || len(c.Keys) == 0 {
		return Report{}, errors.New("invariants.Check: Box and Keys are required")
	}
	c.Grace, c.MaxFindings = cmp.Or(c.Grace, 5*time.Minute), cmp.Or(c.MaxFindings, 100)
	x := &checker{c: c, pool: pool, report: Report{Counts: make(map[Promise]int64)}}
	for _, check := range []func(context.Context) error{x.loadAcknowledgements, x.guards, x.stuck, x.jobs, x.log, x.tickets} {
		if err := check(ctx); err != nil {
			return x.report, fmt.Errorf("check the invariants: %w", err)
		}
	}
	return x.report, nil
}

// loadAcknowledgements reads the operators' acknowledgements of invalid events.
func (x *checker) loadAcknowledgements(ctx context.Context) error {
	return x.inSnapshot(ctx, func(tx pgx.Tx) (err error) {
		x.known, err = db.Acknowledgements(ctx, tx, x.c.Keys, "")
		return err
	})
}

func (x *checker) found(p Promise, ticket, format string, args ...any) {
	x.report.Counts[p]++
	if len(x.report.Findings) < x.c.MaxFindings {
		x.report.Findings = append(x.report.Findings, Finding{Promise: p, Ticket: ticket, Detail: fmt.Sprintf(format, args...)})
	}
}

// inSnapshot runs f in a read-only snapshot with a statement timeout.
func (x *checker) inSnapshot(ctx context.Context, f func(pgx.Tx) error) error {
	return pgx.BeginTxFunc(ctx, x.pool, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL statement_timeout = '`+statementLimit+`'`); err != nil {
			return err
		}
		return f(tx)
	})
}

// tickets checks every ticket, oldest first.
func (x *checker) tickets(ctx context.Context) error {
	after := ""
	if !x.c.Since.IsZero() {
		if err := x.pool.QueryRow(ctx, `SELECT audit.first_ticket($1)`, x.c.Since).Scan(&after); err != nil {
			return err
		}
	}
	for after != lastID {
		err := x.inSnapshot(ctx, func(tx pgx.Tx) (err error) {
			after, err = x.page(ctx, tx, after)
			return err
		})
		if err != nil {
			return err
		}
		if x.c.Progress != nil {
			x.c.Progress(x.report.Tickets)
		}
	}
	return nil
}

// page checks the next page of tickets, and returns the last id that it covered.
func (x *checker) page(ctx context.Context, tx pgx.Tx, after string) (string, error) {
	trails, err := db.Trails(ctx, tx, x.c.Box, after, pageSize)
	if err != nil {
		return "", err
	}
	to := lastID
	if len(trails) == pageSize {
		to = trails[pageSize-1].Ticket.ID
	}
	for _, t := range trails {
		x.report.Tickets++
		x.report.Events += int64(len(t.Entries))
		x.trail(t)
		if err := x.budget(ctx, tx, t); err != nil {
			return "", err
		}
	}
	return to, x.rows(ctx, tx, after, to)
}
