package tickets

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/accounts"
	"countersign/db/auditlog"
	"countersign/db/durable"
	"countersign/db/encryption"
	"countersign/db/pg"
	"countersign/internal/concurrency/batch"
)

const (
	// ChangeWorkers is the number of batches of changes that run at once. maxChanges is the batch size.
	ChangeWorkers = 3
	maxChanges    = 32
	// largeResult is the size above which a response is sent to Postgres by itself. pgx makes copies of all that one flush has.
	largeResult = 256 << 10
)

// Ref names a ticket. If Caller is set, a ticket of any other caller looks like a missing one.
type Ref struct{ ID, Caller string }

// Decide computes the transition of a ticket. now is the database's clock, read after the ticket
// was locked.
type Decide func(t approvals.Ticket, now time.Time) (approvals.Transition, error)

// Advance changes a ticket. It locks the ticket, calls decide, and commits the new state, its
// audit events and its jobs in one transaction. It returns the ticket as it is afterwards.
//
// If decide returns an error, Advance returns it. A Transition that comes with the error records
// the refusal, and is committed first.
//
// Concurrent changes of different tickets share a transaction, and one that fails is repeated.
// decide may therefore be called more than once and must have no side effects.
//
// Errors: an *approvals.Error from decide; one with CodeNotFound if there is no such ticket;
// ErrUnavailable if the database cannot be reached.
func (s *Store) Advance(ctx context.Context, ref Ref, decide Decide) (approvals.Ticket, error) {
	return Commit(ctx, s, &Change{Ref: ref, Decide: decide})
}

// Change is a request to change one ticket, and its outcome.
type Change struct {
	Ref    Ref
	Decide Decide
	Hook   Hook
	// Exclusive gives the change a transaction of its own, which may wait for locks.
	Exclusive bool
	// Uncached reads the ticket from the tables even if the cache has its current version.
	Uncached bool

	outcome
}

// outcome is the result of the latest attempt to apply a change.
type outcome struct {
	Before     approvals.Ticket
	Transition approvals.Transition
	Entries    []audit.Entry // the signed events of the transition
	Refusal    error
	// blocked means that the change must wait for a lock, which a shared transaction does not do.
	// Nothing was written for it.
	blocked bool
}

// Hook adds the reads and writes of another store to a ticket's transaction. A change may have its own hook, and the
// hooks of [AddHooks] run for every transition. Both functions are optional.
type Hook struct {
	// Read queues queries that run after the ticket lock and before decide. They also run for a change that turns out
	// to be blocked, so they must not write. It is not called for the hooks of AddHooks.
	Read func(tx *Tx)
	// Write runs after decide. An error rolls the transaction back. The hook of a change also runs for a refusal or an
	// empty transition, and it may call Discard or Block.
	Write func(ctx context.Context, tx *Tx, c *Change) error
}

// Discard drops the transition and makes Advance return err. The hook's own writes still commit.
func (o *outcome) Discard(err error) {
	o.Transition, o.Entries, o.Refusal = approvals.Transition{}, nil, err
}

// Block drops the transition and makes Advance repeat the change in an exclusive transaction.
func (o *outcome) Block() { *o = outcome{blocked: true} }

// after returns the ticket with the transition applied.
func (o *outcome) after() approvals.Ticket {
	if o.Transition.Empty() {
		return o.Before
	}
	t := o.Transition.Ticket
	t.Head = o.Entries[len(o.Entries)-1].Hash
	return t
}

func (s *Store) newChangeBatcher() *batch.Batcher[*Change] {
	return batch.New(batch.Config[*Change]{
		Run: func(ctx context.Context, changes []*Change) error {
			return s.commitChanges(ctx, s.shared, false, changes)
		},
		Workers: ChangeWorkers, MaxSize: maxChanges, Delay: parallelDelay,
		Timeout: pg.BatchTimeout, Fatal: pg.Unavailable, AwaitResult: true, Logger: pg.BatchLog(s.log, "changes"),
	})
}

// Commit commits a change. A shared transaction skips locked tickets, so that they cannot stall
// the others. A change that has to wait does so in a batch of one.
func Commit(ctx context.Context, s *Store, c *Change) (approvals.Ticket, error) {
	var err error
	if !c.Exclusive {
		err = s.changes.Do(ctx, "", c)
	}
	if err == nil && (c.Exclusive || c.blocked) {
		err = s.commitChanges(ctx, s.pool, true, []*Change{c})
	}
	if err != nil {
		return approvals.Ticket{}, pg.Classify(fmt.Errorf("advance ticket %s: %w", c.Ref.ID, err))
	}
	return c.after(), c.Refusal
}

