package db

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
)

const (
	// sharers is how many transactions of changes run at once, maxTurns how many changes share one.
	sharers  = 3
	maxTurns = 32
)

// turn is a change of one ticket that may share its transaction with whatever else waits to be
// changed: a group commit, as for submits. Postgres is asked for a fraction of the statements
// and commits when much is done, and no sooner or later when little is.
type turn struct {
	ref    Ref
	decide Decide
	// ask queues what else is read, once the ticket is locked and before decide. Nil: nothing.
	ask func(*pgx.Batch)
	// also queues what else is written, whatever came of decide. Its error keeps the ticket from being
	// changed at all; errLeave writes what it queued, and leaves the ticket. Nil: nothing.
	also func(*writes, approvals.Transition, error) error
	// hold is told before decide what keeps calls from being made. Nil: no call depends on it.
	hold *held

	ctx     context.Context //nolint:containedctx // of whoever asked
	state   atomic.Int32
	ready   chan struct{}
	before  approvals.Ticket
	after   approvals.Ticket
	made    approvals.Transition
	refusal error
	err     error
	// alone says that it has to have a transaction of its own, and wait there for its ticket.
	alone bool
}

const (
	turnWaits int32 = iota
	turnTaken
	turnWithdrawn
)

// change makes a change, in one transaction with others that wait for theirs, or, where that
// cannot be, in its own. It is what Advance promises.
func (s *Store) change(ctx context.Context, c *turn) (approvals.Ticket, error) {
	if !s.share(ctx, c) || c.alone {
		return s.changeAlone(ctx, c)
	}
	if c.err != nil {
		return approvals.Ticket{}, classify(fmt.Errorf("advance ticket %s: %w", c.ref.ID, c.err))
	}
	return c.after, c.refusal
}

// share hands a change to a sharer and waits until it is done. False: nobody has begun it. What was
// begun is waited for although ctx has ended: decide may be running.
func (s *Store) share(ctx context.Context, c *turn) bool {
	c.ctx, c.ready = ctx, make(chan struct{})
	select {
	case s.turns <- c:
	default: // so many are waiting that one more transaction hardly matters
		return false
	}
	select {
	case <-c.ready:
		return true
	case <-ctx.Done():
	case <-s.watch.closed:
	}
	if c.state.CompareAndSwap(turnWaits, turnWithdrawn) {
		return false
	}
	<-c.ready
	return true
}

// changeAlone makes a change in a transaction of its own.
func (s *Store) changeAlone(ctx context.Context, c *turn) (approvals.Ticket, error) {
	first := func(ctx context.Context, tx pgx.Tx) error {
		b := &pgx.Batch{}
		s.queueAsks(b, []*turn{c})
		if b.Len() == 0 {
			return nil
		}
		return tx.SendBatch(ctx, b).Close()
	}
	return s.advanceAfter(ctx, c.ref, first, c.decide, func(ctx context.Context, tx pgx.Tx, tr approvals.Transition, refusal error) error {
		if c.also == nil {
			return nil
		}
		b := &writes{}
		err := c.also(b, tr, refusal)
		if err == nil || errors.Is(err, errLeave) {
			if failed := b.send(ctx, tx); failed != nil {
				return failed
			}
		}
		return err
	})
}

// shareTurns is one sharer: it takes whoever is waiting, and never waits for more.
func (s *Store) shareTurns(ctx context.Context) {
	for {
		select {
		case c := <-s.turns:
			letOthersJoin()
			if turns := s.gatherTurns(c); len(turns) > 0 {
				s.commitTurns(turns) //nolint:contextcheck // the changes bring theirs
			}
		case <-ctx.Done():
			return
		}
	}
}

// gatherTurns lists changes of different tickets. Who is second at one ticket goes alone, and waits there.
func (s *Store) gatherTurns(c *turn) (out []*turn) {
	taken := make(map[string]bool)
	for {
		if c.state.CompareAndSwap(turnWaits, turnTaken) {
			if taken[c.ref.ID] {
				c.alone = true
				close(c.ready)
			} else {
				taken[c.ref.ID] = true
				out = append(out, c)
			}
		}
		if len(out) == maxTurns {
			return out
		}
		select {
		case c = <-s.turns:
		default:
			return out
		}
	}
}

