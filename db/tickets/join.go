package tickets

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/auditlog"
	"countersign/db/encryption"
	"countersign/db/pg"
	"countersign/internal/call/repeat"
)

// JoinMode says which earlier tickets of the same request a submit may join. The ticket of its own key always counts.
type JoinMode int

const (
	// JoinByKey joins no other ticket.
	JoinByKey JoinMode = iota
	// JoinUncollected joins as docs/reference/repeats.md describes.
	JoinUncollected
)

// Join makes a submit return the caller's earlier ticket for the same request. It also frees a key whose ticket ended
// without sending its call, unless the call was denied.
type Join struct {
	Mode JoinMode
	// Request is a digest of everything that makes two requests the same.
	Request [32]byte
	// Keyed means that the client sent the idempotency key. If the submit joins a ticket, that key replays the ticket.
	Keyed bool
	// Hold, if positive, is how long the request waits to send the call itself. See [Store.Held].
	Hold time.Duration
	// Waiting describes a request that waits for the outcome. It replaces Request, and makes the request its ticket's
	// waiter. Only the service sets it.
	Waiting *repeat.Request
}

// RequestJoined is the type of the service event that records a request which got an earlier ticket.
const RequestJoined = "request.joined"

// unkeyedRoute is the route of a submit whose key is its ticket's id.
const unkeyedRoute = "no key"

// repeatRequest describes a submit that has a Join.
func (r SubmitRequest) repeatRequest() repeat.Request {
	if r.Join.Waiting != nil {
		return *r.Join.Waiting
	}
	out := repeat.Request{Identity: repeat.Identify(r.Submission, ""), Effect: repeat.EffectOf(r.Submission.Call), MayRead: true}
	out.Digest = r.Join.Request
	if r.Join.Keyed {
		out.Key = repeat.GeneratedKey
	}
	return out
}

// joinRetry is the pause of a submit while this process commits the same request.
const joinRetry = 5 * time.Millisecond

// queueKey identifies a submit in the submit queue, which admits one at a time for each value. Repeats of a request
// that may need approval therefore never share a transaction, in which they could not see each other. Equal requests
// that a rule decides are separate calls, and do not wait for each other.
func (r SubmitRequest) queueKey() [3]string {
	if r.Join != nil && r.Join.Mode != JoinByKey && len(r.Plan.Stages) > 0 {
		return [3]string{r.Submission.Caller, "", string(r.Join.Request[:])}
	}
	return [3]string{r.Submission.Caller, r.Key.Route, r.Key.Key}
}

// startSubmit queues a submit. A submit that joins waits for an identical one instead of failing.
func (s *Store) startSubmit(ctx context.Context, sub *submission) (<-chan error, error) {
	if sub.req.Join != nil {
		sub.repeat = sub.req.repeatRequest()
	}
	for {
		done, err := s.submits.start(context.WithoutCancel(ctx), sub)
		if sub.req.Join == nil || !errors.Is(err, ErrKeyInProgress) {
			return done, err
		}
		select {
		case <-time.After(joinRetry): //nolint:forbidigo // a pause before a retry
		case <-ctx.Done():
			return nil, err
		}
	}
}

// keyBucket finds the ticket that a request with this key has joined.
func (r SubmitRequest) keyBucket() []byte {
	sum := repeat.Hash("key", r.Submission.Caller, r.Key.Route, r.Key.Key)
	return sum[:]
}

// tokenBucket finds the ticket that the same request has opened with an AWS token, once another request has joined it.
// The upstream knows the call by that token, so a new call with it would only report the first one again.
func (sub *submission) tokenBucket(token string) []byte {
	sum := repeat.Hash("token", sub.req.Submission.Caller, token, string(sub.repeat.Digest[:]))
	return sum[:]
}

// joinFingerprint keys a request's digest with a ticket's key.
func joinFingerprint(digest [32]byte, key approvals.Key) []byte {
	return IdempotencyKey{Fingerprint: digest}.keyedFingerprint(key)
}

