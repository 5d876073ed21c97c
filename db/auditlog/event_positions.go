package auditlog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
)

// LogPlace is the position of an event in the log.
type LogPlace struct {
	Index int64
	// Signed means that a checkpoint covers the event.
	Signed bool
}

// LogPlaces returns the position of each event. An entry is nil if the event is not in the log yet, or if its leaf has
// a different hash. A standby may serve the query.
func (s *Store) LogPlaces(ctx context.Context, events []AuditEvent) (out []*LogPlace, err error) {
	err = s.standby.MayLag(ctx, func(pool *pgxpool.Pool) (err error) {
		out, err = logPlaces(ctx, pool, events)
		return err
	})
	return out, err
}

func logPlaces(ctx context.Context, pool *pgxpool.Pool, events []AuditEvent) ([]*LogPlace, error) {
	out := make([]*LogPlace, len(events))
	var streams []string
	var seqs []int64
	var hashes [][]byte
	for _, e := range events {
		streams, seqs, hashes = append(streams, e.Stream), append(seqs, e.Seq), append(hashes, e.Hash)
	}
	rows, err := pool.Query(ctx, `SELECT u.n - 1, l.leaf_index, l.leaf_index < coalesce((SELECT max(size) FROM audit_checkpoints), 0)
		FROM unnest($1::text[], $2::bigint[], $3::bytea[]) WITH ORDINALITY AS u(stream, seq, hash, n)
		JOIN audit_leaves l ON l.stream = u.stream AND l.seq = u.seq AND l.hash = u.hash`, streams, seqs, hashes)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("find the log positions of events: %w", err))
	}
	var n int
	var place LogPlace
	_, err = pgx.ForEachRow(rows, []any{&n, &place.Index, &place.Signed}, func() error {
		found := place
		out[n] = &found
		return nil
	})
	return out, pg.Classify(err)
}
