package tickets

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/db/reservations"
	"countersign/internal/call/unique"
)

// This file refuses a submit whose unique values another ticket reserves, and finds the possible copies. A batch without
// such values makes no query here.

// uniqueValues returns the values of the plans that a submit may be sent under.
func uniqueValues(req SubmitRequest) (out []approvals.Unique) {
	if req.Plan.Action != approvals.ActionDeny {
		out = slices.Clone(req.Plan.Unique)
	}
	for _, plan := range req.Candidates {
		out = append(out, plan.Unique...)
	}
	return out
}

// EnsureUniqueKey calls [reservations.EnsureKey].
func (s *Store) EnsureUniqueKey(ctx context.Context) error {
	return reservations.EnsureKey(ctx, s.pool, s.box)
}

// lockValues sets the rows of the submits in fresh, and queues their locks. Every transaction takes these in order, after
// its idempotency keys and before any budget or ticket.
func (s *Store) lockValues(ctx context.Context, tx *Tx, submits []*submission, fresh map[string]time.Time) error {
	var guarded []*submission
	for _, p := range submits {
		if _, ok := fresh[p.req.Submission.ID]; ok && len(p.values) > 0 {
			guarded = append(guarded, p)
		}
	}
	if guarded == nil {
		return nil
	}
	open := reservations.QueueKey(tx.Queue, s.box)
	if err := tx.Flush(ctx); err != nil {
		return fmt.Errorf("read the key of unique values: %w", err)
	}
	key, unreadable := open()
	var locks []int64
	for _, p := range guarded {
		if p.err = unreadable; p.err != nil {
			continue
		}
		p.rows = key.Values(p.values)
		if _, own := p.req.Submission.Call.OwnKey(p.req.Plan.KeyHeader); !own {
			p.derivation = key.Derivation(p.values)
		}
		for _, digest := range p.rows.Digests() {
			locks = append(locks, int64(binary.BigEndian.Uint64(digest))) //nolint:gosec // any 64 bits will do
		}
	}
	slices.Sort(locks)
	tx.Queue(`SELECT pg_advisory_xact_lock(l) FROM unnest($1::bigint[]) AS u(l)`, slices.Compact(locks))
	return nil
}

// checkValues sets the error of each submit that collides with a stored ticket, and the suspicion of each possible copy. It
// returns in later those that share a digest with one in now. Whether that one opens a ticket is not known yet, so they must
// be checked again after it.
func (s *Store) checkValues(ctx context.Context, tx *Tx, submits []*submission) (now, later []*submission, err error) {
	if !slices.ContainsFunc(submits, func(sub *submission) bool { return sub.rows.Equal != nil }) {
		return submits, nil, nil
	}
	if err := tx.Flush(ctx); err != nil { // the locks, or the tickets of the earlier submits
		return nil, nil, fmt.Errorf("reserve unique values: %w", err)
	}
	first, bounced := make([]unique.Reservation, len(submits)), make([][]string, len(submits))
	for i, p := range submits {
		if p.rows.Equal == nil {
			continue
		}
		reservations.QueueOfValues(tx.Queue, p.rows, p.req.Submission.Supersedes, &first[i])
		reservations.QueueSuspicion(tx.Queue, p.rows, p.req.Submission.Supersedes, &p.suspicion)
		p.derivation.QueueRead(tx.Queue)
		if p.req.Submission.Call.Keys(p.req.Plan.KeyHeader) != nil {
			reservations.QueueBounced(tx.Queue, p.rows, &bounced[i])
		}
	}
	if err := tx.Flush(ctx); err != nil {
		return nil, nil, fmt.Errorf("look for duplicates: %w", err)
	}
	taken := make(map[string]bool)
	for i, p := range submits {
		digests := p.rows.Digests()
		switch {
		case first[i].Ticket != "":
			p.err = &unique.DuplicateError{First: first[i]}
		case slices.ContainsFunc(digests, func(digest []byte) bool { return taken[string(digest)] }):
			later = append(later, p)
			continue
		default:
			for _, digest := range digests {
				taken[string(digest)] = true
			}
			p.err = cmp.Or(p.err, s.checkOwnKeys(ctx, tx, p.req, bounced[i]))
		}
		now = append(now, p)
	}
	return now, later, nil
}

// checkOwnKeys refuses a call that has the idempotency key of a bounced one.
func (s *Store) checkOwnKeys(ctx context.Context, tx *Tx, req SubmitRequest, bounced []string) error {
	header := req.Plan.KeyHeader
	for _, id := range bounced {
		t, err := s.ticketIn(ctx, tx, id)
		if err != nil {
			return err
		}
		if ReusesKey(req.Submission.Call, header, t) {
			advice := "Give the call a new " + cmp.Or(header, approvals.DefaultKeyHeader) + " header"
			return &approvals.Error{Code: approvals.CodeInvalid, Message: BouncedKey + ", so nothing was sent. " + advice}
		}
	}
	return nil
}

// BouncedKey says why a call is not sent with the idempotency key of a bounced one.
const BouncedKey = "an earlier call with this idempotency key seemed to succeed, but was found to have had no effect. " +
	"The upstream would only repeat that response"

// ReusesKey reports whether a call has an idempotency key with which the call of another ticket was sent. The upstream would do
// nothing, and replay its response. header is the call's [approvals.Plan.KeyHeader].
func ReusesKey(call approvals.Call, header string, other approvals.Ticket) bool {
	sent := append(other.Call.Keys(header), other.DefaultKey())
	return other.Call.Upstream == call.Upstream && slices.ContainsFunc(call.Keys(header), func(key string) bool { return slices.Contains(sent, key) })
}