// keyedWaiter starts the name of a waiter that has a key.
const keyedWaiter = "key:"

// waiterName returns the name under which a submit waits for the ticket with this key.
func (sub *submission) waiterName(key approvals.Key) string {
	switch {
	case sub.req.Join.Keyed:
		return keyedWaiter + key.Commit(approvals.CommitRequest, sub.req.keyBucket())
	case sub.repeat.Token != "":
		return keyedWaiter + key.Commit(approvals.CommitRequest, []byte(sub.repeat.Token))
	}
	return sub.req.Submission.ID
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
	fingerprint []byte
	storedKey   encryption.KeptKey
	key         approvals.Key
	former      bool // the release with schema 50 stored the row
	now         time.Time

	state       approvals.State
	result      *approvals.ResultSummary
	problem     *approvals.Problem
	finding     *approvals.Finding
	opened      time.Time
	sent, ended *time.Time
	delayed     bool
	slow        bool // it has not ended, and its client may have timed out
	awaitsSend  bool
	retries     bool
	join        joinState
	locked      bool // join was read under the row's lock
}

// earlier returns what the decision needs to know about the ticket.
func (c *candidate) earlier(sub *submission) repeat.Earlier {
	delivery := c.join.delivery(c.now)
	e := repeat.Earlier{
		State: c.state, Status: orZero(c.result).Status, SameKey: c.found != foundByRequest, Delayed: c.delayed,
		Opened: c.opened, Sent: orZero(c.sent), Ended: orZero(c.ended),
		Connected: c.join.connected(c.now), Keyed: c.join.keyed(),
		Delivered: delivery == delivered, Incomplete: delivery == provisional,
		AwaitsSend: c.awaitsSend, Retries: c.retries, FoundEffective: orZero(c.finding).TookEffect(),
		FoundIneffective: c.finding != nil && !c.finding.TookEffect(),
	}
	e.InDoubt = story.RecordedDoubt(approvals.Ticket{State: c.state, Call: sub.req.Submission.Call, Result: c.result, Problem: c.problem})
	isWaiter := orZero(c.join.waiter) == sub.waiterName(c.key)
	e.OtherWaiter = c.join.waiter != nil && !isWaiter
	if isWaiter && (e.Connected || !e.Delivered) { // a retry with the same AWS token
		e.SameKey = true
	}
	return e
}

func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// sentAt is when the call of ticket t was sent, or null if it has certainly not reached the upstream. If a restore may have
// lost the attempt, it is the ticket's end.
const sentAt = `CASE WHEN send_state(t.state, t.result, t.problem, t.grant_state, t.id) <> 'not_sent'
	THEN coalesce(t.execution_started_at, t.finished_at) END`

