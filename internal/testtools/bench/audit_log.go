package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/audit"
	"countersign/db"
	"countersign/internal/testtools/harness"
	"countersign/ledger"
)

// logWriters run the integrator and the signer in this process, where they must verify every signature. That is the
// most expensive setup: a service that integrates its own events finds them in its signature cache.
type logWriters struct {
	integrator *ledger.Integrator
	signer     *ledger.Signer
	close      func()
}

func (b *bench) logWriters(ctx context.Context) (k logWriters, err error) {
	public, err := harness.PublicKey(b.peers.keys.Event)
	if err != nil {
		return k, err
	}
	checkpoint, err := audit.ParseSigner(b.peers.keys.Checkpoint)
	if err != nil {
		return k, err
	}
	entries, err := db.Open(ctx, db.PoolConfig{URL: b.postgres.URL.Reveal(), Role: db.IntegratorRole, MaxConns: 3})
	if err != nil {
		return k, err
	}
	checkpoints, err := db.Open(ctx, db.PoolConfig{URL: b.postgres.URL.Reveal(), Role: db.SignerRole, MaxConns: 3})
	if err != nil {
		entries.Close()
		return k, err
	}
	k.close = func() { entries.Close(); checkpoints.Close() }
	k.integrator, err = ledger.NewIntegrator(ledger.IntegratorConfig{Log: db.NewLog(entries, nil), Known: []audit.PublicKey{public}, Now: time.Now})
	if err == nil {
		k.signer, err = ledger.NewSigner(ledger.SignerConfig{
			Log: db.NewLog(checkpoints, nil), Key: checkpoint, EventKeys: []audit.PublicKey{public}, File: ledger.NewFile(filepath.Join(b.dir, "checkpoints.txt")),
		})
	}
	return k, err
}

// auditLog measures how fast events are added to the log, and what the log costs submits. Turns with and without the log
// alternate, so that a drift in speed affects both. Events are chained and signed in both.
func (b *bench) auditLog(ctx context.Context) error {
	k, err := b.logWriters(ctx)
	if err != nil {
		return err
	}
	defer k.close()
	p, err := b.serve(ctx, false)
	if err != nil {
		return err
	}
	defer p.stop()
	if _, err := b.submits(ctx, p, b.conns, "backlog"); err != nil {
		return err
	}
	if err := b.backlog(ctx, k); err != nil {
		return err
	}
	logged := func(on bool) probe {
		return func(ctx context.Context, label string) (figures, error) {
			got, err := b.briefly().submitsLogged(ctx, p, k, on, label)
			return got.figures(err)
		}
	}
	got, err := byTurns(ctx, "log", 2*b.turns(), [2]probe{logged(false), logged(true)})
	if err != nil {
		return err
	}
	ratio, low, high := got[perSecond].ratio()
	atMost(b.out, "audit_submit_cost", 1-ratio, 0.10, "", fmt.Sprintf("%.2f to %.2f of submits, for the queue, the tree and checkpoints", 1-high, 1-low))
	ratio, low, high = got[processorUS].ratio()
	atMost(b.out, "audit_cpu_cost", ratio-1, 0.10, "", fmt.Sprintf("%.2f to %.2f of what a submit costs the service and Postgres", low-1, high-1))
	return nil
}

func (b *bench) backlog(ctx context.Context, k logWriters) error {
	began, events := time.Now(), 0
	for {
		n, err := k.integrator.Round(ctx)
		if err != nil {
			return err
		}
		if events += n; n == 0 {
			break
		}
	}
	line(b.out, "audit_integrated_per_second", float64(events)/time.Since(began).Seconds(), ">=", 3000, "", float64(events)/time.Since(began).Seconds() >= 3000,
		fmt.Sprintf("%d events, every signature checked", events))
	return nil
}

// submitsLogged is one turn. If logged is false, events are not even queued for the log.
func (b *bench) submitsLogged(ctx context.Context, p *process, k logWriters, logged bool, label string) (got load, err error) {
	if err := b.queueForLog(ctx, logged); err != nil {
		return got, err
	}
	if !logged {
		return b.submits(ctx, p, b.conns, label)
	}
	caughtUp, began := make(chan error, 1), time.Now()
	go func() { caughtUp <- k.catchUp(ctx) }()
	got, err = b.submits(ctx, p, b.conns, label)
	spent := b.postgresCPU()
	err = errors.Join(err, <-caughtUp) // work that outlasts the turn counts too
	n := float64(len(got.latencies))
	got.rate, got.cpu = n/time.Since(began).Seconds(), got.cpu+perRequest(b.postgresCPU()-spent, n)
	return got, err
}

// catchUp integrates and signs the events of the previous turn. It is not cancelled with its turn, because a cancelled
// round would be repeated.
func (k logWriters) catchUp(ctx context.Context) error {
	for before := 0; ; {
		n, err := k.integrator.Round(ctx)
		if err != nil || n == 0 || n < before { // the round was not full
			return errors.Join(err, k.signer.Round(ctx))
		}
		before = n
	}
}

func (b *bench) queueForLog(ctx context.Context, on bool) error {
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	verb := map[bool]string{true: "ENABLE", false: "DISABLE"}[on]
	_, err = conn.Exec(ctx, "ALTER TABLE audit_events "+verb+" TRIGGER stage")
	return err
}

// checkpointLag prints how long events waited for a signed checkpoint. Events that still wait count until now.
func (b *bench) checkpointLag(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var lag time.Duration
	var events int
	if err := conn.QueryRow(ctx, `SELECT count(*), percentile_disc(0.99) WITHIN GROUP (ORDER BY
			coalesce((SELECT at FROM audit_checkpoints WHERE size > l.leaf_index ORDER BY size LIMIT 1), now()) - e.at)
		FROM audit_events e LEFT JOIN audit_leaves l ON l.stream = e.ticket_id AND l.seq = e.seq`).Scan(&events, &lag); err != nil {
		return err
	}
	atMost(b.out, "checkpoint_lag_p99", ms(lag), 5000, "ms", fmt.Sprintf("%d events", events))
	return nil
}
