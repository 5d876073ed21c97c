package tickets

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/encryption"
	"countersign/db/internal/pg"
	"countersign/internal/call/repeat"
)

const (
	// historyScan is how many of the latest calls to a method and path, and of the caller's latest denials, are searched.
	historyScan = 2000
	// historyTickets and historyBytes bound the calls that are decrypted for one history.
	historyTickets = 200
	historyBytes   = 8 << 20
	// sizeSlack is how much the stored size of a call and its repeat may differ, because of keys and trace headers.
	sizeSlack = 1024
)

// historyRows selects the waiting, denied and sent tickets t of caller $2 for the method and path of ticket $1. It
// returns the encrypted call c only if that may be the same call. from must select c and t, newest first.
// The caller is compared outside the lookup of a ticket, or Postgres may read all of the caller's tickets for each call.
func historyRows(from, order string) string {
	return `SELECT t.id, t.state, t.created_at, t.finished_at, d.sent, c.query, t.result, t.problem, ` + findingOf + `,
		(SELECT held_since FROM audit_status WHERE part = 'signer'),
		CASE WHEN t.state = 'denied' THEN ARRAY(SELECT x.person FROM decisions x WHERE x.ticket_id = t.id AND x.verdict = 'deny' ORDER BY x.seq) END,
		d.sent IS NOT NULL AND NOT ` + calledBack + ` AND EXISTS (SELECT FROM ticket_joins j WHERE j.ticket_id = t.id AND NOT j.by_key
			AND ` + isNotDelivered + ` AND ` + isDisconnected + ` OFFSET 0),
		CASE WHEN d.alike THEN c.sealed END, CASE WHEN d.alike THEN ` + encryption.KeyOf + ` END
	FROM ` + from + `,
		LATERAL (SELECT ` + sentAt + ` AS sent, ($7::text IS NULL OR c.query = $7)
			AND abs(octet_length(c.sealed) - (SELECT octet_length(sealed) FROM calls WHERE ticket_id = $1)) < $8 AS alike) d
	WHERE t.id <> $1 AND t.caller = $2 AND (c.upstream, c.method, c.path) = ($3, $4, $5) AND (t.state IN ('pending', 'needs_info', 'approved')
		OR d.alike AND (t.state = 'denied' OR d.sent IS NOT NULL) AND coalesce(t.finished_at, 'infinity') > clock_timestamp() - $9::interval)
	ORDER BY ` + order + ` LIMIT $10`
}

// latestCalls selects the calls to a target, newest first. The range keeps the hash in the sort order, which only the
// index calls_by_target has. With an equality, the planner may walk the primary key through the whole table.
const latestCalls = `FROM calls WHERE ` + targetOfCall + ` BETWEEN target AND target ORDER BY ` + targetOfCall + ` DESC, ticket_id DESC`

// targetOfCall is the expression of the index calls_by_target.
const targetOfCall = `hashtextextended(upstream || ' ' || method || ' ' || path, 0)`

var (
	// latestSQL searches the latest calls to the method and path. Its order is that of an index, so it stops at its limit.
	latestSQL = historyRows(`(SELECT hashtextextended($3::text || ' ' || $4::text || ' ' || $5::text, 0) AS target) x,
		LATERAL (SELECT `+targetOfCall+` AS hash, ticket_id, upstream, method, path, query, sealed `+latestCalls+` LIMIT $6) c,
		LATERAL (SELECT * FROM tickets t WHERE t.id = c.ticket_id LIMIT 1) t`, `c.hash DESC, c.ticket_id DESC`)
	// deniedSQL searches the caller's latest denials.
	deniedSQL = historyRows(`(SELECT * FROM tickets WHERE state = 'denied' COLLATE "C" AND caller = $2 COLLATE "C" AND finished_at IS NOT NULL
			ORDER BY created_at DESC, id DESC LIMIT $6) t,
		LATERAL (SELECT * FROM calls WHERE ticket_id = t.id AND t.finished_at > clock_timestamp() - $9::interval LIMIT 1) c`, `t.created_at DESC, t.id DESC`)
)

// CallHistory returns what the card of a ticket says about its caller's other tickets. t must include its call's headers
// and body. preset is that of its upstream.
func (s *Store) CallHistory(ctx context.Context, t approvals.Ticket, preset string) (repeat.History, error) {
	h, full, err := s.readHistory(ctx, latestSQL, t, preset)
	if err == nil && full { // a busy path must not push a denial out
		var denials repeat.History
		denials, _, err = s.readHistory(ctx, deniedSQL, t, preset)
		if len(denials.Denied) > len(h.Denied) {
			h.Denied = denials.Denied
		}
	}
	if err == nil {
		err = s.addWrites(ctx, t, &h)
	}
	if err != nil {
		return repeat.History{}, pg.Classify(fmt.Errorf("read the history of ticket %s: %w", t.ID, err))
	}
	return h, nil
}

// historyLimit is how many tickets the history of a call compares with it.
func historyLimit(call approvals.Call) int {
	return max(min(historyTickets, historyBytes/(len(call.Body)+sizeSlack)), 4)
}