// candidatesSQL lists the candidates of one submit, oldest first. It leaves out the calls that passed at once and whose
// clients are there, because there can be many.
//
// A call needed approval if its ticket is open or has decisions. A process that dies cannot record that its request had to
// wait, so a late start counts as a delay too.
const candidatesSQL = `SELECT f.found, t.id, f.fingerprint, ` + encryption.KeyOf + `, f.told_waiting IS NULL, clock_timestamp(),
		t.state, t.result, t.problem, ` + pg.Finding + `, t.created_at, d.sent, t.finished_at, d.delayed, d.slow, ` + awaitsSend + `,
		(SELECT plan ?| '{retry_on,retry_throttled}' FROM calls WHERE ticket_id = t.id), f.waiter, f.waiting_until, f.expires_at
	FROM (SELECT 0 AS found, ticket_id, fingerprint, false AS told_waiting, NULL AS waiter, NULL::timestamptz AS waiting_until, NULL::timestamptz AS expires_at
			FROM idempotency_keys WHERE caller = $1 AND route = $2 AND key = $3
		UNION ALL SELECT CASE WHEN by_key THEN 1 ELSE 2 END, ticket_id, fingerprint, told_waiting, waiter, waiting_until, expires_at
			FROM ticket_joins WHERE bucket = ANY($4)) f,
		LATERAL (SELECT * FROM tickets t WHERE t.id = f.ticket_id AND t.caller = $1 LIMIT 1) t,
		LATERAL (SELECT ` + sentAt + ` AS sent, t.state IN ('pending', 'needs_info')
			OR EXISTS (SELECT FROM decisions x WHERE x.ticket_id = t.id OFFSET 0)
			OR (f.told_waiting OR t.execution_started_at > t.created_at + interval '10 seconds') IS true AS delayed,
			t.finished_at IS NULL AND clock_timestamp() > t.created_at + $5::interval AS slow OFFSET 0) d
	WHERE f.found < 2 OR t.state = 'outcome_unknown' OR d.slow OR coalesce(f.expires_at > clock_timestamp(), d.delayed
		OR ` + isDisconnected + ` AND coalesce(t.finished_at, 'infinity') > clock_timestamp() - $6::interval)
	ORDER BY f.found, t.id`

// awaitsSend is [approvals.Ticket.AwaitsSend] for a ticket t.
const awaitsSend = `(t.state = 'approved' OR ` + AwaitsRetrySQL + `)`

// joinEarlier gives each submit that repeats a request its earlier ticket, and returns the other submits. It makes no
// query unless a submit has a Join.
func (s *Store) joinEarlier(ctx context.Context, tx *Tx, submits []*submission) ([]*submission, error) {
	joining := slices.DeleteFunc(slices.Clone(submits), func(sub *submission) bool { return sub.req.Join == nil })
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
	rest := slices.DeleteFunc(slices.Clone(submits), func(sub *submission) bool { return sub.res.Replayed || sub.err != nil })
	return rest, tx.Flush(ctx)
}

// readCandidates locks each request until the transaction ends, so that concurrent repeats in other processes see the
// ticket that it opens. All transactions take these locks first and in order, which prevents deadlocks.
func readCandidates(ctx context.Context, tx *Tx, joining []*submission) ([][]*candidate, error) {
	var locks []int64
	for _, p := range joining {
		key := p.req.queueKey()
		sum := repeat.Hash(key[:]...)
		locks = append(locks, int64(binary.BigEndian.Uint64(sum[:]))) //nolint:gosec // any 64 bits will do
	}
	slices.Sort(locks)
	tx.Queue(`SELECT pg_advisory_xact_lock(l) FROM unnest($1::bigint[]) AS u(l)`, locks)
	out := make([][]*candidate, len(joining))
	for i, p := range joining {
		tx.Queue(candidatesSQL, p.req.Submission.Caller, p.req.Key.Route, p.req.Key.Key, p.buckets(), departureWithin, repeat.RetryPause).
			Query(func(rows pgx.Rows) (err error) {
				out[i], err = pgx.CollectRows(rows, scanCandidate)
				return err
			})
	}
	return out, tx.Flush(ctx)
}

// buckets returns where the submit's earlier tickets can be. The release with schema 50 did not ignore AWS tokens, so its
// rows are in another bucket.
func (sub *submission) buckets() [][]byte {
	out := [][]byte{sub.req.keyBucket()}
	if sub.req.Join.Mode == JoinByKey {
		return out
	}
	if sub.repeat.Token != "" {
		former := repeat.Identify(sub.req.Submission, "").Bucket
		out = append(out, former[:])
	}
	if sub.repeat.Token != "" && !sub.req.Join.Keyed {
		out = append(out, sub.tokenBucket(sub.repeat.Token))
	}
	for _, bucket := range repeat.BoundaryBuckets(sub.req.Submission) {
		out = append(out, bucket[:])
	}
	return append(out, sub.repeat.Bucket[:])
}