func (s *Store) commitChanges(ctx context.Context, pool *pgxpool.Pool, exclusive bool, changes []*Change) error {
	return s.inTicketTx(ctx, pool, exclusive, func(ctx context.Context, tx *Tx) error { return s.apply(ctx, tx, changes) })
}

// apply is the only function that changes tickets. It locks them, and decides and writes each change.
func (s *Store) apply(ctx context.Context, tx *Tx, changes []*Change) error {
	withRegister := tx.Exclusive || slices.ContainsFunc(changes, s.mayNeedRegister)
	locked, at, err := s.lockTickets(ctx, tx, changes, withRegister)
	if err != nil {
		return err
	}
	for _, c := range changes {
		t, ok := locked[c.Ref.ID]
		delete(locked, c.Ref.ID) // only the first change of a ticket runs; the others are blocked
		c.outcome = outcome{}
		switch {
		case !ok && tx.Exclusive:
			c.Discard(pg.NotFound())
		case !ok:
			c.Block()
		case needsRegister(t) && !withRegister: // a stricter policy has added stages since the ticket was cached
			c.Block()
		case hasInvalidStage(t):
			c.Discard(fmt.Errorf("%w: ticket %s is open at stage %d of %d", ErrUnproven, t.ID, t.Stage+1, len(t.Plan.Stages)))
		default:
			if err := s.applyOne(ctx, tx, c, t, at); err != nil {
				return err
			}
		}
	}
	return nil
}

// needsRegister reports whether a change of a ticket can depend on who a person is.
func needsRegister(t approvals.Ticket) bool {
	return !t.Done() && (len(t.Plan.Stages) > 0 || t.OnBehalfOf != "")
}

// mayNeedRegister is needsRegister before the ticket is read.
func (s *Store) mayNeedRegister(c *Change) bool {
	t, cached := s.cache.Peek(c.Ref.ID)
	return !cached || needsRegister(t)
}

// hasInvalidStage reports whether a ticket is open at a stage that its plan does not have.
func hasInvalidStage(t approvals.Ticket) bool { return t.State.Open() && t.Stage >= len(t.Plan.Stages) }

// applyOne decides one change of a locked ticket, runs its hook and queues its writes.
func (s *Store) applyOne(ctx context.Context, tx *Tx, c *Change, t approvals.Ticket, at lockTimes) (err error) {
	c.Before = t
	tr, refusal := c.Decide(t, at.now)
	c.Transition, c.Refusal = t.AfterRestore(tr, refusal, at.setBack, at.now)
	if at.uncompared && claimsUnsent(t, c.Transition.Ticket, at.now) {
		if !tx.Exclusive {
			c.Block() // an error would fail the whole batch
			return nil
		}
		return errUncompared
	}
	c.Entries, err = s.sign(t.Head, c.Transition.Events)
	if err != nil {
		return err
	}
	if c.Hook.Write != nil {
		if err := c.Hook.Write(ctx, tx, c); err != nil {
			return err
		}
	}
	if c.Transition.Finding != nil {
		if err := s.recordFinding(ctx, tx, c); err != nil {
			return err
		}
	}
	if c.Transition.Empty() {
		return nil
	}
	if err := s.queueTicketUpdate(tx, t, c.after()); err != nil {
		return err
	}
	return s.record(ctx, tx, c)
}

// errUncompared refuses to end a ticket as unsent while the database may be a restored one. A final state is never
// corrected, and callers act on it.
var errUncompared = fmt.Errorf("%w: %w", ErrLogUnchecked, &durable.Outage{
	What:   "the database was restarted or restored, so this ticket cannot end until the audit log has been checked; nothing was changed",
	Advice: "start the signer, or read its log",
})

// claimsUnsent reports whether a change ends a ticket as unsent, which would be false if the database was just restored.
func claimsUnsent(before, after approvals.Ticket, now time.Time) bool {
	ends := !before.Done() && after.Done()
	notSentAgain := before.AwaitsRetry() && after.State == approvals.Failed
	return ends && before.MayHaveBeenMade(now) && (notSentAgain || after.SendState(now) == approvals.SendStateNotSent)
}

// lockTimes are read after the tickets are locked.
type lockTimes struct {
	now     time.Time // the database's clock
	setBack time.Time // the last restore stop, or zero
	// uncompared means that a restore may not have been found yet.
	uncompared bool
}

