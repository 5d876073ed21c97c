package auditlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// LogCursor is a position in the log: after Size entries, of which the last has Hash. The zero value is the start.
type LogCursor struct {
	Size int64
	Hash []byte
}

// ErrCursor means that the log does not have a cursor's entry.
var ErrCursor = errors.New("the cursor is not in this audit log")

// logEntry is an entry of the log. At is nil for an access record and for a deleted event.
type logEntry struct {
	Index  int64
	Stream string
	Seq    int64
	Hash   []byte
	At     *time.Time
}

// FollowLog returns the matching events among the next f.Limit entries of the log, and the cursor after those entries.
// It ignores f.After and f.OldestFirst.
//
// Time cannot order events for a reader that must miss none, because transactions commit out of order. The log can: it
// numbers events after they commit, and without gaps. A standby could lack the cursor's entry, so the primary is read.
func (s *Store) FollowLog(ctx context.Context, f AuditFilter, from LogCursor) ([]AuditEvent, LogCursor, error) {
	rows, err := s.pool.Query(ctx, `SELECT l.leaf_index, l.stream, l.seq, l.hash, coalesce(e.at, s.at)
		FROM (SELECT * FROM audit_leaves WHERE leaf_index >= $1::bigint - 1 AND leaf_index < $1::bigint + $2) l
		LEFT JOIN audit_events e ON l.stream LIKE 'tkt\_%' AND e.ticket_id = l.stream AND e.seq = l.seq
		LEFT JOIN service_events s ON l.stream NOT LIKE 'tkt\_%' AND s.stream = l.stream COLLATE "default" AND s.seq = l.seq
		ORDER BY l.leaf_index`, from.Size, f.Limit)
	if err != nil {
		return nil, from, pg.Classify(fmt.Errorf("read the log: %w", err))
	}
	entries, err := pgx.CollectRows(rows, pgx.RowToStructByPos[logEntry])
	if err != nil {
		return nil, from, pg.Classify(fmt.Errorf("read the log: %w", err))
	}
	if from.Size > 0 {
		if len(entries) == 0 || entries[0].Index != from.Size-1 || !bytes.Equal(entries[0].Hash, from.Hash) {
			return nil, from, ErrCursor
		}
		entries = entries[1:]
	}
	if len(entries) == 0 {
		return nil, from, nil
	}
	events, err := s.eventsOf(ctx, f.withDefaults(), entries)
	last := entries[len(entries)-1]
	return events, LogCursor{Size: last.Index + 1, Hash: last.Hash}, pg.Classify(err)
}

// eventsOf returns the events of entries that match f, in the order of the entries.
func (s *Store) eventsOf(ctx context.Context, f AuditFilter, entries []logEntry) ([]AuditEvent, error) {
	var streams []string
	var seqs []int64
	var times []time.Time
	for _, e := range entries {
		if e.At != nil && !e.At.Before(f.Since) && e.At.Before(f.Until) && (len(f.Streams) == 0 || slices.Contains(f.Streams, e.Stream)) {
			streams, seqs, times = append(streams, e.Stream), append(seqs, e.Seq), append(times, *e.At)
		}
	}
	if len(streams) == 0 {
		return nil, nil
	}
	f.OldestFirst = true
	f.After, f.Until = AuditPlace{At: slices.MinFunc(times, time.Time.Compare)}, slices.MaxFunc(times, time.Time.Compare).Add(time.Microsecond)
	events, _, _, err := scanEvents(ctx, s.pool, f, len(streams), len(streams), streams, seqs)
	if err != nil {
		return nil, fmt.Errorf("read the audit events: %w", err)
	}
	position := func(e AuditEvent) int {
		return slices.IndexFunc(entries, func(l logEntry) bool { return l.Seq == e.Seq && l.Stream == e.Stream })
	}
	slices.SortFunc(events, func(a, b AuditEvent) int { return position(a) - position(b) })
	return events, nil
}