func scanCandidate(row pgx.CollectableRow) (*candidate, error) {
	c := &candidate{}
	ticket := []any{&c.found, &c.id, &c.fingerprint, &c.storedKey, &c.former, &c.now, &c.state, &c.result, &c.problem, &c.finding, &c.opened, &c.sent, &c.ended, &c.delayed, &c.slow, &c.awaitsSend, &c.retries}
	return c, row.Scan(append(ticket, c.join.targets()...)...)
}

// joinOne sets the result of a submit if it joins one of the candidates, or its error if it is refused.
func (s *Store) joinOne(ctx context.Context, tx *Tx, sub *submission, found []*candidate) error {
	candidates, err := s.sameRequests(ctx, tx, sub, found)
	if err != nil || sub.err != nil {
		return err
	}
	match, c, err := decideLocked(ctx, tx, sub, candidates)
	switch {
	case err != nil:
		return err
	case match != repeat.NewCall:
		return s.joinTicket(ctx, tx, sub, c, match)
	case sub.mustLookAgain(candidates):
		sub.err = errLookAgain
		return nil
	}
	switch {
	case len(found) == 0 || found[0].found != foundByOwnKey:
	case sub.repeat.Denied: // the key stays with its ticket, in case the rules change back
		sub.req.Key = IdempotencyKey{Route: unkeyedRoute, Key: sub.req.Submission.ID, Fingerprint: sub.req.Key.Fingerprint}
	default:
		sub.tookKeyOf = found[0]
		tx.Queue(`DELETE FROM idempotency_keys WHERE caller = $1 AND route = $2 AND key = $3 AND ticket_id = $4`,
			sub.req.Submission.Caller, sub.req.Key.Route, sub.req.Key.Key, found[0].id)
	}
	return nil
}

// sameRequests returns the candidates that the same request opened. It refuses the submit if its key belongs to another
// request. Only this submit fails then, not its batch.
func (s *Store) sameRequests(ctx context.Context, tx *Tx, sub *submission, found []*candidate) (same []*candidate, err error) {
	for _, c := range found {
		c.key, sub.err = encryption.Unwrap(s.box, c.storedKey, c.id)
		if sub.err != nil {
			return nil, nil //nolint:nilerr // see above
		}
		digest := sub.req.Key.Fingerprint
		if byToken := c.found == foundByJoinedKey && !sub.req.Join.Keyed; byToken || c.found == foundByRequest {
			digest = sub.repeat.Digest
		}
		matches := bytes.Equal(c.fingerprint, joinFingerprint(digest, c.key)) || bytes.Equal(c.fingerprint, digest[:]) // older keys
		switch {
		case c.found != foundByRequest && !matches && !sub.repeat.Denied:
			sub.err = &KeyReusedError{Ticket: c.id}
			return nil, nil
		case c.keyTooLate() && !sub.repeat.Denied:
			sub.err = &KeyReusedError{Ticket: c.id, Why: TooLate}
			return nil, nil
		case c.found == foundByRequest && c.former && sub.repeat.Token != "": // its fingerprint covers the token
			t, err := s.ticketIn(ctx, tx, c.id)
			if err != nil {
				return nil, err
			}
			matches = repeat.IdentifyTicket(t, sub.repeat.Preset).Digest == sub.repeat.Digest
		case c.found == foundByRequest && !matches:
			matches = slices.ContainsFunc(sub.repeat.OtherDigests, func(other [32]byte) bool {
				return bytes.Equal(c.fingerprint, joinFingerprint(other, c.key))
			})
		}
		if matches {
			same = append(same, c)
		}
	}
	return same, nil
}

