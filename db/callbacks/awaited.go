package callbacks

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
)

// Awaited counts the tickets of a caller that have still to send a callback to one URL.
type Awaited struct {
	Caller, URL string
	Tickets     int
}

// ListAwaited counts the open tickets with a callback, and the tickets with a pending delivery.
func ListAwaited(ctx context.Context, pool *pgxpool.Pool) ([]Awaited, error) {
	rows, _ := pool.Query(ctx, `SELECT t.caller, c.callback_url, count(*)
		FROM (SELECT id FROM tickets WHERE wake_at IS NOT NULL UNION SELECT ticket_id FROM deliveries WHERE state = 'pending') awaited
		JOIN tickets t USING (id) JOIN calls c ON c.ticket_id = t.id
		WHERE c.callback_url IS NOT NULL GROUP BY 1, 2`) // CollectRows returns the error
	awaited, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Awaited])
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("count the awaited callbacks: %w", err))
	}
	return awaited, nil
}
