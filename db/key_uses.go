package db

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// keyID identifies an API key by the first half of its hash.
type keyID = [16]byte

// keyUses holds the uses of API keys that are not stored yet.
type keyUses struct {
	mu sync.Mutex
	at map[keyID]time.Time
}

// NoteKeyUse remembers that the API key with this hash was accepted. It does not touch the database, so a request does
// not wait for a write; [Store.SaveKeyUses] does.
func (s *Store) NoteKeyUse(hash [32]byte, at time.Time) {
	s.keyUses.mu.Lock()
	defer s.keyUses.mu.Unlock()
	if s.keyUses.at == nil {
		s.keyUses.at = make(map[keyID]time.Time)
	}
	s.keyUses.at[keyID(hash[:])] = at
}

// SaveKeyUses stores the noted uses. After an error, they stay noted.
func (s *Store) SaveKeyUses(ctx context.Context) error {
	s.keyUses.mu.Lock()
	noted := maps.Clone(s.keyUses.at)
	s.keyUses.mu.Unlock()
	if len(noted) == 0 {
		return nil
	}
	var ids [][]byte
	var times []time.Time
	for id, at := range noted {
		ids, times = append(ids, id[:]), append(times, at)
	}
	// The order keeps two processes from deadlocking.
	_, err := s.pool.Exec(ctx, `INSERT INTO key_uses AS k SELECT * FROM unnest($1::bytea[], $2::timestamptz[]) ORDER BY 1
		ON CONFLICT (key_id) DO UPDATE SET used_at = greatest(k.used_at, excluded.used_at)`, ids, times)
	if err != nil {
		return pg.Classify(fmt.Errorf("store the uses of keys: %w", err))
	}
	s.keyUses.mu.Lock()
	defer s.keyUses.mu.Unlock()
	maps.DeleteFunc(s.keyUses.at, func(id keyID, at time.Time) bool { return at.Equal(noted[id]) })
	return nil
}

// KeyUses returns a function that says when the API key with a hash was last used, or zero if no use is recorded. It
// lacks the uses that other processes have not saved yet.
func (s *Store) KeyUses(ctx context.Context) (func(hash [32]byte) time.Time, error) {
	if err := s.SaveKeyUses(ctx); err != nil {
		return nil, err
	}
	all := make(map[keyID]time.Time)
	var id []byte
	var at time.Time
	rows, _ := s.pool.Query(ctx, `SELECT key_id, used_at FROM key_uses`) // ForEachRow returns the error
	if _, err := pgx.ForEachRow(rows, []any{&id, &at}, func() error { all[keyID(id)] = at; return nil }); err != nil {
		return nil, pg.Classify(fmt.Errorf("read the uses of keys: %w", err))
	}
	return func(hash [32]byte) time.Time { return all[keyID(hash[:])] }, nil
}