// decideLocked decides a submit. Before it joins a ticket, it locks the ticket's row in ticket_joins and decides
// again: the waiter may have been given the outcome in the meantime.
func decideLocked(ctx context.Context, tx *Tx, sub *submission, candidates []*candidate) (repeat.Match, *candidate, error) {
	for len(candidates) > 0 {
		earlier, now := make([]repeat.Earlier, len(candidates)), time.Time{}
		for i, c := range candidates {
			earlier[i] = c.earlier(sub)
			if c.now.After(now) {
				now = c.now
			}
		}
		match, i := repeat.Decide(sub.repeat, earlier, now)
		if match == repeat.NewCall {
			break
		}
		c := candidates[i]
		if c.locked || (c.found != foundByRequest && sub.req.Join.Waiting == nil) {
			return match, c, nil
		}
		c.locked = true
		err := tx.QueryRow(ctx, `SELECT *, clock_timestamp() FROM (SELECT `+joinStateColumns+` FROM ticket_joins
			WHERE ticket_id = $1 AND NOT by_key FOR NO KEY UPDATE) j`, c.id).Scan(append(c.join.targets(), &c.now)...)
		switch {
		case errors.Is(err, pgx.ErrNoRows) && c.found != foundByRequest: // no other request can have joined the ticket
			return match, c, nil
		case errors.Is(err, pgx.ErrNoRows):
			candidates = slices.Delete(candidates, i, i+1)
		case err != nil:
			return 0, nil, fmt.Errorf("lock the waiter of ticket %s: %w", c.id, err)
		}
	}
	return repeat.NewCall, nil, nil
}

func (s *Store) ticketIn(ctx context.Context, tx *Tx, id string) (approvals.Ticket, error) {
	t, _, err := ScanFull(s.box, tx.QueryRow(ctx, `SELECT`+FullColumns+From+`WHERE t.id = $1`, id))
	if err != nil {
		return t, fmt.Errorf("read earlier ticket %s: %w", id, err)
	}
	return t, nil
}

// joinTicket gives a submit an earlier ticket, and makes its request the ticket's waiter.
func (s *Store) joinTicket(ctx context.Context, tx *Tx, sub *submission, c *candidate, match repeat.Match) error {
	switch may, err := mayJoin(ctx, tx, sub, c, match); {
	case err != nil:
		return err
	case !may:
		sub.err = fmt.Errorf("%w: ticket %s", repeat.ErrMayNotJoin, c.id)
		return nil
	}
	t, err := s.ticketIn(ctx, tx, c.id)
	if err != nil {
		return err
	}
	sub.res, sub.match = SubmitResult{Ticket: t, Replayed: true}, match
	earlier := c.earlier(sub)
	caveat := repeat.CaveatOf(match, earlier)
	if sub.req.Join.Keyed && c.found == foundByRequest && caveat == repeat.NoCaveat { // a replay by the key would have no caveat
		tx.AddRow(insertJoins, t.ID, sub.req.keyBucket(), true, sub.req.Key.keyedFingerprint(t.Call.Key), nil)
	}
	if first := repeat.IdentifyTicket(t, sub.repeat.Preset).Token; first != "" && first != sub.repeat.Token && !sub.req.Join.Keyed {
		tx.AddRow(insertJoins, t.ID, sub.tokenBucket(first), true, joinFingerprint(sub.repeat.Digest, t.Call.Key), nil)
	}
	queueHeldRequest(tx, sub)
	w := sub.waiter()
	if w == nil {
		return nil
	}
	w.Caveat = caveat
	restartsPause := repeat.RestartsPause(match, earlier, c.now)
	if match == repeat.Warn || caveat == repeat.OtherKey { // the outcome stays with the ticket's waiter
		w.Name, sub.res.Waiter = "", w
		if restartsPause {
			tx.Queue(`UPDATE ticket_joins SET expires_at = NULL WHERE ticket_id = $1 AND NOT by_key AND `+isNotDelivered, t.ID)
		}
		return nil
	}
	// Not queued: the next submit of this batch may be the same request. A delivered outcome has no waiter any more.
	tag, err := tx.Exec(ctx, `UPDATE ticket_joins SET waiter = $2, waiting_until = clock_timestamp() + $3::interval,
			expires_at = CASE WHEN NOT $4 THEN expires_at END
		WHERE ticket_id = $1 AND NOT by_key AND `+isNotDelivered,
		w.TicketID, w.Name, repeat.Lease, restartsPause)
	if err != nil {
		return fmt.Errorf("become the waiter of ticket %s: %w", t.ID, err)
	}
	if tag.RowsAffected() > 0 || w.Caveat != repeat.NoCaveat { // the caveat holds even if the row has just expired
		sub.res.Waiter = w
	}
	return nil
}

