package tickets

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// denialsSQL lists the tickets that a person denied or stopped after $1, of caller $2 with the upstream $3, the method $4 and
// one of the paths $5. It starts from the denials and the cancels, because there are few of them, and a path can be busy.
const denialsSQL = `SELECT ARRAY(SELECT t.id FROM (
			SELECT t.id, true AS denied FROM (SELECT ticket_id FROM decisions WHERE at > $1 AND verdict = 'deny' OFFSET 0) d,
				LATERAL (SELECT id FROM tickets WHERE id = d.ticket_id AND state = 'denied' AND caller = $2 LIMIT 1) t
			UNION ALL SELECT id, false FROM tickets
				WHERE caller = $2 AND finished_at > $1 AND (state = 'cancelled' OR cancel_requested_at IS NOT NULL) OFFSET 0) t,
		LATERAL (SELECT upstream, method, path FROM calls WHERE ticket_id = t.id LIMIT 1) c
	WHERE c.upstream = $3 AND c.method = $4 AND c.path = ANY ($5) AND (t.denied OR EXISTS (SELECT FROM stops WHERE ticket = t.id OFFSET 0)))`

// loosestPreset ignores the most when two calls are compared: the token that AWS's SDKs generate for each request. A submit
// does not name its upstream's preset, and a needless match costs only a card.
const loosestPreset = "aws"

// withoutDenied removes the openings whose call a person has denied or stopped within [repeat.HistoryWindow]. They get a card,
// which shows that. A run was approved with its calls in mind, so its openings stay.
func (s *Store) withoutDenied(ctx context.Context, tx *Tx, openings []*Opening) (left []*Opening, _ error) {
	denials := make([][]string, len(openings))
	for i, o := range openings {
		if o.Chosen.Plan().InRun != nil {
			continue
		}
		caller, call := o.Request.Submission.Caller, o.Request.Submission.Call
		tx.Queue(denialsSQL, o.Now.Add(-repeat.HistoryWindow), caller, call.Upstream, call.Method, repeat.PathSpellings(call.Path)).
			QueryRow(func(row pgx.Row) error { return row.Scan(&denials[i]) })
	}
	if err := tx.Flush(ctx); err != nil {
		return nil, fmt.Errorf("list recent denials: %w", err)
	}
	for i, o := range openings {
		denied, err := s.repeatsDenial(ctx, tx, o, denials[i])
		if err != nil {
			return nil, fmt.Errorf("compare with recent denials: %w", err)
		}
		if !denied {
			left = append(left, o)
		}
	}
	return left, nil
}

// repeatsDenial reports whether one of the denied tickets may have the call of an opening.
func (s *Store) repeatsDenial(ctx context.Context, tx *Tx, o *Opening, denied []string) (bool, error) {
	if len(denied) == 0 {
		return false, nil
	}
	submit := o.Request.Submission
	t := approvals.Ticket{Caller: submit.Caller, Call: submit.Call, Plan: o.Chosen.Plan(), CreatedAt: o.Now}
	tg := target{call: t.Call, preset: loosestPreset, tickets: []approvals.Ticket{t}}
	b, digests := &pgx.Batch{}, make(map[string]repeat.Digests)
	s.queueDigests(b, tg, denied, func(id string, d repeat.Digests) { digests[id] = d })
	if b.Len() > 0 {
		if err := tx.SendBatch(ctx, b).Close(); err != nil {
			return false, err
		}
	}
	own := repeat.DigestsOf(t, tg.preset)
	return slices.ContainsFunc(denied, func(id string) bool {
		other := digests[id]
		unreadable := other == repeat.Digests{}
		return unreadable || own.Same(other) || own.Uncompared(other)
	}), nil
}
