package tickets

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/encryption"
	"countersign/db/pg"
)

// UnendedGrant selects the tickets t that own a grant whose end is not recorded. It matches a partial index. A plain "="
// would not: Postgres rewrites it for the collation of id, and then reads every ticket.
const UnendedGrant = `t.grant_state->>'id' = ANY (ARRAY[t.id]) AND t.grant_state->'ended' IS NULL`

// Prover queues the reads that prove a ticket against its signed events. The returned function checks the ticket after
// the flush.
type Prover func(tx *Tx, id string) func(approvals.Ticket) error

// GrantChooser returns the chooser that covers new calls with standing approvals and runs. A use is an event of the grant's
// ticket, so that ticket's lock makes the count exact. A grant whose ticket fails prove covers nothing.
func GrantChooser(s *Store, prove Prover) PlanChooser {
	return func(ctx context.Context, tx *Tx, openings []*Opening) error {
		openings = slices.DeleteFunc(openings, func(o *Opening) bool { return o.Chosen.Plan().Grants == nil && o.Chosen.Plan().InRun == nil })
		if len(openings) == 0 {
			return nil
		}
		ids, err := s.coveringGrants(ctx, tx, openings)
		if err != nil || len(ids) == 0 {
			return err
		}
		if openings, err = s.withoutDenied(ctx, tx, openings); err != nil || len(openings) == 0 {
			return err
		}
		// A shared transaction skips locked tickets. A use must not miss its grant because of another use, so wait here.
		tx.Queue(`SELECT FROM tickets WHERE id = ANY($1) ORDER BY id FOR NO KEY UPDATE`, ids)
		changes := make([]*Change, 0, len(ids))
		for _, id := range ids {
			var check func(approvals.Ticket) error
			var free []int
			read := func(tx *Tx) {
				check = prove(tx, id)
				tx.Queue(freeNumbersSQL, id, len(openings)).QueryRow(func(row pgx.Row) error { return row.Scan(&free) })
			}
			changes = append(changes, &Change{
				Ref: Ref{ID: id}, Uncached: true, Hook: Hook{Read: read},
				Decide: func(t approvals.Ticket, now time.Time) (tr approvals.Transition, _ error) {
					if err := check(t); err != nil {
						s.log.ErrorContext(ctx, "a standing approval is not used because its ticket cannot be verified; run countersign audit verify",
							slog.String("ticket_id", id), slog.Any("error", err))
						return tr, err
					}
					tr, openings = useGrant(t, openings, free, now)
					return tr, nil
				},
			})
		}
		return s.apply(ctx, tx, changes)
	}
}

// freeNumbersSQL selects the numbers of the run $1 that only withdrawn calls have. It reads nothing unless $2 more calls
// would exceed the run's limit.
const freeNumbersSQL = `SELECT ARRAY(SELECT (e.data->'grant_use'->>'number')::int FROM ticket_events e
	WHERE (SELECT grant_state ? 'run' AND coalesce((grant_state->>'used')::int, 0) + $2 > (grant_state->'terms'->>'calls')::int FROM tickets WHERE id = $1)
		AND e.ticket_id = $1 AND e.type = 'ticket.grant_used' GROUP BY 1
	HAVING bool_and(EXISTS (SELECT` + From + `WHERE t.id = e.data->'grant_use'->>'ticket_id' AND ` + pg.UnindexedState + ` = 'cancelled' AND c.plan ? 'keyless')))`

// useGrant covers as many openings as t's grant allows, and returns the others.
func useGrant(t approvals.Ticket, openings []*Opening, free []int, now time.Time) (all approvals.Transition, left []*Opening) {
	for _, o := range openings {
		tr, covered, err := t.UseGrant(o.Chosen, now)
		if run := o.Chosen.Plan().InRun; run != nil && run.ID == t.ID {
			tr, covered = t.UseRun(o.Chosen, now, free...)
			err = nil
			free = slices.DeleteFunc(free, func(number int) bool { return number == covered.UseNumber() })
		}
		if err != nil {
			left = append(left, o)
			continue
		}
		o.Chosen, o.Now = covered, now
		if !tr.Empty() {
			t, all = tr.Ticket, all.Then(tr)
		}
	}
	return all, left
}

// coveringGrants returns the ids of the grants that cover at least one opening, oldest first, and of their runs. It locks nothing.
func (s *Store) coveringGrants(ctx context.Context, tx *Tx, openings []*Opening) (ids []string, err error) {
	var callers, rules []string
	for _, o := range openings {
		if run := o.Chosen.Plan().InRun; run == nil {
			callers, rules = append(callers, o.Request.Submission.Caller), append(rules, o.Chosen.Plan().Rule)
		} else if !slices.Contains(ids, run.ID) {
			ids = append(ids, run.ID)
		}
	}
	if len(callers) == 0 {
		return ids, nil
	}
	tx.Queue(`SELECT`+Columns+`, `+encryption.KeyOf+From+`WHERE `+UnendedGrant+` AND t.caller = ANY($1) AND c.plan->>'rule' = ANY($2) ORDER BY t.id`,
		callers, rules).Query(func(rows pgx.Rows) error {
		for rows.Next() {
			var row Row
			var wrapped encryption.KeptKey
			if err := rows.Scan(append(row.Targets(), &wrapped)...); err != nil {
				return err
			}
			t := row.Ticket()
			t.Call.Key, _ = encryption.Unwrap(s.box, wrapped, t.ID) // without its key, a grant covers nothing
			if slices.ContainsFunc(openings, func(o *Opening) bool { return t.GrantCovers(o.Chosen, o.Now) }) {
				ids = append(ids, t.ID)
			}
		}
		return rows.Err()
	})
	if err := tx.Flush(ctx); err != nil {
		return nil, fmt.Errorf("find standing approvals: %w", err)
	}
	return ids, nil
}

