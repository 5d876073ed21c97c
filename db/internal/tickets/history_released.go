package tickets

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/encryption"
	"countersign/db/internal/pg"
	"countersign/internal/call/repeat"
	"countersign/internal/story"
	"countersign/policy"
)

// Duplicates returns the tickets of any caller on which the same call waits or was sent, for each ticket by its id. The
// tickets must include their calls' headers and bodies. The result must never reach a caller.
//
// Deprecated: Countersign no longer calls this method. Use [Store.Histories].
func (s *Store) Duplicates(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string][]repeat.Duplicate, error) {
	targets := newTargets(tickets, presetsOf(config))
	found, compared, err := s.search(ctx, targets, func(b *pgx.Batch, tg target, l *leads) { l.queueCandidates(b, tg, pathScan) })
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("search for duplicates of ticket %s: %w", tickets[0].ID, err))
	}
	out := make(map[string][]repeat.Duplicate)
	for _, g := range compared {
		for i, t := range g.tickets {
			for _, o := range found[t.ID].Same {
				other := o.Ticket
				loose := g.matches[other.ID].Loose
				recent := found[t.ID].Now.Sub(other.FinishedAt) < repeat.HistoryWindow
				counts := !other.Done() || recent && story.RecordedSend(other) != approvals.SendStateNotSent
				if counts && loose == g.own[i].Loose && loose != [32]byte{} {
					out[t.ID] = append(out[t.ID], repeat.Duplicate{ID: other.ID, Open: other.State.Open()})
				}
			}
		}
	}
	return out, nil
}

// waitingBytes bounds the calls that [Store.WaitingCalls] decrypts.
const waitingBytes = 8 << 20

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
// their [repeat.Identity].
//
// Deprecated: Countersign no longer calls this method. Use [Store.Histories].
func (s *Store) WaitingCalls(ctx context.Context, caller string, call approvals.Call, preset string) (map[[32]byte][]string, error) {
	rows, _ := s.pool.Query(ctx, waitingSQL, caller, call.Upstream, call.Method, call.Path, historyScan, historyTickets, waitingBytes) // ForEachRow returns the error
	var (
		id     string
		sealed []byte
		key    encryption.KeptKey
	)
	waiting := make(map[[32]byte][]string)
	_, err := pgx.ForEachRow(rows, []any{&id, &call.Query, &sealed, &key}, func() error {
		if stored := call; key != nil && encryption.OpenCall(s.box, sealed, key, id, &stored) == nil {
			digest := repeat.Identify(approvals.Submission{Call: stored}, preset).Digest
			waiting[digest] = append(waiting[digest], id)
		}
		return nil
	})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list the waiting calls of %s: %w", caller, err))
	}
	return waiting, nil
}