// mayJoin reports whether a request may be given a ticket's result. A credential that cannot read results may only retry
// its own request: under the same key, or while the call is unsent.
func mayJoin(ctx context.Context, tx *Tx, sub *submission, c *candidate, match repeat.Match) (may bool, err error) {
	startsCall := c.sent == nil && !c.state.Final()
	if sub.repeat.MayRead || (match != repeat.Replay && !startsCall) {
		return sub.repeat.MayRead, nil
	}
	err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM audit_events WHERE ticket_id = $1 AND seq = 1 AND actor_ref = $2)`, c.id, sub.req.Submission.Ref).Scan(&may)
	if err != nil {
		return false, fmt.Errorf("read who opened ticket %s: %w", c.id, err)
	}
	return may, nil
}

// waiter returns the waiter of a submit that has its ticket, or nil if its request does not wait.
func (sub *submission) waiter() *repeat.Waiter {
	if sub.req.Join.Waiting == nil {
		return nil
	}
	return &repeat.Waiter{TicketID: sub.res.Ticket.ID, RequestID: sub.req.Submission.ID, Name: sub.waiterName(sub.res.Ticket.Call.Key)}
}

var insertJoins = pg.NewBulk(`INSERT INTO ticket_joins ($names, told_waiting, waiting_until)
	SELECT *, false, CASE WHEN waiter IS NOT NULL THEN clock_timestamp() + interval '`+repeat.Lease.String()+`' END FROM $rows ON CONFLICT DO NOTHING`,
	`ticket_id text, bucket bytea, by_key boolean, fingerprint bytea, waiter text`)

// queueJoin lets repeats find the ticket that a submit has opened.
func queueJoin(tx *Tx, sub *submission) {
	if sub.req.Join == nil {
		return
	}
	t := sub.res.Ticket
	clientHasTicket := sub.repeat.Async && !t.NeverQueues()
	if sub.req.Join.Mode != JoinByKey && !t.Done() && !clientHasTicket {
		sub.res.Waiter = sub.waiter()
		tx.AddRow(insertJoins, t.ID, sub.repeat.Bucket[:], false, joinFingerprint(sub.repeat.Digest, t.Call.Key), pg.NullText(orZero(sub.res.Waiter).Name))
	}
	queueHeldRequest(tx, sub)
}

// joinedData is the data of a [RequestJoined] event.
type joinedData struct {
	TicketID       string          `json:"ticket_id"`
	State          approvals.State `json:"state"`
	IdempotencyKey string          `json:"idempotency_key,omitempty"`
	Justification  string          `json:"justification,omitempty"`
	TookOver       bool            `json:"took_over,omitempty"`
}

// recordJoin writes the event of a submit that joined a ticket.
func (s *Store) recordJoin(ctx context.Context, tx *Tx, sub *submission) error {
	t := sub.res.Ticket
	data := joinedData{TicketID: t.ID, State: t.State, Justification: sub.req.Submission.Justification, TookOver: sub.match == repeat.TakeOver}
	if sub.req.Join.Keyed {
		data.IdempotencyKey = sub.req.Key.Key
	}
	return auditlog.AppendEvent(ctx, s.auditlog, tx.Tx, TicketStream(t.ID), RequestJoined, sub.actor(), data)
}
