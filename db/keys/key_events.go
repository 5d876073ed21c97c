package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/pg"
)

// keysStream records changes to the keys with which callers and people authenticate. KeysChanged is the type of its
// events.
const (
	keysStream  = "keys"
	KeysChanged = "keys.changed"
)

// keySet is the data of a KeysChanged event.
type keySet struct {
	Keys    []string `json:"keys"`
	Added   []string `json:"added"`
	Removed []string `json:"removed"`
}

// NoteKeys records the valid keys, which must be sorted, unless they equal the last recorded ones. Processes that start
// with the same keys therefore write one event.
func (s *Store) NoteKeys(ctx context.Context, actor approvals.Actor, keys []string) error {
	return pg.Classify(pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			if _, err := auditlog.LockStream(ctx, tx, keysStream); err != nil {
				return err
			}
			var last keySet
			err := tx.QueryRow(ctx, `SELECT data FROM service_events WHERE stream = $1 ORDER BY seq DESC LIMIT 1`, keysStream).Scan(&last)
			if err != nil && !errors.Is(err, pgx.ErrNoRows) {
				return fmt.Errorf("read the previous keys: %w", err)
			}
			now := keySet{Keys: keys, Added: without(keys, last.Keys), Removed: without(last.Keys, keys)}
			if len(now.Added)+len(now.Removed) == 0 {
				return nil
			}
			return auditlog.AppendEvent(ctx, s.auditlog, tx, keysStream, KeysChanged, actor, now)
		})
	}))
}

// without returns the elements of list that are not in other, which must be sorted.
func without(list, other []string) []string {
	out := []string{}
	for _, x := range list {
		if _, there := slices.BinarySearch(other, x); !there {
			out = append(out, x)
		}
	}
	return out
}
