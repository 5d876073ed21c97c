package tickets

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/pg"
	"countersign/internal/call/repeat"
)

// writesSQL lists the latest calls of any caller that set the state of path $3 on upstream $2, newest first. It leaves
// out those that have ended without an effect.
const writesSQL = `SELECT t.id, t.state, t.created_at, coalesce(t.execution_started_at, t.created_at), ` + AwaitsRetrySQL + `
	FROM unnest($4::text[]) AS m (verb), LATERAL (SELECT hashtextextended($2::text || ' ' || m.verb || ' ' || $3::text, 0) AS target) x,
		LATERAL (SELECT ticket_id, upstream, method, path ` + latestCalls + ` LIMIT $5) c,
		LATERAL (SELECT id, state, created_at, execution_started_at, claimed_by FROM tickets t WHERE t.id = c.ticket_id LIMIT 1) t
	WHERE t.id <> $1 AND (c.upstream, c.method, c.path) = ($2, m.verb, $3) AND t.state NOT IN ('denied', 'expired', 'cancelled', 'failed')
	ORDER BY t.created_at DESC`

// OlderWrites returns [repeat.History.Older] without the rest of the history, so it decrypts no call.
func OlderWrites(ctx context.Context, s *Store, t approvals.Ticket) ([]string, error) {
	var h repeat.History
	if err := s.addWrites(ctx, t, &h); err != nil {
		return nil, pg.Classify(fmt.Errorf("list the writes before ticket %s: %w", t.ID, err))
	}
	return h.Older, nil
}

// addWrites adds the other calls to the ticket's path to its history, if its call sets state.
func (s *Store) addWrites(ctx context.Context, t approvals.Ticket, h *repeat.History) error {
	h.SetsState = repeat.SetsState(t.Call)
	if !h.SetsState {
		return nil
	}
	methods := []string{http.MethodPut, http.MethodPatch, http.MethodDelete}
	b := &pgx.Batch{}
	b.Queue(`SELECT set_config('enable_bitmapscan', 'off', true)`) // such a scan would read and sort every call to the path
	b.Queue(writesSQL, t.ID, t.Call.Upstream, t.Call.Path, methods, historyTickets).Query(func(rows pgx.Rows) error {
		var other approvals.Ticket
		var retries bool
		_, err := pgx.ForEachRow(rows, []any{&other.ID, &other.State, &other.CreatedAt, &other.ExecutionStartedAt, &retries}, func() error {
			waits := other.State.Open() || other.State == approvals.Approved
			newer := other.CreatedAt.After(t.CreatedAt)
			sameCall := slices.ContainsFunc(h.Sent, func(p repeat.Past) bool { return p.ID == other.ID })
			switch {
			case (waits || retries) && !newer:
				h.Older = append(h.Older, other.ID)
			case !waits && newer && !sameCall:
				h.Newer = append(h.Newer, repeat.Past{ID: other.ID, At: other.ExecutionStartedAt, Unknown: other.State != approvals.Succeeded})
			}
			return nil
		})
		return err
	})
	return s.shared.SendBatch(ctx, b).Close()
}
