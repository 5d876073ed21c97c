package invariants

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/reports"
	"countersign/internal/concurrency/parallel"
	"countersign/internal/envelope"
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
	// Warnings has the tickets on which one Slack account counted twice. They have no Promise, because earlier releases
	// allowed that.
	Warnings []Finding
}

// checker is one run of [Check].
type checker struct {
	c      Config
	pool   *pgxpool.Pool
	report Report
	known  audit.Acknowledgements
}

// Check checks a whole database. Violations are in the report, and an error means that the check itself failed. It
// takes time in proportion to the tickets, and uses every processor if the pool has two connections for each.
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
		x.known, err = auditlog.Acknowledgements(ctx, tx, x.c.Keys, "")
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

// page is the tickets with ids above after, up to and including to.
type page struct{ after, to string }

// tickets checks every ticket, in parallel as far as the pool allows. It reports the oldest first.
func (x *checker) tickets(ctx context.Context) (err error) {
	next := page{}
	if !x.c.Since.IsZero() {
		if err := x.pool.QueryRow(ctx, `SELECT audit.first_ticket($1)`, x.c.Since).Scan(&next.to); err != nil {
			return err
		}
	}
	pages := func(yield func(page) bool) {
		for next.to != lastID {
			next.after = next.to
			err = x.pool.QueryRow(ctx, `SELECT coalesce((SELECT id FROM tickets WHERE id > $1 ORDER BY id OFFSET $2 LIMIT 1), $3)`,
				next.after, pageSize-1, lastID).Scan(&next.to)
			if err != nil || !yield(next) {
				return
			}
		}
	}
	// Twice the processors, because a page also waits for the database.
	workers := min(2*runtime.GOMAXPROCS(0), int(x.pool.Config().MaxConns))
	for part := range parallel.Map(workers, pages, func(p page) checkedPage { return x.page(ctx, p) }) {
		if part.err != nil {
			return part.err
		}
		x.report.Tickets += part.Tickets
		x.report.Events += part.Events
		x.report.Findings = append(x.report.Findings, part.Findings[:min(len(part.Findings), x.c.MaxFindings-len(x.report.Findings))]...)
		x.report.Warnings = append(x.report.Warnings, part.Warnings...)
		for promise, n := range part.Counts {
			x.report.Counts[promise] += n
		}
		if x.c.Progress != nil {
			x.c.Progress(x.report.Tickets)
		}
	}
	return err
}

type checkedPage struct {
	Report
	err error
}

// page checks one page in a snapshot of its own.
func (x *checker) page(ctx context.Context, p page) checkedPage {
	part := &checker{c: x.c, pool: x.pool, known: x.known, report: Report{Counts: make(map[Promise]int64)}}
	err := x.inSnapshot(ctx, func(tx pgx.Tx) error {
		for after := p.after; after < p.to; { // a page gains the tickets that commit after it was chosen
			trails, err := reports.Trails(ctx, tx, x.c.Box, after, pageSize)
			if err != nil {
				return err
			}
			if after = lastID; len(trails) == pageSize {
				after = trails[pageSize-1].Ticket.ID
			}
			for _, t := range slices.DeleteFunc(trails, func(t reports.Trail) bool { return t.Ticket.ID > p.to }) {
				part.report.Tickets++
				part.report.Events += int64(len(t.Entries))
				part.trail(t)
				if err := part.budget(ctx, tx, t); err != nil {
					return err
				}
			}
		}
		return part.rows(ctx, tx, p.after, p.to)
	})
	return checkedPage{part.report, err}
}
