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
	"countersign/db"
	"countersign/envelope"
	"countersign/internal/testtools/harness"
	"countersign/invariants"
)

// judge holds the database against what must always be true, and both against the ledgers.
type judge struct {
	postgres *postgres
	world    *world
	config   invariants.Config
	counts   map[invariants.Promise]int64
	known    map[invariants.Finding]bool
	slow     []string // what the last rest has waited for, if that was long
}

func newJudge(_ context.Context, p *postgres, w *world) (*judge, error) {
	j := &judge{postgres: p, world: w, counts: make(map[invariants.Promise]int64), known: make(map[invariants.Finding]bool)}
	var err error
	if j.config.Box, err = envelope.New(w.keyset); err != nil {
		return nil, err
	}
	events, err := publicOf(w.eventKey)
	if err != nil {
		return nil, err
	}
	j.config.Keys, j.config.Secrets, j.config.Grace = audit.NewKeyring(events), canaries, 30*time.Second
	j.config.Log, err = publicOf(w.checkpointKey)
	return j, err
}

func publicOf(key string) (audit.PublicKey, error) {
	s, err := audit.ParseSigner(key)
	if err != nil {
		return audit.PublicKey{}, err
	}
	return audit.ParsePublicKey(s.Public())
}

// rest waits until every ticket is over and every caller told, and returns how those of a cycle ended.
func (j *judge) rest(ctx context.Context, cycle int) (map[string]int, error) {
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
		if open, err = pgx.CollectRows(rows, pgx.RowTo[string]); len(open) > 0 && time.Since(began) > patience {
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

// look examines the tickets made since then, and returns what it has not found before.
func (j *judge) look(ctx context.Context, since time.Time) (found []invariants.Finding, err error) {
	pool, err := db.Open(ctx, db.PoolConfig{URL: j.postgres.owner(), MaxConns: 2, Logger: slog.New(slog.DiscardHandler)})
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
	overspent, err := j.world.overspent(ctx, pool)
	if err != nil {
		return nil, err
	}
	return j.note(slices.Concat(report.Findings, j.world.compare(tickets), overspent, j.world.overgranted())), nil
}

func (j *judge) note(all []invariants.Finding) (found []invariants.Finding) {
	for _, f := range all {
		if !j.known[f] {
			j.known[f] = true
			j.counts[f.Promise]++
			found = append(found, f)
		}
	}
	return found
}

// lastly looks at every ticket once more, and for secrets in all that was written outside of the database.
func (j *judge) lastly(ctx context.Context, dir string) error {
	found, err := j.look(ctx, time.Time{})
	if err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.*l*")) // logs and ledgers
	if err != nil {
		return err
	}
	slack, err := json.Marshal(j.world.slack.Snapshot())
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
				found = append(found, j.note([]invariants.Finding{{Promise: invariants.Leaked, Detail: "a secret stands in " + where}})...)
			}
		}
	}
	if len(found) > 0 {
		return fmt.Errorf("in the end: %+v", found)
	}
	return nil
}
