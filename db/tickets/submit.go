package tickets

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/encryption"
	"countersign/db/pg"
	"countersign/db/reservations"
	"countersign/internal/call/repeat"
)

// IdempotencyKey is a caller's key for a request, with the digest of that request.
type IdempotencyKey struct {
	Route       string
	Key         string
	Fingerprint [32]byte
}

// keyedFingerprint returns the fingerprint as it is stored: keyed with the ticket's key, so that a reader of
// the database cannot test guesses about the encrypted call against it.
func (k IdempotencyKey) keyedFingerprint(key approvals.Key) []byte {
	sum, _ := hex.DecodeString(key.Commit(approvals.CommitRequest, k.Fingerprint[:])) // it is hex
	return sum
}

// matches reports whether a stored fingerprint is that of the same request. Older rows are not keyed.
func (k IdempotencyKey) matches(stored []byte, t approvals.Ticket) bool {
	return bytes.Equal(stored, k.keyedFingerprint(t.Call.Key)) || bytes.Equal(stored, k.Fingerprint[:])
}

// SubmitRequest is a call to be opened as a ticket under a plan.
type SubmitRequest struct {
	Submission approvals.Submission
	Plan       approvals.Plan
	Directory  approvals.Directory
	Key        IdempotencyKey
	// Candidates are plans that the ticket gets instead of Plan if their condition holds. The store checks and counts
	// the conditions in order, in the transaction that opens the ticket.
	Candidates []approvals.Plan
	// Summaries has the summary for each candidate, by rule. Submission.Summary belongs to Plan and obeys its redactions.
	Summaries map[string]*approvals.Summary
	// Direct means that the submitting process executes an allowed call itself, so the ticket gets
	// no execute job. If that process dies, the sweeper finds the ticket.
	Direct bool
	// Gone is closed when the client of a direct submit has left.
	Gone <-chan struct{}
	// Traceparent is the caller's W3C trace context, or empty. It is only repeated in callbacks.
	Traceparent string
	// Quota is how many unfinished tickets the caller may have; zero means no limit. A submit above it gets a
	// [*QuotaError]. A ticket that supersedes another, or that its rule denies at once, is always accepted.
	Quota int
	// Join, if set, makes a repeat of the request join its ticket, with or without the same Key.
	Join *Join
	// Run is the run whose key makes the submit, or "". Its card counts the call if it does not succeed, except an AllowedRead:
	// a script may expect that to get 404.
	Run         string
	AllowedRead bool

	sequel *Sequel // set by SubmitWith
}

// SubmitResult is the ticket that a submit opened or found.
type SubmitResult struct {
	Ticket approvals.Ticket
	// Replayed means that the key was used before with the same request. Ticket is then in its current state.
	Replayed bool
	// Waiter is set if the request has become the ticket's waiter; see [Join].
	Waiter *repeat.Waiter
}

// submission is a submit in progress, and its outcome.
type submission struct {
	req        SubmitRequest
	accepted   approvals.Accepted
	unmet      error // why req.Plan cannot be met; accepted is then zero
	candidates []approvals.Accepted
	opening    Opening
	// lowPriority puts its execute job behind those of other callers.
	lowPriority bool
	// repeat describes a submit that has a Join, and match says how it got an earlier ticket.
	repeat repeat.Request
	match  repeat.Match
	// probed has the tickets whose requests may just have ended.
	probed []string
	// tookKeyOf is the ticket from which this retry has taken the idempotency key, or nil.
	tookKeyOf *candidate
	// values are its unique values. rows and suspicion are set once its key has turned out to be new.
	values    []approvals.Unique
	rows      reservations.Values
	suspicion reservations.Suspicion
	// derivation gives the upstream's key. It is nil unless a value refuses copies, and the call has no key of its own.
	derivation *reservations.Derivation

	res SubmitResult
	err error
}

// people lists the requesters whose names must mean what the register says. Owners matter only if approvers may be asked.
func (sub *submission) people() []string {
	var people []string
	if sub.req.Submission.OnBehalfOf != "" {
		people = append(people, sub.req.Submission.OnBehalfOf)
	}
	if len(sub.req.Plan.Stages) > 0 {
		people = append(people, sub.req.Plan.Excluded...)
	}
	return people
}

// open returns the first transition of the ticket.
func (sub *submission) open(now time.Time) approvals.Transition {
	tookKey := sub.tookKeyOf != nil && sub.tookKeyOf.sent != nil
	tr := sub.opening.Chosen.WithKey(sub.derivation.Key(sub.suspicion), tookKey).Open(now)
	if sub.req.Direct || tr.Ticket.NeverQueues() {
		tr.Effects = slices.DeleteFunc(tr.Effects, func(e approvals.Effect) bool {
			_, executes := e.(approvals.Execute)
			return executes
		})
	}
	for i, e := range tr.Effects {
		if x, executes := e.(approvals.Execute); executes {
			x.Behind = sub.lowPriority
			tr.Effects[i] = x
		}
	}
	return tr
}

