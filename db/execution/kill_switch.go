package execution

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/db/pg"
	"countersign/db/riversql"
	"countersign/internal/concurrency/sleep"
)

// CallsStream is the stream of kill switch events. CallsHalted and CallsResumed are their types.
const (
	CallsStream  = "calls"
	CallsHalted  = "calls.halted"
	CallsResumed = "calls.resumed"
)

// ErrHalted means that calls are stopped because the kill switch is on.
var ErrHalted = errors.New("the kill switch is on: no call is sent until an operator resumes calls")

// Switch is the state of the kill switch.
type Switch struct {
	// Queue reports whether River's execute queue is paused. Anyone with write access to the database can change that.
	Queue bool
	// Last is the latest signed event of the switch. It is zero if the switch was never used.
	Last audit.Record
	// Flaw describes what is wrong with the switch's events. It is empty if they verify.
	Flaw string
}

// Forbids returns nil if calls may be sent. It returns ErrHalted if a signed event halted them, the queue is paused or
// the events have a flaw. The error also reports a queue that was resumed without an event.
func (s Switch) Forbids() error {
	halted := s.Last.Type != "" && s.Last.Type != CallsResumed
	switch {
	case s.Flaw != "":
		return fmt.Errorf("%w; %s", ErrHalted, s.Flaw)
	case halted && !s.Queue:
		return fmt.Errorf("%w; the execute queue was resumed directly in the database, without a signed event", ErrHalted)
	case halted || s.Queue:
		return ErrHalted
	}
	return nil
}

// switchColumns and switchTables select whether the queue is paused, the switch's latest event with its signature and
// key certificate, and the highest sequence number that the log has for the switch.
const (
	switchColumns = riversql.ExecutePaused + `,
		coalesce(e.canon, ''), coalesce(e.signature, ''), coalesce(k.certificate, ''),
		(SELECT coalesce(max(seq), 0) FROM audit_leaves WHERE stream = '` + CallsStream + `')`
	switchTables = ` FROM (SELECT) AS one
		LEFT JOIN LATERAL (SELECT canon, signature, key_id FROM service_events WHERE stream = '` + CallsStream + `' AND seq IS NOT NULL
			ORDER BY seq DESC LIMIT 1) e ON true
		LEFT JOIN LATERAL (` + certificateOf + `e.key_id` + newestCertificate + `) k ON true`
)

// certificateOf, a key's id and newestCertificate select that key's certificate. Each replacement of the log's key adds
// one, in a row whose key_id ends with a space and the number of the replacement.
const (
	certificateOf     = `SELECT certificate FROM audit_keys WHERE split_part(key_id, ' ', 1) = `
	newestCertificate = ` ORDER BY length(key_id) DESC, key_id DESC LIMIT 1`
)

// switchRow is the result of switchColumns.
type switchRow struct {
	queue            bool
	canon, signature []byte
	certificate      string
	loggedSeq        int64
}

func (r *switchRow) targets() []any {
	return []any{&r.queue, &r.canon, &r.signature, &r.certificate, &r.loggedSeq}
}

// killSwitch remembers the switch's latest verified event, so that deleting it from the database has no effect.
type killSwitch struct {
	trusted audit.Keyring
	log     audit.PublicKey // certifies other keys; the zero key certifies none

	mu    sync.Mutex
	canon []byte // the signed bytes of last
	last  audit.Record
}

// evaluate returns the state of the switch from a row and the remembered event.
func (k *killSwitch) evaluate(r switchRow) Switch {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := Switch{Queue: r.queue}
	if len(r.canon) > 0 && !bytes.Equal(r.canon, k.canon) {
		switch read, err := k.verify(r); {
		case err != nil:
			out.Flaw = "the latest kill switch event is not genuine: " + err.Error()
		case read.Seq > k.last.Seq || read.At.After(k.last.At): // otherwise the row is stale, or later events were deleted
			k.canon, k.last = r.canon, read
		}
	}
	out.Last = k.last
	if out.Flaw == "" && r.loggedSeq > k.last.Seq {
		out.Flaw = fmt.Sprintf("kill switch event %d was deleted", r.loggedSeq)
	}
	return out
}

// verify verifies an event. It also accepts a key that the log certifies, because the latest event may be years old and
// its key no longer configured.
func (k *killSwitch) verify(r switchRow) (audit.Record, error) {
	e, err := audit.ParseRecord(r.canon)
	switch {
	case err != nil:
		return e, err
	case e.Stream != CallsStream:
		return e, errors.New("it belongs to another stream")
	}
	err = k.trusted.Verify(e.KeyID, r.canon, r.signature)
	if err == nil || k.log.Text == "" {
		return e, err
	}
	if key, certErr := audit.OpenCertificate(r.certificate, k.log); certErr == nil && key.ID == e.KeyID && key.Verify(r.canon, r.signature) {
		return e, nil
	}
	return e, err
}

// Switch reads the state of the kill switch.
func (s *Store) Switch(ctx context.Context) (Switch, error) {
	return readSwitch(ctx, s.pool, s.killSwitch)
}

// ReadSwitch is [Store.Switch] without a Store. It trusts events signed by keys, or by a key that log certifies.
func ReadSwitch(ctx context.Context, pool *pgxpool.Pool, keys []audit.PublicKey, log audit.PublicKey) (Switch, error) {
	return readSwitch(ctx, pool, &killSwitch{trusted: audit.NewKeyring(keys...), log: log})
}

func readSwitch(ctx context.Context, pool *pgxpool.Pool, known *killSwitch) (Switch, error) {
	var r switchRow
	if err := pool.QueryRow(ctx, `SELECT `+switchColumns+switchTables).Scan(r.targets()...); err != nil {
		return Switch{}, pg.Classify(fmt.Errorf("read the kill switch: %w", err))
	}
	return known.evaluate(r), nil
}

// switchReadersSQL lists the open transactions that have read the kill switch, optionally only those among $1. Such a
// transaction keeps a lock on river_queue until it ends. A backup has that lock too, and sends nothing.
const switchReadersSQL = `SELECT coalesce(array_agg(l.virtualtransaction), '{}') FROM pg_locks l JOIN pg_stat_activity a USING (pid)
	WHERE l.relation = '` + riversql.QueueTable + `'::regclass AND l.mode = 'AccessShareLock' AND a.datname = current_database()
	AND a.application_name <> 'pg_dump' AND ($1::text[] IS NULL OR l.virtualtransaction = ANY ($1))`

// AwaitSwitchReaders waits for the transactions that may have seen the switch off, because each can still commit a send
// intent or an access record. This costs the calls nothing, unlike a lock that all of them would take.
func (s *Store) AwaitSwitchReaders(ctx context.Context) error {
	var open []string
	for range sleep.NowAndTicks(ctx, 20*time.Millisecond) {
		if err := s.pool.QueryRow(ctx, switchReadersSQL, open).Scan(&open); err != nil || len(open) == 0 {
			return err
		}
	}
	return ctx.Err()
}
