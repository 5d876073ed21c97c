package main

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"
)

// plainRow is a submit that waits for its commit.
type plainRow struct {
	id, body, event string
	done            chan error
}

// groupCommit is the least that a service can do to keep a submit: the yardstick's rows, by two committers, for up to 64 submits in
// one statement. With sign it adds one encryption and one signature, which no submit of ours can do without.
func groupCommit(ctx context.Context, pool *pgxpool.Pool, sign bool) (writer, error) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	block, err := aes.NewCipher(make([]byte, 32))
	if err != nil {
		return nil, err
	}
	box, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	line := make(chan plainRow, 1024)
	for range 2 {
		go commitRows(ctx, pool, line)
	}
	return func(_ context.Context, id string, body json.RawMessage) error {
		row := plainRow{id: id, body: string(body), event: `{"caller":"payroll-bot"}`, done: make(chan error, 1)}
		if sign {
			row.body = base64.StdEncoding.EncodeToString(box.Seal(nil, nil, body, nil))
			row.event = fmt.Sprintf(`{"caller":"payroll-bot","signature":"%x"}`, ed25519.Sign(key, body))
		}
		line <- row
		return <-row.done
	}, nil
}

// commitRows ends with the process.
func commitRows(ctx context.Context, pool *pgxpool.Pool, line <-chan plainRow) {
	for first := range line {
		rows := gatherRows(first, line)
		var ids, bodies, events []string
		for _, r := range rows {
			ids, bodies, events = append(ids, r.id), append(bodies, r.body), append(events, r.event)
		}
		_, err := pool.Exec(ctx, `WITH u AS (SELECT id::uuid, body, event FROM unnest($1::text[], $2::text[], $3::jsonb[]) AS u(id, body, event)),
			t AS (INSERT INTO yardstick.ticket (id, caller, state, body) SELECT id, 'payroll-bot', 'pending', body FROM u),
			a AS (INSERT INTO yardstick.audit (ticket_id, type, data) SELECT id, 'ticket.created', event FROM u)
			INSERT INTO yardstick.job (kind, queue, args, max_attempts) SELECT 'notify', 'notify', jsonb_build_object('ticket_id', id), 12 FROM u`, ids, bodies, events)
		for _, r := range rows {
			r.done <- err
		}
	}
}

func gatherRows(first plainRow, line <-chan plainRow) []plainRow {
	rows := []plainRow{first}
	for len(rows) < 64 {
		select {
		case r := <-line:
			rows = append(rows, r)
		default:
			return rows
		}
	}
	return rows
}