// Submit opens a ticket, or returns the one that was opened with the same key. It returns after the commit.
//
// Concurrent submits share one transaction (group commit), and a bad one fails only itself. A queued submit is carried
// out even if ctx ends. Its key makes a retry safe.
//
// A submit that supersedes a ticket closes that ticket in the same transaction. If that ticket cannot be superseded,
// nothing is opened and the key stays unused.
//
// Errors: an *approvals.Error if the domain refuses, with CodeNotFound if this caller has no such ticket to supersede;
// a *QuotaError; a *unique.DuplicateError; ErrKeyReused, ErrKeyInProgress, ErrOverloaded and ErrUnavailable.
func (s *Store) Submit(ctx context.Context, req SubmitRequest) (SubmitResult, error) {
	req.Submission.Call.Key = encryption.NewKey(req.Submission.Caller)
	// Accept does not depend on the time, so a refusal costs no round trip and leaves the key unused.
	p, err := accept(req)
	if err != nil {
		return SubmitResult{}, err
	}
	result, err := s.runSubmit(ctx, p)
	if errors.Is(err, errLookAgain) {
		return s.submitAfterProbe(ctx, p)
	}
	return result, err
}

// runSubmit queues a submit, and waits for its transaction.
func (s *Store) runSubmit(ctx context.Context, p *submission) (SubmitResult, error) {
	done, err := s.startSubmit(ctx, p)
	if err != nil {
		return SubmitResult{}, err
	}
	if p.req.sequel != nil {
		ctx = context.WithoutCancel(ctx)
	}
	select {
	case err := <-done:
		if err != nil {
			return SubmitResult{}, pg.Classify(fmt.Errorf("submit: %w", err))
		}
		return p.res, p.err
	case <-ctx.Done():
		return SubmitResult{}, fmt.Errorf("submit: %w", ctx.Err())
	}
}

// commitSubmits opens tickets in one transaction. A submit that supersedes is always alone in it.
func (s *Store) commitSubmits(ctx context.Context, submits []*submission) error {
	// All transactions take their keys in the same order, which prevents deadlocks.
	slices.SortFunc(submits, func(a, b *submission) int {
		return cmp.Or(strings.Compare(a.req.Submission.Caller, b.req.Submission.Caller),
			strings.Compare(a.req.Key.Route, b.req.Key.Route), strings.Compare(a.req.Key.Key, b.req.Key.Key))
	})
	pool, exclusive := s.shared, submits[0].req.Submission.Supersedes != ""
	if exclusive {
		pool = s.pool
	}
	return s.inTicketTx(ctx, pool, exclusive, func(ctx context.Context, tx *Tx) error { return s.writeSubmits(ctx, tx, submits) })
}

func (s *Store) writeSubmits(ctx context.Context, tx *Tx, submits []*submission) error {
	for _, p := range submits {
		p.res, p.err = SubmitResult{}, nil
		p.tookKeyOf, p.derivation = nil, nil
		p.rows, p.suspicion = reservations.Values{}, reservations.Suspicion{}
	}
	opening, err := s.joinEarlier(ctx, tx, submits)
	if err != nil {
		return err
	}
	if err := s.openTickets(ctx, tx, opening); err != nil {
		return err
	}
	queueRunCalls(tx, submits)
	returnKeys(tx, opening)
	return s.recordRepeats(ctx, tx, submits)
}

// openTickets opens a ticket for each submit whose key is new.
func (s *Store) openTickets(ctx context.Context, tx *Tx, submits []*submission) error {
	submits, err := refuseFormerKeys(ctx, tx, submits)
	if err != nil {
		return err
	}
	admitted, err := s.admit(ctx, tx, submits)
	if err != nil || len(admitted) == 0 {
		return err
	}
	hasPeople := slices.ContainsFunc(admitted, func(sub *submission) bool { return len(sub.people()) > 0 })
	readRegister := s.accounts.QueuePin(tx, &tx.queued, hasPeople)
	fresh, err := claimKeys(ctx, tx, admitted)
	if err != nil {
		return err
	}
	if err := readRegister(ctx); err != nil {
		return err
	}
	if err := s.lockValues(ctx, tx, admitted, fresh); err != nil {
		return err
	}
	for len(admitted) > 0 {
		now, later, err := s.checkValues(ctx, tx, admitted)
		if err != nil {
			return err
		}
		if err := s.openChecked(ctx, tx, now, fresh); err != nil {
			return err
		}
		admitted = later
	}
	return nil
}

