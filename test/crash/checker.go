package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/audit"
	"countersign/db/invariants"
	"countersign/db/pg"
	"countersign/internal/envelope"
	"countersign/test/auditcheck"
	"countersign/test/harness"
)

// checker checks the invariants against the database, and the database against what the peers observed.
type checker struct {
	postgres *postgres
	peers    *peers
	config   invariants.Config
	counts   map[invariants.Promise]int64
	known    map[invariants.Finding]bool
	slow     []string // the tickets that the last waitIdle waited long for
}

func newChecker(p *postgres, w *peers) (*checker, error) {
	j := &checker{postgres: p, peers: w, counts: make(map[invariants.Promise]int64), known: make(map[invariants.Finding]bool)}
	var err error
	if j.config.Box, err = envelope.New(w.keys.Keyset); err != nil {
		return nil, err
	}
	events, err := harness.PublicKey(w.keys.Event)
	if err != nil {
		return nil, err
	}
	j.config.Keys, j.config.Secrets, j.config.Grace = audit.NewKeyring(events), canaries, 30*time.Second
	j.config.Log, err = harness.PublicKey(w.keys.Checkpoint)
	return j, err
}

// waitIdle waits until all tickets have ended and no callback is pending. It counts the states of the tickets of a cycle.
func (j *checker) waitIdle(ctx context.Context, cycle int) (map[string]int, error) {
	conn, err := pgx.Connect(ctx, j.postgres.owner())
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	var open []string
	began := time.Now()
	j.slow = nil
	err = harness.Until(ctx, func() (bool, error) {
		rows, err := conn.Query(ctx, `SELECT id || ' ' || state || ' ' || callback_state FROM tickets WHERE finished_at IS NULL OR callback_state = 'pending' LIMIT 5`)
		if err != nil {
			return false, err
		}
		if open, err = pgx.CollectRows(rows, pgx.RowTo[string]); len(open) > 0 && time.Since(began) > cardTimeout {
			j.slow = open
		}
		return len(open) == 0, err
	})
	if err != nil {
		return nil, fmt.Errorf("%w while waiting for %q", err, open)
	}
	states := make(map[string]int)
	rows, err := conn.Query(ctx, `SELECT t.state, count(*) FROM tickets t JOIN idempotency_keys k ON k.ticket_id = t.id WHERE k.key LIKE $1 GROUP BY 1`, fmt.Sprintf("cycle-%d-%%", cycle))
	if err != nil {
		return nil, err
	}
	var state string
	var n int
	_, err = pgx.ForEachRow(rows, []any{&state, &n}, func() error { states[state] = n; return nil })
	return states, err
}

// check checks the tickets created since a time, and returns the new findings.
func (j *checker) check(ctx context.Context, since time.Time) (found []invariants.Finding, err error) {
	pool, err := pg.Open(ctx, pg.PoolConfig{URL: j.postgres.owner(), MaxConns: 2, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	defer pool.Close()
	c := j.config
	c.Since = since
	report, err := invariants.Check(ctx, pool, c)
	if err != nil {
		return nil, err
	}
	tickets, err := readTickets(ctx, pool)
	if err != nil {
		return nil, err
	}
	overspent, err := j.peers.overspent(ctx, pool)
	if err != nil {
		return nil, err
	}
	return j.record(slices.Concat(report.Findings, j.peers.compare(tickets), overspent, j.peers.overgranted())), nil
}

func (j *checker) record(all []invariants.Finding) (found []invariants.Finding) {
	for _, f := range all {
		if !j.known[f] {
			j.known[f] = true
			j.counts[f.Promise]++
			found = append(found, f)
		}
	}
	return found
}

// checkAll checks every ticket again, and searches the logs, the recorded requests and Slack for secrets. It
// also verifies the audit log.
func (j *checker) checkAll(ctx context.Context, dir string) error {
	found, err := j.check(ctx, time.Time{})
	if err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.*l*")) // logs and recorded requests
	if err != nil {
		return err
	}
	slack, err := json.Marshal(j.peers.slack.Snapshot())
	if err != nil {
		return err
	}
	texts := map[string][]byte{"Slack": slack}
	for _, name := range files {
		if texts[filepath.Base(name)], err = os.ReadFile(name); err != nil {
			return err
		}
	}
	for where, text := range texts {
		for _, secret := range canaries {
			if bytes.Contains(text, []byte(secret)) {
				found = append(found, j.record([]invariants.Finding{{Promise: invariants.Leaked, Detail: "a secret appears in " + where}})...)
			}
		}
	}
	if len(found) > 0 {
		return fmt.Errorf("final check: %+v", found)
	}
	return auditcheck.Log{DatabaseURL: j.postgres.owner(), Key: j.config.Log.Text, Box: j.config.Box}.Verify(ctx)
}
