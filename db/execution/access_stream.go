package execution

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
)

// maxStreamCalls bounds the calls of one stream. Exports, the verifier and retention each handle a stream as a whole.
const maxStreamCalls = 10_000

// errStreamLost means that the database lacks the stream's last event, after a restore, a failover or a retention.
var errStreamLost = errors.New("the database no longer has the last event of the access stream")

// accessStream is a chain of access events. Only the process that made it writes to it, so a write needs no lock in the
// database and no read before it.
type accessStream struct {
	name        string
	hour        time.Time
	seq         int64
	head        audit.Hash
	calls       int
	unconfirmed *accessEvent // the next event, which may or may not be stored
	lost        bool         // nothing more can be written

	// These are guarded by accessLog.mu.
	running      int // calls without a result
	results      map[string]audit.AccessResult
	resultsSince time.Duration
}

// newAccessStream names a stream as a ticket of that time would be named, which is what retention compares.
func newAccessStream(now time.Time) *accessStream {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], uint64(now.UnixMilli())<<16)
	_, _ = rand.Read(id[6:]) // it never fails
	name := audit.AccessPrefix + strings.TrimPrefix(approvals.TicketID(id), audit.TicketPrefix)
	return &accessStream{name: name, hour: now.Truncate(time.Hour), head: audit.Genesis(name)}
}

// takesCalls reports whether more calls may be added. All calls of a stream are in one hour, and so in one month.
func (s *accessStream) takesCalls(now time.Time) bool {
	return !s.lost && s.unconfirmed == nil && s.calls < maxStreamCalls && now.Truncate(time.Hour).Equal(s.hour)
}

// complete reports whether nothing remains to be written. A first event that is unconfirmed is not repeated: its calls
// were not sent, and an outage would leave one such stream for every batch.
func (s *accessStream) complete() bool {
	allRecorded := s.unconfirmed == nil && s.running == 0 && len(s.results) == 0
	return s.lost || s.seq == 0 || allRecorded
}

func (s *accessStream) addResult(key string, result audit.AccessResult, now time.Duration) {
	if s.results == nil {
		s.results, s.resultsSince = make(map[string]audit.AccessResult), now
	}
	s.results[key] = result
}

func resultKey(seq int64, index int) string {
	return strconv.FormatInt(seq, 10) + "." + strconv.Itoa(index)
}

// accessEvent is a row of access_batches.
type accessEvent struct {
	audit.Record
	calls, results []byte
	callCount      int
	hash           audit.Hash
	signature      []byte
}

// sealAccess signs the next event of a stream. The view access_events must rebuild the same bytes.
func (s *Store) sealAccess(stream *accessStream, calls []audit.AccessRecord, results map[string]audit.AccessResult) (e accessEvent, err error) {
	e.calls, err = canonicalJSON(calls)
	if err != nil {
		return e, err
	}
	e.results = []byte("{}")
	if len(results) > 0 {
		e.results, err = canonicalJSON(results)
		if err != nil {
			return e, err
		}
	}
	e.Record = audit.Record{
		Stream: stream.name, Seq: stream.seq + 1, Prev: stream.head, Type: "access.recorded", At: s.Now().UTC().Truncate(time.Microsecond),
		Actor: approvals.Actor{Kind: approvals.ActorWorker, Via: "proxy"}, KeyID: s.signer.ID(),
		Data: slices.Concat([]byte(`{"calls":`), e.calls, []byte(`,"results":`), e.results, []byte(`}`)),
	}
	canon := e.Canon()
	e.callCount, e.hash, e.signature = len(calls), audit.Leaf(canon), s.signer.Sign(canon)
	auditlog.RememberSignature(s.signatures, e.hash, e.Prev, e.signature)
	return e, nil
}

// canonicalJSON is a faster [audit.CanonicalJSON] for structs whose fields are sorted. The two differ only for invalid
// UTF-8, which encoding/json writes as an escape.
func canonicalJSON(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err == nil && !bytes.Contains(text, []byte(`\ufffd`)) {
		return text, nil
	}
	return audit.CanonicalJSON(v)
}

// insertAccessSQL appends an event if its predecessor is stored, and reports whether it is. Repeating it is harmless.
const insertAccessSQL = `WITH follows AS (
		SELECT WHERE CASE $2::bigint WHEN 1 THEN $1::text >= (SELECT stream FROM first_access_stream)
			ELSE EXISTS (SELECT FROM access_events WHERE stream = $1 AND seq = $2 - 1 AND hash = $5::bytea) END
	), inserted AS (
		INSERT INTO access_batches (stream, seq, at, key_id, prev_hash, hash, signature, results, calls)
		SELECT $1, $2, $3::timestamptz, $4::text, $5, $6::bytea, $7::bytea, $8::json, $9::json FROM follows ON CONFLICT DO NOTHING
	) SELECT EXISTS (SELECT FROM follows)`

// insertAccess commits an event with the statements in b, in one round trip.
func (s *Store) insertAccess(ctx context.Context, b *pgx.Batch, e accessEvent) error {
	var follows bool
	b.Queue(insertAccessSQL, e.Stream, e.Seq, e.At, e.KeyID, e.Prev[:], e.hash[:], e.signature, e.results, e.calls).
		QueryRow(func(row pgx.Row) error { return row.Scan(&follows) })
	if err := s.shared.SendBatch(ctx, b).Close(); err != nil {
		return pg.Classify(fmt.Errorf("record calls without a ticket: %w", err))
	}
	if !follows {
		return errStreamLost
	}
	return nil
}
