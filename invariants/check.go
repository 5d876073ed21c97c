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
	// pageSize is how many tickets are held in memory at a time, with all that they carry.
	pageSize = 50
	// statementLimit bounds every single query.
	statementLimit = "60s"
	// lastID is behind every id of a ticket.
	lastID = "tkt_~"
)

// Config says what a database is held against.
type Config struct {
	// Box decrypts what calls carry, to see whether it is what was approved. Required.
	Box *envelope.Box
	// Keys may sign events. Required.
	Keys audit.Keyring
	// Log is the key that signs checkpoints. Its zero value: they are not looked at.
	Log audit.PublicKey
	// Secrets must stand nowhere. Those of fewer than 8 bytes are no secrets.
	Secrets []string
	// Since leaves out tickets that were made before; zero: none.
	Since time.Time
	// Grace is how long something may wait for its turn before it counts as lost; 0 means 5 minutes.
	Grace time.Duration
	// MaxFindings is how many are described; 0 means 100. All are counted.
	MaxFindings int
	// Progress is told now and then how many tickets were looked at; nil: nobody is.
	Progress func(tickets int64)
}

// Finding is a promise that was broken.
type Finding struct {
	Promise Promise
	// Ticket is its id; "" when it is about the database.
	Ticket string
	Detail string
}

// Report is what was looked at, and what was found.
type Report struct {
	Tickets, Events int64
	Findings        []Finding
	// Counts counts all findings, by promise.
	Counts map[Promise]int64
}

// examination is one run.
type examination struct {
	c      Config
	pool   *pgxpool.Pool
	report Report
	known  audit.Acknowledgements
}

// Check looks at a whole database. The error is about the looking; what is wrong is in the report. Bound
// ctx: how long it takes depends on how many tickets there are, about a minute for 100,000.
func Check(ctx context.Context, pool *pgxpool.Pool, c Config) (Report, error) {
	if c.Box == nil || len(c.Keys) == 0 {
		return Report{}, errors.New("invariants.Check: Box and Keys are required")
	}
	c.Grace, c.MaxFindings = cmp.Or(c.Grace, 5*time.Minute), cmp.Or(c.MaxFindings, 100)
	x := &examination{c: c, pool: pool, report: Report{Counts: make(map[Promise]int64)}}
	for _, examine := range []func(context.Context) error{x.acknowledged, x.guards, x.stuck, x.jobs, x.log, x.tickets} {
		if err := examine(ctx); err != nil {
			return x.report, fmt.Errorf("check the invariants: %w", err)
		}
	}
	return x.report, nil
}

// acknowledged reads which events are not genuine, and known for it.
func (x *examination) acknowledged(ctx context.Context) error {
	return x.looking(ctx, func(tx pgx.Tx) (err error) {
		x.known, err = db.Acknowledgements(ctx, tx, x.c.Keys, "")
		return err
	})
}

func (x *examination) found(p Promise, ticket, format string, args ...any) {
	x.report.Counts[p]++
	if len(x.report.Findings) < x.c.MaxFindings {
		x.report.Findings = append(x.report.Findings, Finding{Promise: p, Ticket: ticket, Detail: fmt.Sprintf(format, args...)})
	}
}

// looking runs f in a transaction that sees one moment, cannot write and ends in time.
func (x *examination) looking(ctx context.Context, f func(pgx.Tx) error) error {
	return pgx.BeginTxFunc(ctx, x.pool, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL statement_timeout = '`+statementLimit+`'`); err != nil {
			return err
		}
		return f(tx)
	})
}

// tickets looks at all of them, the oldest first.
func (x *examination) tickets(ctx context.Context) error {
	after := ""
	if !x.c.Since.IsZero() {
		if err := x.pool.QueryRow(ctx, `SELECT audit.first_ticket($1)`, x.c.Since).Scan(&after); err != nil {
			return err
		}
	}
	for after != lastID {
		err := x.looking(ctx, func(tx pgx.Tx) (err error) {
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

// page looks at the next tickets and returns the id that it has come to.
func (x *examination) page(ctx context.Context, tx pgx.Tx, after string) (string, error) {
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
