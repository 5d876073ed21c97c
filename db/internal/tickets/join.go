package tickets

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/encryption"
	"countersign/db/internal/pg"
)

// JoinMode says which earlier tickets of the same request a submit joins. The ticket of its own key always counts.
type JoinMode int

const (
	// JoinByKey joins no other ticket.
	JoinByKey JoinMode = iota
	// JoinUnknown joins a ticket whose outcome is unknown.
	JoinUnknown
	// JoinUncollected joins a ticket until [Store.Collect] is called for it.
	JoinUncollected
)

// Join makes a submit return the caller's earlier ticket for the same request. It also frees a key whose ticket ended
// without sending its call, unless the call was denied.
type Join struct {
	Mode JoinMode
	// BudgetedMode replaces Mode for an earlier ticket that a budget covered. Whether a budget covers a call is known
	// only once its ticket is opened.
	BudgetedMode JoinMode
	// Request is a digest of everything that makes two requests the same.
	Request [32]byte
	// Keyed means that the client sent the idempotency key. If the submit joins a ticket, that key replays the ticket.
	Keyed bool
	// Hold, if positive, is how long the request waits to send the call itself. See [Store.Held].
	Hold time.Duration
}

// joinRetry is the pause of a submit while this process commits the same request.
const joinRetry = 5 * time.Millisecond

// queueKey identifies a submit in the submit queue, which admits one at a time for each value. Repeats of a request
// therefore never share a transaction, in which they could not see each other.
func (r SubmitRequest) queueKey() [3]string {
	if r.Join != nil && r.Join.Mode != JoinByKey {
		return [3]string{r.Submission.Caller, "", string(r.Join.Request[:])}
	}
	return [3]string{r.Submission.Caller, r.Key.Route, r.Key.Key}
}

// startSubmit queues a submit. A submit that joins waits for an identical one instead of failing.
func (s *Store) startSubmit(ctx context.Context, p *submission) (<-chan error, error) {
	for {
		done, err := s.submits.start(context.WithoutCancel(ctx), p)
		if p.req.Join == nil || !errors.Is(err, ErrKeyInProgress) {
			return done, err
		}
		select {
		case <-time.After(joinRetry): //nolint:forbidigo // a pause before a retry
		case <-ctx.Done():
			return nil, err
		}
	}
}

// requestBucket narrows the search for the same request. It is stored without a key, so it covers only values that the
// database has unencrypted. The size of a body shows in its ciphertext.
func (r SubmitRequest) requestBucket() []byte {
	call := r.Submission.Call
	return hashOf("request", r.Submission.Caller, call.Upstream, call.Method, call.Path, call.Query, fmt.Sprint(len(call.Body)))
}

// keyBucket finds the ticket that a request with this key has joined.
func (r SubmitRequest) keyBucket() []byte {
	return hashOf("key", r.Submission.Caller, r.Key.Route, r.Key.Key)
}

func hashOf(parts ...string) []byte {
	var text []byte
	for _, part := range parts {
		text = append(binary.BigEndian.AppendUint64(text, uint64(len(part))), part...)
	}
	sum := sha256.Sum256(text)
	return sum[:]
}

// joinFingerprint keys a request's digest with a ticket's key.
func joinFingerprint(digest [32]byte, key approvals.Key) []byte {
	return IdempotencyKey{Fingerprint: digest}.keyedFingerprint(key)
}

// How a candidate was found, in order of precedence.
const (
	foundByOwnKey = iota
	foundByJoinedKey
	foundByRequest
)

// candidate is an earlier ticket that a submit may join.
type candidate struct {
	found       int
	id          string
	state       approvals.State
	sent        bool // the call was or may have been sent
	budgeted    bool // a budget covered the call
	fingerprint []byte
	key         encryption.KeptKey
}

// retryable reports whether the ticket ended without sending its call, and without a denial.
func (c candidate) retryable() bool {
	return c.state == approvals.Expired || c.state == approvals.Cancelled || c.state == approvals.Failed && !c.sent
}

// joinable reports whether a submit joins the ticket, given that the request is the same.
func (c candidate) joinable(join *Join) bool {
	mode := join.Mode
	if c.budgeted {
		mode = join.BudgetedMode
	}
	return !c.retryable() && (c.found != foundByRequest || mode == JoinUncollected || mode == JoinUnknown && c.state == approvals.OutcomeUnknown)
}

// candidatesSQL lists the candidates of one submit. A failed ticket was sent if it has a response, or if an operator
// resolved it after its outcome was unknown.
const candidatesSQL = `SELECT f.found, t.id, t.state, t.result IS NOT NULL OR coalesce(t.problem->>'code', '') = 'resolved_as_failed',
		EXISTS (SELECT FROM budget_uses u WHERE u.ticket_id = t.id OFFSET 0), f.fingerprint, ` + encryption.KeyOf + `
	FROM (SELECT 0 AS found, ticket_id, fingerprint FROM idempotency_keys WHERE caller = $1 AND route = $2 AND key = $3
		UNION ALL SELECT CASE WHEN by_key THEN 1 ELSE 2 END, ticket_id, fingerprint FROM ticket_joins
			WHERE bucket = ANY($4) AND (expires_at IS NULL OR expires_at > clock_timestamp())) f,
		LATERAL (SELECT * FROM tickets t WHERE t.id = f.ticket_id AND t.caller = $1 LIMIT 1) t
	ORDER BY f.found, t.id DESC`