// lockTickets locks and reads tickets, and runs the reads of their hooks, usually in one round trip. The
// result leaves out tickets that are missing or, unless tx is exclusive, locked elsewhere. withRegister also makes the
// cached register of accounts current.
//
// The lock has its own statement, so that the later ones see the state and the clock after the
// wait. FOR NO KEY UPDATE does not block the foreign keys of new rows.
func (s *Store) lockTickets(ctx context.Context, tx *Tx, changes []*Change, withRegister bool) (map[string]approvals.Ticket, lockTimes, error) {
	var ids, callers, cacheable []string
	for _, c := range changes {
		if slices.Contains(ids, c.Ref.ID) {
			continue
		}
		ids, callers = append(ids, c.Ref.ID), append(callers, c.Ref.Caller)
		// The statement that waits for the lock does not see a finding that commits meanwhile.
		cached, _ := s.cache.Peek(c.Ref.ID)
		mayMissFinding := tx.Exclusive && cached.Done()
		if !c.Uncached && !mayMissFinding {
			cacheable = append(cacheable, c.Ref.ID)
		}
	}
	lock := selectVersions + `WHERE t.id = ANY($1)
		AND ($2::text[])[array_position($1, t.id)] IN ('', t.caller) FOR NO KEY UPDATE`
	if !tx.Exclusive {
		lock += ` SKIP LOCKED`
	}
	if withRegister {
		lock = `SELECT * FROM (` + lock + ` OFFSET 0) locked WHERE ` + accounts.Pin
	}
	read := s.newCachedRead(ids, cacheable)
	read.queue(&tx.queued, lock, ids, callers)
	var now time.Time
	var firstKept, registerVersion string
	var restoredAt *time.Time
	var uncompared bool
	tx.Queue(`SELECT clock_timestamp(), coalesce(max(before), ''), (SELECT held_since FROM audit_status WHERE part = 'signer'),
		`+auditlog.NotCompared+` OR `+auditlog.CallsBlocked+`, CASE WHEN $1 THEN `+accounts.Version+` ELSE '' END FROM retentions`, withRegister).QueryRow(func(row pgx.Row) error {
		return row.Scan(&now, &firstKept, &restoredAt, &uncompared, &registerVersion)
	})
	for _, c := range changes {
		if c.Hook.Read != nil {
			c.Hook.Read(tx)
		}
	}
	if err := tx.Flush(ctx); err != nil {
		return nil, lockTimes{}, fmt.Errorf("lock tickets: %w", err)
	}
	if withRegister {
		if err := s.accounts.LoadIfChanged(ctx, tx, registerVersion); err != nil {
			return nil, lockTimes{}, err
		}
	}
	locked, err := read.finish(ctx, tx)
	if err != nil {
		return nil, lockTimes{}, fmt.Errorf("read locked tickets: %w", err)
	}
	// A ticket past retention gets no new event: no range of the log would cover it.
	maps.DeleteFunc(locked, func(id string, _ approvals.Ticket) bool { return id < firstKept })
	at := lockTimes{now: now.UTC(), uncompared: uncompared}
	if restoredAt != nil {
		at.setBack = *restoredAt
	}
	return locked, at, nil
}

// sign serializes, chains and signs events. head is the hash of the event before them.
func (s *Store) sign(head audit.Hash, events []approvals.Event) ([]audit.Entry, error) {
	entries := make([]audit.Entry, 0, len(events))
	for _, e := range events {
		entry, err := audit.Seal(e, head, s.signer)
		if err != nil {
			return nil, err
		}
		auditlog.RememberSignature(s.signatures, entry.Hash, entry.Prev, entry.Signature)
		entries, head = append(entries, entry), entry.Hash
	}
	return entries, nil
}

// record queues the writes that new and changed tickets share: the events, the rows derived from them, the writes of
// Store.hooks and the jobs.
func (s *Store) record(ctx context.Context, tx *Tx, c *Change) error {
	for _, entry := range c.Entries {
		queueEvent(tx, entry)
		if entry.Event.Data.Decision != nil {
			queueDecision(tx, entry.Event)
		}
		if entry.Event.Data.Result != nil && c.Transition.Result != nil {
			sealed, err := encryption.SealResult(s.box, entry.Event.TicketID, c.Before.Call.Key, entry.Event.Seq, *c.Transition.Result)
			if err != nil {
				return err
			}
			queueResult(tx, entry.Event, sealed)
		}
	}
	if err := s.loadEarlierResponse(ctx, tx, c); err != nil {
		return err
	}
	for _, h := range s.hooks {
		if err := h.Write(ctx, tx, c); err != nil {
			return err
		}
	}
	tx.recorded = append(tx.recorded, c)
	if r := c.Transition.Result; r != nil && len(r.Body) > largeResult {
		return tx.Flush(ctx)
	}
	return nil
}

// loadEarlierResponse completes a transition that ends a ticket with the response of an earlier attempt, for its callback.
func (s *Store) loadEarlierResponse(ctx context.Context, tx *Tx, c *Change) error {
	t := c.Transition.Ticket
	if c.Before.Result != nil || t.Result == nil || c.Transition.Result != nil || t.Callback == nil {
		return nil
	}
	result, err := s.latestResponse(ctx, tx, Ref{ID: t.ID}, `true`)
	c.Transition.Result = &result
	return err
}