// QueueBounced reads the bounced tickets whose values are equal or similar to those of the ticket id.
func QueueBounced(s *Store, tx *Tx, id string, into *[]approvals.Ticket) {
	sql := `SELECT` + FullColumns + From + `WHERE t.id = ANY (ARRAY(` + reservations.BouncedBeside + `))`
	tx.Queue(sql, id).Query(func(rows pgx.Rows) (err error) {
		*into, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (approvals.Ticket, error) {
			t, _, err := ScanFull(s.box, row)
			return t, err
		})
		return err
	})
}

// possibleCopy reports whether a person must see a warning about the submit. No budget, standing approval or run covers it.
func (sub *submission) possibleCopy() bool { return sub.suspicion != reservations.Suspicion{} }

// withoutBudget returns what a possible copy is opened with. If only a budget would have allowed it, its denial says so.
func (sub *submission) withoutBudget() (approvals.Accepted, error) {
	plan := sub.req.Plan
	if plan.Action != approvals.ActionDeny || len(sub.candidates) == 0 {
		return sub.accepted, nil
	}
	plan.Reason = strings.TrimSuffix("no budget covers this call, because it may be a copy of another "+sub.values[0].Kind+"; "+plan.Reason, "; ")
	return approvals.Accept(sub.req.Submission, plan, sub.req.Directory)
}

var (
	insertValues  = pg.NewBulk(`INSERT INTO unique_values ($names) SELECT * FROM $rows`, `digest bytea, ticket_id text, kind text, kept_for interval, asks boolean, unreadable boolean`)
	insertSimilar = pg.NewBulk(`INSERT INTO similar_values ($names) SELECT * FROM $rows`, `digest bytea, ticket_id text, kind text, in_restore_stop boolean`)
)

// queueValues stores the values of the ticket that a submit has opened. A call that a rule denies has none.
func queueValues(tx *Tx, sub *submission) {
	if len(sub.res.Ticket.Plan.Unique) == 0 {
		return
	}
	for _, v := range sub.rows.Equal {
		tx.AddRow(insertValues, v.Digest, sub.res.Ticket.ID, v.Kind, v.For, v.Asks, v.Unreadable)
	}
	for _, v := range sub.rows.Similar {
		tx.AddRow(insertSimilar, v.Digest, sub.res.Ticket.ID, v.Kind, sub.suspicion.RestoreStop)
	}
}

// returnKeys gives an idempotency key back to its first ticket, if the retry that took it was refused.
func returnKeys(tx *Tx, submits []*submission) {
	for _, p := range submits {
		if first := p.tookKeyOf; first != nil && p.err != nil && len(p.values) > 0 {
			tx.Queue(`INSERT INTO idempotency_keys (caller, route, key, fingerprint, ticket_id, created_at) VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT DO NOTHING`,
				p.req.Submission.Caller, p.req.Key.Route, p.req.Key.Key, first.fingerprint, first.id, first.opened)
		}
	}
}

const (
	// duplicateRefused is the type of the service event that records a refused duplicate, in the first ticket's stream.
	duplicateRefused = "request.duplicate_refused"
	// refusalPause is how long the same refusal is not recorded again, so that a loop of retries cannot flood the log.
	refusalPause = time.Hour
)

// refusedData is the data of a duplicateRefused event.
type refusedData struct {
	TicketID   string        `json:"ticket_id"`
	Kind       string        `json:"kind"`
	Status     unique.Status `json:"status"`
	Caller     string        `json:"caller"`
	OnBehalfOf string        `json:"on_behalf_of,omitempty"`
}

// collidesWith returns the ticket for which a submit was refused, or zero.
func (sub *submission) collidesWith() unique.Reservation {
	if duplicate, ok := errors.AsType[*unique.DuplicateError](sub.err); ok {
		return duplicate.First
	}
	return unique.Reservation{}
}

// recordDuplicate writes the event of a refused submit, unless its actor just got the same refusal.
func (s *Store) recordDuplicate(ctx context.Context, tx *Tx, sub *submission) error {
	first, by, actor := sub.collidesWith(), sub.req.Submission, sub.actor()
	var recent bool
	err := tx.QueryRow(ctx, `SELECT (SELECT at > clock_timestamp() - $5::interval AND data->>'status' = $6 FROM service_events
		WHERE stream = $1 AND seq IS NOT NULL AND (type, actor_kind, actor_name) = ($2, $3, $4) ORDER BY seq DESC LIMIT 1) IS true`,
		TicketStream(first.Ticket), duplicateRefused, actor.Kind, actor.Name, refusalPause, first.Status).Scan(&recent)
	if err != nil || recent {
		return err
	}
	data := refusedData{TicketID: first.Ticket, Kind: first.Kind, Status: first.Status, Caller: by.Caller, OnBehalfOf: by.OnBehalfOf}
	return auditlog.AppendEvent(ctx, s.auditlog, tx.Tx, TicketStream(first.Ticket), duplicateRefused, actor, data)
}

// Collision returns another ticket that reserves the same unique value as t, which a correction or a late response can
// cause. It also returns the one for which t was stopped. The result is zero if there is none, and names the other ticket
// only if maySee allows that. For a ticket without unique values, it makes no query.
func (s *Store) Collision(ctx context.Context, t approvals.Ticket, maySee func(approvals.Ticket) bool) (unique.Reservation, error) {
	if len(t.Plan.Unique) == 0 {
		return unique.Reservation{}, nil
	}
	r, err := reservations.Collision(ctx, s.pool, t.ID, story.StoppedAsDuplicate(t))
	if err != nil || r.Ticket == "" {
		return r, err
	}
	other, err := s.Ticket(ctx, Ref{ID: r.Ticket})
	return r.Named(err == nil && maySee(other)), err
}