// openChecked gives each submit its new ticket, its replay or its refusal. fresh is the result of claimKeys.
func (s *Store) openChecked(ctx context.Context, tx *Tx, submits []*submission, fresh map[string]time.Time) (err error) {
	if err := s.choosePlans(ctx, tx, submits, fresh); err != nil {
		return err
	}
	for _, p := range submits {
		switch _, ok := fresh[p.req.Submission.ID]; {
		case !ok:
			p.res, p.err = s.replayed(ctx, tx, p.req)
		case p.opening.Chosen.Plan().Action == "":
			refuseUnmet(tx, p)
		case p.req.Submission.Supersedes != "":
			err = s.supersede(ctx, tx, p)
		default:
			err = s.insertTicket(ctx, tx, p, p.withSequel(p.open(p.opening.Now)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// insertTicket writes the ticket that a submit opens.
func (s *Store) insertTicket(ctx context.Context, tx *Tx, sub *submission, opened approvals.Transition) error {
	entries, err := s.sign(audit.Genesis(opened.Ticket.ID), opened.Events)
	if err != nil {
		return err
	}
	c := &Change{outcome: outcome{Transition: opened, Entries: entries}}
	sub.res.Ticket = c.after()
	plan := opened.Events[0].Data.Created.Plan
	if err := s.queueTicketInsert(tx, sub.res.Ticket, plan); err != nil {
		return err
	}
	if err := s.queueCall(tx, sub.res.Ticket, plan); err != nil {
		return err
	}
	queueTrace(tx, sub.res.Ticket, sub.req.Traceparent)
	queueJoin(tx, sub)
	queueValues(tx, sub)
	return s.record(ctx, tx, c)
}

// supersede opens a ticket and closes the one that it replaces, both with the time after the lock
// wait. It locks the key before the ticket. No other transaction locks both, so there is no deadlock.
func (s *Store) supersede(ctx context.Context, tx *Tx, sub *submission) error {
	var opened approvals.Transition
	c := &Change{
		Ref: Ref{ID: sub.req.Submission.Supersedes, Caller: sub.req.Submission.Caller},
		Decide: func(old approvals.Ticket, now time.Time) (approvals.Transition, error) {
			created := now
			if sub.opening.Chosen.Plan().Budget != nil { // a verifier rejects a use of a budget from before its ticket
				created = sub.opening.Now
			}
			opened = sub.open(created)
			if err := old.MayBeReplacedBy(opened.Ticket.Plan); err != nil {
				return approvals.Transition{}, err
			}
			return old.Supersede(opened.Events[0].Actor, opened.Ticket.ID, now)
		},
		Hook: Hook{Write: func(ctx context.Context, tx *Tx, c *Change) error {
			if c.Refusal != nil {
				return c.Refusal // the rollback frees the key
			}
			if err := s.insertTicket(ctx, tx, sub, opened); err != nil {
				return err
			}
			return tx.Flush(ctx) // the old ticket's row refers to the new one
		}},
	}
	if err := s.apply(ctx, tx, []*Change{c}); err != nil {
		return err
	}
	if approvals.ErrorCode(c.Refusal) == approvals.CodeNotFound {
		return &approvals.Error{Code: approvals.CodeNotFound, Message: "supersedes names a ticket that does not exist"}
	}
	return c.Refusal
}

// claimKeys inserts the idempotency keys. For each new key it returns the database's time, by ticket id. It waits for a
// key that another transaction is inserting.
func claimKeys(ctx context.Context, tx *Tx, submits []*submission) (map[string]time.Time, error) {
	var keys pg.Columns
	for _, p := range submits {
		keys.Add(p.req.Submission.Caller, p.req.Key.Route, p.req.Key.Key, p.req.Key.keyedFingerprint(p.req.Submission.Call.Key), p.req.Submission.ID)
	}
	fresh := make(map[string]time.Time, len(submits))
	tx.Queue(`INSERT INTO idempotency_keys (caller, route, key, fingerprint, ticket_id, created_at)
		SELECT *, clock_timestamp() FROM unnest($1::text[], $2::text[], $3::text[], $4::bytea[], $5::text[])
		ON CONFLICT DO NOTHING RETURNING ticket_id, created_at`, keys.Args()...).Query(func(rows pgx.Rows) error {
		var id string
		var at time.Time
		_, err := pgx.ForEachRow(rows, []any{&id, &at}, func() error { fresh[id] = at.UTC(); return nil })
		return err
	})
	for _, p := range submits {
		if p.req.sequel != nil {
			p.req.sequel.Read(tx)
		}
	}
	if err := tx.Flush(ctx); err != nil {
		return nil, fmt.Errorf("claim keys: %w", err)
	}
	return fresh, nil
}