// readHistory runs a query of historyRows, and reports whether it reached its limit.
func (s *Store) readHistory(ctx context.Context, sql string, t approvals.Ticket, preset string) (h repeat.History, full bool, err error) {
	own := repeat.Identify(approvals.Submission{Call: t.Call}, preset)
	query := &t.Call.Query
	if own.Token != "" || t.Call.RecordedQuery != "" { // the token may be in the query, and rows lack redacted values
		query = nil
	}
	limit := historyLimit(t.Call)
	var (
		past        repeat.Past
		state       approvals.State
		ended, sent *time.Time
		setBack     *time.Time
		result      *approvals.ResultSummary
		problem     *approvals.Problem
		finding     *approvals.Finding
		sealed      []byte
		key         encryption.KeptKey
	)
	call := t.Call
	add := func() {
		digest, ok := s.callDigest(past.ID, call, sealed, key, preset)
		same, p := ok && digest == own.Digest, past
		other := approvals.Ticket{State: state, CreatedAt: p.At, Call: call, Result: result, Problem: problem}
		noAttempt := state != approvals.Executing && state != approvals.OutcomeUnknown && result == nil
		switch waiting := ended == nil && sent == nil; {
		case same && noAttempt && finding == nil && other.MayHaveBeenMade(orZero(setBack)):
			h.Restored = append(h.Restored, p)
		case waiting && same:
			h.Waiting = append(h.Waiting, p)
		case waiting:
			h.Nearby = append(h.Nearby, p)
		case same && sent == nil:
			p.At = *ended
			h.Denied = append(h.Denied, p)
		case same:
			p.At, p.Failed, p.Unknown = *sent, state == approvals.Failed, state == approvals.Executing || state == approvals.OutcomeUnknown
			p.MayHaveTakenEffect = other.MayHaveTakenEffect() && finding == nil
			if finding != nil {
				p.Failed = !finding.TookEffect()
			}
			h.Sent = append(h.Sent, p)
		}
	}
	b := &pgx.Batch{}
	b.Queue(`SELECT set_config('enable_bitmapscan', 'off', true)`) // such a scan would read and sort every call to the path
	b.Queue(sql, t.ID, t.Caller, t.Call.Upstream, t.Call.Method, t.Call.Path, historyScan, query, sizeSlack, repeat.HistoryWindow, limit).Query(func(rows pgx.Rows) error {
		columns := []any{&past.ID, &state, &past.At, &ended, &sent, &call.Query, &result, &problem, &finding, &setBack, &past.DeniedBy, &past.Uncollected, &sealed, &key}
		tag, err := pgx.ForEachRow(rows, columns, func() error { add(); return nil })
		full = tag.RowsAffected() == int64(limit)
		return err
	})
	err = s.shared.SendBatch(ctx, b).Close()
	return h, full, err
}

// callDigest returns the digest of the [repeat.Identity] of a stored call. A call that was shredded or cannot be
// decrypted has none. call needs no headers or body.
func (s *Store) callDigest(id string, call approvals.Call, sealed []byte, key encryption.KeptKey, preset string) (digest [32]byte, ok bool) {
	if key == nil || encryption.OpenCall(s.box, sealed, key, id, &call) != nil {
		return digest, false
	}
	return repeat.Identify(approvals.Submission{Call: call}, preset).Digest, true
}

// waitingSQL lists the latest waiting tickets of caller $1 for a method and path. It starts from the caller's unfinished
// tickets, so the finished ones of a busy path cost nothing.
const waitingSQL = `SELECT t.id, t.query, t.sealed, ` + encryption.KeyOf + ` FROM (
	SELECT w.id, w.caller, c.query, c.sealed, sum(octet_length(c.sealed)) OVER (ORDER BY w.id DESC ROWS UNBOUNDED PRECEDING) AS bytes
	FROM (SELECT * FROM (SELECT id, caller FROM tickets WHERE caller = $1 AND finished_at IS NULL AND ` + pg.UnindexedState + ` <> 'executing' OFFSET 0) unfinished
			ORDER BY id DESC LIMIT $5) w,
		LATERAL (SELECT * FROM calls WHERE ticket_id = w.id LIMIT 1) c
	WHERE (c.upstream, c.method, c.path) = ($2, $3, $4) ORDER BY w.id DESC LIMIT $6) t
	WHERE t.bytes <= $7`

// WaitingCalls returns the ids of a caller's waiting tickets with the upstream, method and path of call, by the digest of
// their [repeat.Identity]. It is much cheaper than [Store.CallHistory].
func (s *Store) WaitingCalls(ctx context.Context, caller string, call approvals.Call, preset string) (map[[32]byte][]string, error) {
	rows, _ := s.pool.Query(ctx, waitingSQL, caller, call.Upstream, call.Method, call.Path, historyScan, historyTickets, historyBytes) // ForEachRow returns the error
	var (
		id     string
		sealed []byte
		key    encryption.KeptKey
	)
	waiting := make(map[[32]byte][]string)
	_, err := pgx.ForEachRow(rows, []any{&id, &call.Query, &sealed, &key}, func() error {
		if digest, ok := s.callDigest(id, call, sealed, key, preset); ok {
			waiting[digest] = append(waiting[digest], id)
		}
		return nil
	})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list the waiting calls of %s: %w", caller, err))
	}
	return waiting, nil
}