// commitTurns writes changes together and tells each what became of it. When that fails they are
// tried one by one, each by whoever asked for it, and a bad one harms nobody else.
func (s *Store) commitTurns(turns []*turn) {
	ctx, cancel := sharedContext(turns[0].ctx, len(turns))
	defer cancel()
	err := within(ctx, s.shared, func(tx pgx.Tx) error { return s.writeTurns(ctx, tx, turns) })
	if err != nil && !unavailable(err) && len(turns) > 1 {
		s.log.InfoContext(ctx, "changes that shared a transaction are tried singly", slog.Int("members", len(turns)), slog.Any("error", err))
	}
	for _, c := range turns {
		switch {
		case unavailable(err):
			c.err = err
		case err != nil:
			c.alone = true
		case c.err == nil && !c.alone:
			s.moved(c.after)
			if !c.made.Empty() {
				s.committed(c.made)
			}
		}
		close(c.ready)
	}
}

// sharedContext is that of a transaction: whoever is alone in it may call it off, and of several nobody.
func sharedContext(first context.Context, members int) (context.Context, context.CancelFunc) {
	if members > 1 {
		first = context.WithoutCancel(first)
	}
	return context.WithTimeout(first, commitTimeout)
}

// writeTurns is the transaction. A ticket that somebody else holds, or that is not there, is left to
// who asked for it: nobody here waits for a lock, so nobody here can be waited for in a circle.
func (s *Store) writeTurns(ctx context.Context, tx pgx.Tx, turns []*turn) error {
	found, now, err := s.lockTogether(ctx, tx, turns)
	if err != nil {
		return err
	}
	b := &writes{}
	var changed []*turn
	var entries [][]audit.Entry
	var effects []approvals.Effect
	for _, c := range turns {
		t, ok := found[c.ref.ID]
		if !ok {
			c.alone = true
			continue
		}
		if !s.judge(b, c, t, now) {
			continue
		}
		chain, err := s.sign(c.before.Head, c.made.Events)
		if err != nil {
			return err
		}
		c.after.Head = chain[len(chain)-1].Hash
		changed, entries, effects = append(changed, c), append(entries, chain), append(effects, c.made.Effects...)
	}
	if len(changed) > 0 {
		if err := s.queueTurns(b, changed, entries); err != nil {
			return err
		}
	}
	if err := b.send(ctx, tx); err != nil {
		return fmt.Errorf("write %d transitions: %w", len(changed), err)
	}
	if err := s.outbox.Enqueue(ctx, tx, effects); err != nil {
		return fmt.Errorf("enqueue jobs: %w", err)
	}
	return nil
}

// queueAsks queues what turns ask for besides their tickets.
func (s *Store) queueAsks(b *pgx.Batch, turns []*turn) {
	var holding []*turn
	for _, c := range turns {
		if c.ask != nil {
			c.ask(b)
		}
		if c.hold != nil {
			holding = append(holding, c)
		}
	}
	if len(holding) == 0 {
		return
	}
	b.Queue(holds).QueryRow(func(row pgx.Row) error {
		h, err := s.readHolds(row)
		for _, c := range holding {
			*c.hold = h
		}
		return err
	})
}

// judge asks a member what is to become of its ticket, and reports whether that is to be written. Who
// panics is asked again by itself, where somebody minds that.
func (s *Store) judge(b *writes, c *turn, t approvals.Ticket, now time.Time) (write bool) {
	kept := *b
	defer func() {
		if recover() != nil {
			*b, c.alone, write = kept, true, false
		}
	}()
	c.before, c.after = t, t
	var tr approvals.Transition
	tr, c.refusal = c.decide(t, now)
	if s.needsMore(t, tr) {
		c.alone = true
		return false
	}
	if c.also != nil {
		err := c.also(b, tr, c.refusal)
		if err != nil && !errors.Is(err, errLeave) {
			*b, c.err = kept, err
			return false
		}
		if err != nil {
			return false
		}
	}
	if tr.Empty() {
		return false
	}
	c.made, c.after = tr, tr.Ticket
	return true
}

// needsMore says of a transition that it is written in more than one step.
func (s *Store) needsMore(before approvals.Ticket, tr approvals.Transition) bool {
	for _, e := range tr.Events {
		if e.Type == approvals.EventCallbackExhausted {
			return true // a dead letter is an event of its endpoint, too
		}
	}
	return before.ShreddedAt.IsZero() && !tr.Ticket.ShreddedAt.IsZero()
}

