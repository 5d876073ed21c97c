package execution

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/audit"
	"countersign/db/pg"
	"countersign/internal/concurrency/batch"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
)

const (
	accessBatchSize = 64
	accessQueueSize = 1024
	accessTimeout   = 5 * time.Second
	// resultDelay is how long a result waits for a batch of calls to share an event with.
	resultDelay = time.Second
)

// The errors in results that this package records itself.
const (
	errorRestoreStop = "held"
	errorUnrecorded  = "database"
)

// accessLog writes access records. It runs one batch at a time, because each event is chained to the one before it.
type accessLog struct {
	store   *Store
	batcher *batch.Batcher[*accessItem]

	writing sync.Mutex // held during a write; guards current, streams and their chains
	current *accessStream
	streams []*accessStream // current, and earlier ones that still expect results

	mu sync.Mutex // guards the results of all streams
}

type accessItem struct {
	record audit.AccessRecord
	access Access
}

// Access is a stored access record that has no result yet.
type Access struct {
	log    *accessLog
	stream *accessStream
	key    string
}

// ID identifies the record in the view audit.access.
func (a Access) ID() string { return a.stream.name + "." + a.key }

// Finish adds the result of the call. It must be called once. It does not wait: the result is written with the next
// batch, after about a second, or when the store closes.
func (a Access) Finish(result audit.AccessResult) {
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	a.stream.running--
	a.stream.addResult(a.key, result, a.log.store.clock.elapsed())
}

func newAccessLog(s *Store) *accessLog {
	l := &accessLog{store: s}
	l.batcher = batch.New(batch.Config[*accessItem]{
		Run: l.writeCalls, MaxSize: accessBatchSize, MaxQueued: accessQueueSize, MaxWait: deadline.Of(2 * time.Second), Timeout: deadline.Of(accessTimeout),
		Fatal: func(error) bool { return true }, // the calls share one row
	})
	return l
}

// RecordAccess signs and commits the record of a call that has no ticket. The call may be sent only if there is no
// error. It reads the stops in the same round trip.
//
// Errors: ErrHalted, ErrLogHeld, tickets.ErrLogUnchecked and ErrUnavailable.
func (s *Store) RecordAccess(ctx context.Context, record audit.AccessRecord) (Access, error) {
	if err := s.confirmStop(ctx); err != nil {
		return Access{}, err
	}
	item := &accessItem{record: record}
	// A stored record needs its result, so the wait outlasts ctx.
	err := s.access.batcher.Do(context.WithoutCancel(ctx), record.Caller, item)
	if errors.Is(err, batch.ErrFull) {
		err = fmt.Errorf("%w: too many access records are queued", pg.ErrUnavailable)
	}
	return item.access, err
}

// confirmStop reads the stops again if the cached status has one, so that refused calls do not fill the log.
func (s *Store) confirmStop(ctx context.Context) error {
	if s.currentStatus().stops.check() == nil {
		return nil
	}
	stops, err := s.readStops(s.pool.QueryRow(ctx, stopsSQL))
	if err != nil {
		return pg.Classify(fmt.Errorf("read the stops: %w", err))
	}
	return stops.check()
}

// writeCalls records a batch of calls. If the database has lost the end of the stream, it starts a new one.
func (l *accessLog) writeCalls(ctx context.Context, items []*accessItem) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	err := l.appendCalls(ctx, items)
	if errors.Is(err, errStreamLost) {
		err = l.appendCalls(ctx, items)
	}
	return err
}

func (l *accessLog) appendCalls(ctx context.Context, items []*accessItem) error {
	now := l.store.Now()
	if l.current == nil || !l.current.takesCalls(now) {
		l.current = newAccessStream(now)
		l.streams = append(l.streams, l.current)
	}
	stream, calls := l.current, make([]audit.AccessRecord, len(items))
	for i, item := range items {
		calls[i] = item.record
	}
	var stops stopState
	b := &pgx.Batch{}
	b.Queue(stopsSQL).QueryRow(func(row pgx.Row) (err error) {
		stops, err = l.store.readStops(row)
		return err
	})
	if err := l.append(ctx, b, stream, calls); err != nil {
		return err
	}
	if err := stops.check(); err != nil {
		l.failCalls(stream, len(calls), errorRestoreStop)
		return err
	}
	for i, item := range items {
		item.access = Access{log: l, stream: stream, key: resultKey(stream.seq, i)}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	stream.running += len(items)
	return nil
}

// append writes the calls and the stream's pending results as one event, after the statements in b.
func (l *accessLog) append(ctx context.Context, b *pgx.Batch, stream *accessStream, calls []audit.AccessRecord) error {
	l.mu.Lock()
	results := stream.results
	stream.results = nil
	l.mu.Unlock()
	event, err := l.store.sealAccess(stream, calls, results)
	if err != nil {
		return err
	}
	return l.commit(ctx, b, stream, event)
}

// commit stores an event. After an error it is unknown whether the event was stored, so the stream keeps it for flush
// to repeat.
func (l *accessLog) commit(ctx context.Context, b *pgx.Batch, stream *accessStream, event accessEvent) error {
	stream.unconfirmed = nil
	switch err := l.store.insertAccess(ctx, b, event); {
	case err == nil:
		stream.seq, stream.head, stream.calls = event.Seq, event.hash, stream.calls+event.callCount
		return nil
	case errors.Is(err, pg.ErrUnavailable):
		stream.unconfirmed = &event
		return err
	default:
		stream.lost = true
		return err
	}
}

// failCalls adds a result for each call of the stream's last event. None of them is sent.
func (l *accessLog) failCalls(stream *accessStream, n int, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range n {
		stream.addResult(resultKey(stream.seq, i), audit.AccessResult{Error: reason}, l.store.clock.elapsed())
	}
}

// flushLoop writes the results that no batch of calls has taken along. It writes all that remain when ctx ends.
func (l *accessLog) flushLoop(ctx context.Context) {
	for range sleep.Ticks(ctx, resultDelay/4) {
		l.flush(ctx, resultDelay)
	}
	l.flush(ctx, 0)
}

// flush writes the results that have waited for minAge, and forgets the streams that are complete.
func (l *accessLog) flush(ctx context.Context, minAge time.Duration) {
	l.writing.Lock()
	defer l.writing.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(accessTimeout))
	defer cancel()
	for _, stream := range l.streams {
		if err := l.flushStream(ctx, stream, minAge); err != nil {
			l.store.log.WarnContext(ctx, "cannot record the results of calls without a ticket", slog.String("stream", stream.name), slog.Any("error", err))
			break
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.streams = slices.DeleteFunc(l.streams, func(s *accessStream) bool { return s != l.current && s.complete() })
}

func (l *accessLog) flushStream(ctx context.Context, stream *accessStream, minAge time.Duration) error {
	if event := stream.unconfirmed; event != nil {
		if err := l.commit(ctx, &pgx.Batch{}, stream, *event); err != nil {
			return err
		}
		l.failCalls(stream, event.callCount, errorUnrecorded)
	}
	l.mu.Lock()
	due := !stream.lost && len(stream.results) > 0 && l.store.clock.elapsed()-stream.resultsSince >= minAge
	l.mu.Unlock()
	if !due {
		return nil
	}
	return l.append(ctx, &pgx.Batch{}, stream, []audit.AccessRecord{})
}
