package feed

import (
	"context"
	"fmt"

	"countersign/db/pg"
)

// Current reads the version, state and caller of a ticket. A missing ticket is an error with CodeNotFound.
func Current(ctx context.Context, s *Store, id string) (c Change, err error) {
	err = s.shared.QueryRow(ctx, `SELECT id, version, state, caller FROM tickets WHERE id = $1`, id).Scan(&c.ID, &c.Version, &c.State, &c.Caller)
	if err != nil && ctx.Err() != nil { // the caller's deadline says nothing about the database
		return Change{}, fmt.Errorf("read the version of ticket %s: %w", id, ctx.Err())
	}
	return c, pg.Classify(err)
}