// queueTurns writes transitions: the guarded updates, the events, the rows that project them, and callbacks.
func (s *Store) queueTurns(b *writes, changed []*turn, entries [][]audit.Entry) error {
	var all []audit.Entry
	for i := range changed {
		all = append(all, entries[i]...)
	}
	if len(changed) == 1 {
		queueUpdate(b, changed[0].before, changed[0].after, changed[0].after.Head)
	} else {
		queueUpdates(b, changed)
	}
	if len(all) == 1 {
		queueEvent(b, all[0])
	} else {
		queueEvents(b, all)
	}
	for i, c := range changed {
		for _, entry := range entries[i] {
			if err := s.project(b, c.before.Call.Key, entry.Event, c.made.Result); err != nil {
				return err
			}
		}
		if err := s.owe(b, c.made, entries[i]); err != nil {
			return err
		}
	}
	return nil
}

// lockTogether locks those tickets that nobody else holds and reads them as [Store.lock] does, and the database's clock then, with what
// their turns ask for. What is known of a ticket that has not changed since is not read again, unless a call depends on it: the door
// judges by what lies in the database.
func (s *Store) lockTogether(ctx context.Context, tx pgx.Tx, turns []*turn) (found map[string]approvals.Ticket, now time.Time, err error) {
	callers, known := make(map[string]string, len(turns)), make(map[string]approvals.Ticket, len(turns))
	var unread, changed []string
	for _, c := range turns {
		callers[c.ref.ID] = c.ref.Caller
		if t, ok := s.recent.find(c.ref.ID); ok && c.hold == nil {
			known[c.ref.ID] = t
		} else {
			unread = append(unread, c.ref.ID)
		}
	}
	found = make(map[string]approvals.Ticket, len(turns))
	locked := make(map[string]bool, len(turns))
	b := &pgx.Batch{}
	queueLocks(b, callers, func(id string, version int64, head []byte) {
		locked[id] = true
		if t, ok := known[id]; ok && same(t, version, head) {
			found[id] = t
		} else if ok {
			changed = append(changed, id)
		}
	})
	read := func(t approvals.Ticket) {
		if locked[t.ID] {
			found[t.ID] = t
		}
	}
	s.queueReads(b, unread, read)
	var before string
	b.Queue(`SELECT clock_timestamp(), coalesce(max(before), '') FROM retentions`).QueryRow(func(row pgx.Row) error { return row.Scan(&now, &before) })
	s.queueAsks(b, turns)
	if err = tx.SendBatch(ctx, b).Close(); err == nil && len(changed) > 0 {
		b = &pgx.Batch{}
		s.queueReads(b, changed, read)
		err = tx.SendBatch(ctx, b).Close()
	}
	if err != nil {
		return nil, now, fmt.Errorf("lock %d tickets: %w", len(turns), err)
	}
	maps.DeleteFunc(found, func(id string, t approvals.Ticket) bool { return id < before || stageless(t) })
	return found, now.UTC(), nil
}

// queueLocks locks the tickets that are there for their callers and that nobody else holds.
func queueLocks(b *pgx.Batch, callers map[string]string, locked func(id string, version int64, head []byte)) {
	ids := slices.Sorted(maps.Keys(callers))
	of := make([]string, len(ids))
	for i, id := range ids {
		of[i] = callers[id]
	}
	b.Queue(`SELECT t.id, t.version, t.head_hash FROM tickets t JOIN unnest($1::text[], $2::text[]) AS r(id, caller)
		ON t.id = r.id AND (r.caller = '' OR t.caller = r.caller) FOR NO KEY UPDATE OF t SKIP LOCKED`, ids, of).Query(func(rows pgx.Rows) error {
		var id string
		var version int64
		var head []byte
		_, err := pgx.ForEachRow(rows, []any{&id, &version, &head}, func() error { locked(id, version, head); return nil })
		return err
	})
}

// queueReads reads tickets whole.
func (s *Store) queueReads(b *pgx.Batch, ids []string, read func(approvals.Ticket)) {
	if len(ids) == 0 {
		return
	}
	b.Queue(`SELECT`+fullColumns+fromTickets+`WHERE t.id = ANY($1)`, ids).Query(func(rows pgx.Rows) error {
		defer rows.Close()
		for rows.Next() {
			t, _, err := s.scanFull(rows)
			if err != nil {
				return fmt.Errorf("read: %w", err)
			}
			read(t)
		}
		return rows.Err()
	})
}