// joinEarlier gives each submit that repeats a request its earlier ticket, and returns the other submits. It makes no
// query unless a submit has a Join.
func (s *Store) joinEarlier(ctx context.Context, tx *Tx, submits []*submission) ([]*submission, error) {
	joining := slices.DeleteFunc(slices.Clone(submits), func(p *submission) bool { return p.req.Join == nil })
	if len(joining) == 0 {
		return submits, nil
	}
	candidates, err := readCandidates(ctx, tx, joining)
	if err != nil {
		return nil, fmt.Errorf("look for earlier tickets: %w", err)
	}
	for i, p := range joining {
		if err := s.joinOne(ctx, tx, p, candidates[i]); err != nil {
			return nil, err
		}
	}
	rest := slices.DeleteFunc(slices.Clone(submits), func(p *submission) bool { return p.res.Replayed || p.err != nil })
	return rest, tx.Flush(ctx)
}

// readCandidates locks each request until the transaction ends, so that concurrent repeats in other processes see the
// ticket that it opens. All transactions take these locks first and in order, which prevents deadlocks.
func readCandidates(ctx context.Context, tx *Tx, joining []*submission) ([][]candidate, error) {
	var locks []int64
	for _, p := range joining {
		key := p.req.queueKey()
		locks = append(locks, int64(binary.BigEndian.Uint64(hashOf(key[:]...)))) //nolint:gosec // any 64 bits will do
	}
	slices.Sort(locks)
	tx.Queue(`SELECT pg_advisory_xact_lock(l) FROM unnest($1::bigint[]) AS u(l)`, locks)
	out := make([][]candidate, len(joining))
	for i, p := range joining {
		buckets := [][]byte{p.req.keyBucket()}
		if p.req.Join.Mode != JoinByKey {
			buckets = append(buckets, p.req.requestBucket())
		}
		tx.Queue(candidatesSQL, p.req.Submission.Caller, p.req.Key.Route, p.req.Key.Key, buckets).Query(func(rows pgx.Rows) (err error) {
			out[i], err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (c candidate, err error) {
				err = row.Scan(&c.found, &c.id, &c.state, &c.sent, &c.budgeted, &c.fingerprint, &c.key)
				return c, err
			})
			return err
		})
	}
	return out, tx.Flush(ctx)
}

// joinOne sets the result of a submit if it joins one of the candidates, or if its key belongs to another request.
func (s *Store) joinOne(ctx context.Context, tx *Tx, p *submission, candidates []candidate) error {
	for _, c := range candidates {
		key, err := encryption.Unwrap(s.box, c.key, c.id)
		if err != nil {
			p.err = err
			return nil //nolint:nilerr // only this submit fails, not its batch
		}
		digest := p.req.Key.Fingerprint
		if c.found == foundByRequest {
			digest = p.req.Join.Request
		}
		same := bytes.Equal(c.fingerprint, joinFingerprint(digest, key)) || bytes.Equal(c.fingerprint, digest[:]) // older keys
		switch {
		case !same && c.found != foundByRequest:
			p.err = &KeyReusedError{c.id}
			return nil
		case same && c.joinable(p.req.Join):
			return s.joinTicket(ctx, tx, p, c)
		case same && c.found == foundByOwnKey:
			tx.Queue(`DELETE FROM idempotency_keys WHERE caller = $1 AND route = $2 AND key = $3 AND ticket_id = $4`,
				p.req.Submission.Caller, p.req.Key.Route, p.req.Key.Key, c.id)
		}
	}
	return nil
}

func (s *Store) joinTicket(ctx context.Context, tx *Tx, p *submission, c candidate) error {
	t, _, err := ScanFull(s.box, tx.QueryRow(ctx, `SELECT`+FullColumns+From+`WHERE t.id = $1`, c.id))
	if err != nil {
		return fmt.Errorf("read joined ticket %s: %w", c.id, err)
	}
	p.res = SubmitResult{Ticket: t, Replayed: true}
	if p.req.Join.Keyed && c.found == foundByRequest {
		tx.AddRow(insertJoins, t.ID, p.req.keyBucket(), true, p.req.Key.keyedFingerprint(t.Call.Key))
	}
	queueHeldRequest(tx, p)
	return nil
}

var insertJoins = pg.NewBulk(`INSERT INTO ticket_joins ($names) SELECT * FROM $rows ON CONFLICT DO NOTHING`,
	`ticket_id text, bucket bytea, by_key boolean, fingerprint bytea`)

// queueJoin lets repeats find the ticket that a submit has opened.
func queueJoin(tx *Tx, p *submission) {
	if p.req.Join == nil {
		return
	}
	if t := p.res.Ticket; p.req.Join.Mode != JoinByKey && !t.Done() {
		tx.AddRow(insertJoins, t.ID, p.req.requestBucket(), false, joinFingerprint(p.req.Join.Request, t.Call.Key))
	}
	queueHeldRequest(tx, p)
}

// Collect records that the caller has received the outcome of a finished ticket. From until on, the same request opens
// a new ticket. The zero time means at once. Idempotency keys still replay the ticket.
func (s *Store) Collect(ctx context.Context, ticketID string, until time.Time) error {
	sql, args := `DELETE FROM ticket_joins WHERE ticket_id = $1 AND NOT by_key`, []any{ticketID}
	if !until.IsZero() {
		sql, args = `UPDATE ticket_joins SET expires_at = $2 WHERE ticket_id = $1 AND NOT by_key`, append(args, until)
	}
	if _, err := s.pool.Exec(ctx, sql, args...); err != nil {
		return pg.Classify(fmt.Errorf("mark the response of ticket %s as collected: %w", ticketID, err))
	}
	return nil
}