// Grants returns the tickets whose standing approval or run has not been recorded as ended, oldest first. It returns
// those of one caller, or of all if caller is "". The tickets have no headers and no body.
func (s *Store) Grants(ctx context.Context, caller string) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "list standing approvals", From+`WHERE `+UnendedGrant+` AND $1 IN ('', t.caller) ORDER BY t.id`, caller)
}

// grantUses selects the ids of the tickets that used the grant $1.
const grantUses = `SELECT data->'grant_use'->>'ticket_id' FROM ticket_events WHERE ticket_id = $1 AND type = 'ticket.grant_used'`

// GrantUses returns the tickets that used a standing approval, oldest first. They have no headers and no body.
func (s *Store) GrantUses(ctx context.Context, id string) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "list the uses of a standing approval", From+`WHERE t.id = ANY(ARRAY(`+grantUses+`)) ORDER BY t.created_at, t.id`, id)
}

// EndGrant ends the standing approval that was approved on a ticket, and withdraws it from every use that has not
// finished. After it returns, no further send intent is committed under the grant. Ending a grant again changes
// nothing. It returns the ticket as it is afterwards.
//
// Errors: an *approvals.Error with CodeNotFound, CodeInvalid, or CodeConflict if the ticket owns no grant;
// ErrUnavailable.
func (s *Store) EndGrant(ctx context.Context, ref Ref, actor approvals.Actor, end approvals.GrantEnd, dir approvals.Directory) (approvals.Ticket, error) {
	owner := &Change{Ref: ref, Decide: func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if !t.OwnsGrant() {
			return approvals.Transition{}, &approvals.Error{Code: approvals.CodeConflict, Message: "no standing approval was approved on this ticket"}
		}
		return t.EndGrant(actor, end, dir, now)
	}}
	return s.endUses(ctx, owner, actor, end, dir)
}

// FinishRun records the exit status of a run, and fails its calls that were not sent. Errors are as for
// [approvals.Ticket.FinishRun] and [Store.Advance].
func (s *Store) FinishRun(ctx context.Context, ref Ref, actor approvals.Actor, status int, dir approvals.Directory) (approvals.Ticket, error) {
	// Any other call is sent again only after a response that did nothing.
	const idempotent = `EXISTS (SELECT FROM calls c WHERE c.ticket_id = t.id AND c.plan @> '{"idempotent": true}')`
	var left approvals.UnfinishedCalls
	owner := &Change{Ref: ref, Decide: func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.FinishRunWith(actor, status, left, now)
	}}
	owner.Hook.Read = func(tx *Tx) { // the unfinished uses are locked by now, so no worker sends one after the count
		tx.Queue(`SELECT count(*) FILTER (WHERE state IN ('approved', 'failed', 'expired') AND execution_started_at IS NULL),
			count(*) FILTER (WHERE `+AwaitsRetrySQL+` AND `+idempotent+`), count(*) FILTER (WHERE `+AwaitsRetrySQL+` AND NOT `+idempotent+`)
			FROM tickets t WHERE id = ANY(ARRAY(`+grantUses+`))`, ref.ID).QueryRow(func(row pgx.Row) error {
			return row.Scan(&left.Unsent, &left.Attempted, &left.Refused)
		})
	}
	return s.endUses(ctx, owner, actor, approvals.GrantEnd{State: approvals.GrantExpired, Run: approvals.RunExited}, dir)
}

// UnsentUses reports whether a call that a grant covers is approved and waits to be sent.
func (s *Store) UnsentUses(ctx context.Context, id string) (unsent bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM tickets t WHERE id = ANY(ARRAY(`+grantUses+`))
		AND (state = 'approved' OR `+AwaitsRetrySQL+`))`, id).Scan(&unsent)
	return unsent, pg.Classify(err)
}

// endUses commits a change that ends a grant, together with the end of each unfinished use.
func (s *Store) endUses(ctx context.Context, owner *Change, actor approvals.Actor, end approvals.GrantEnd, dir approvals.Directory) (approvals.Ticket, error) {
	ref := owner.Ref
	withdraw := func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		// A run that ended at its limit of calls has left those within the limit to be sent.
		grantUnchanged := owner.Transition.Empty() && owner.Before.Plan.Run == nil
		if owner.Refusal != nil || grantUnchanged {
			return approvals.Transition{}, nil //nolint:nilerr // the owner's change reports its refusal
		}
		return t.EndGrant(actor, end, dir, now)
	}
	err := s.inTicketTx(ctx, s.pool, true, func(ctx context.Context, tx *Tx) error {
		changes := []*Change{owner}
		// The lock comes first, so that no use is added after the list is read.
		tx.Queue(`SELECT FROM tickets WHERE id = $1 FOR NO KEY UPDATE`, ref.ID)
		tx.Queue(`SELECT id FROM tickets WHERE id = ANY(ARRAY(`+grantUses+`)) AND finished_at IS NULL`, ref.ID).Query(pg.EachRow(pgx.RowTo[string], func(id string) {
			changes = append(changes, &Change{Ref: Ref{ID: id}, Decide: withdraw})
		}))
		if err := tx.Flush(ctx); err != nil {
			return err
		}
		return s.apply(ctx, tx, changes)
	})
	if err != nil {
		return approvals.Ticket{}, pg.Classify(fmt.Errorf("end the standing approval %s: %w", ref.ID, err))
	}
	return owner.after(), owner.Refusal
}

// changedGrant returns the grant, or nil if it is unchanged. A grant is replaced, never modified.
func changedGrant(before, after approvals.Ticket) *string {
	if after.Grant == before.Grant {
		return nil
	}
	return pg.OptionalJSON(after.Grant)
}
