package tickets

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/internal/concurrency/sleep"
)

const (
	// recountEvery is how long the count of a caller below its quota is trusted. retryFull is how long a caller at its
	// quota is refused before it is counted again.
	recountEvery = 20 * retryFull
	retryFull    = 500 * time.Millisecond
	// A count is trusted for one more recountEvery per ticketsPerExtraPeriod unfinished tickets, because
	// counting that many delays submits by about a millisecond.
	ticketsPerExtraPeriod = 1000
	// A process may use 1/shareDivisor of a caller's remaining quota without counting again.
	shareDivisor = 16
)

// quotas avoids counting a caller's unfinished tickets on every submit. A process counts when it has
// used its share of the remaining quota, and when its last count has expired.
//
// Near the quota every transaction counts, under a lock per caller, so the quota is exact there.
// Shares granted earlier can exceed it by at most a sixteenth per process. A quota below 16 is exact.
type quotas struct {
	mu      sync.Mutex
	callers map[string]*headroom
}

// headroom is the result of a caller's last count.
type headroom struct {
	quota int
	free  int  // tickets that the caller may open without another count
	full  bool // the caller is at its quota
	keep  int  // further periods for which the count is trusted
}

func newQuotas() *quotas { return &quotas{callers: make(map[string]*headroom)} }

// expireLoop expires counts until ctx ends.
func (q *quotas) expireLoop(ctx context.Context) {
	for n := range sleep.Ticks(ctx, retryFull) {
		q.expire(n%int(recountEvery/retryFull) == 0)
	}
}

// expire deletes the counts of callers at their quota. With all, it also ages the other counts.
func (q *quotas) expire(all bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.callers, func(_ string, h *headroom) bool {
		if all {
			h.keep--
		}
		return h.keep < 0 || h.full
	})
}

// needingCount returns the submits whose callers must be counted. It deducts the others from their shares.
func (q *quotas) needingCount(submits []*submission) (toCount []*submission) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, g := range byCaller(submits) {
		h, known := q.callers[g.caller]
		if known && h.quota == g.quota && h.free >= len(g.members) {
			h.free -= len(g.members)
			continue
		}
		toCount = append(toCount, g.members...)
	}
	return toCount
}

// isFull reports whether the caller was at its quota at its last count.
func (q *quotas) isFull(g callerSubmits) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	h, known := q.callers[g.caller]
	return known && h.full && h.quota == g.quota
}

// storeCount stores a caller's count of open tickets. opening is the number about to be added.
func (q *quotas) storeCount(g callerSubmits, open, opening int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	left := g.quota - open - opening
	// The new tickets may still roll back, so they do not make the caller full.
	q.callers[g.caller] = &headroom{quota: g.quota, free: max(0, left/shareDivisor), full: open >= g.quota, keep: open / ticketsPerExtraPeriod}
}

// callerSubmits is the submits of one caller in a batch.
type callerSubmits struct {
	caller  string
	quota   int // the lowest, if the configuration changed within the batch
	members []*submission
}

// byCaller groups the submits of a sorted batch that count against a quota.
func byCaller(submits []*submission) (groups []callerSubmits) {
	for _, p := range submits {
		deniedAtOnce := p.req.Plan.Action == approvals.ActionDeny && len(p.candidates) == 0
		if p.req.Quota == 0 || p.req.Submission.Supersedes != "" || deniedAtOnce {
			continue
		}
		if n := len(groups); n == 0 || groups[n-1].caller != p.req.Submission.Caller {
			groups = append(groups, callerSubmits{caller: p.req.Submission.Caller, quota: p.req.Quota})
		}
		last := &groups[len(groups)-1]
		last.quota, last.members = min(last.quota, p.req.Quota), append(last.members, p)
	}
	return groups
}

// admit returns the submits of a sorted batch that are within their quota or are replays. The
// others get a QuotaError, and their keys stay unused.
func (s *Store) admit(ctx context.Context, tx pgx.Tx, submits []*submission) ([]*submission, error) {
	toCount := s.quotas.needingCount(submits)
	if len(toCount) == 0 {
		return submits, nil
	}
	counts, err := s.countUnfinished(ctx, tx, toCount)
	if err != nil {
		return nil, fmt.Errorf("count unfinished tickets: %w", err)
	}
	for _, g := range byCaller(toCount) {
		s.allot(g, counts)
	}
	admitted := make([]*submission, 0, len(submits))
	for _, p := range submits {
		if p.err == nil {
			admitted = append(admitted, p)
		}
	}
	return admitted, nil
}

// allot gives a caller's remaining quota to its submits in order.
func (s *Store) allot(g callerSubmits, counts quotaCounts) {
	open, counted := counts.open[g.caller]
	opening := 0
	for _, p := range g.members {
		switch {
		case counts.used[p.req.Submission.ID]: // a replay opens nothing
		case counted && open+opening < g.quota:
			opening++
		default:
			p.err = &QuotaError{Open: g.quota}
		}
	}
	if counted {
		s.quotas.storeCount(g, open, opening)
	}
}

// quotaCounts is the result of countUnfinished.
type quotaCounts struct {
	open map[string]int  // unfinished tickets by caller, no more than the quota
	used map[string]bool // by ticket id: the key was used before
}

// countUnfinished reads, in one round trip, which keys were used before and how many unfinished tickets each
// caller has. It skips callers that were just found full. It locks the others until the transaction
// ends, in batch order and before any key.
func (s *Store) countUnfinished(ctx context.Context, tx pgx.Tx, toCount []*submission) (quotaCounts, error) {
	out := quotaCounts{open: make(map[string]int), used: make(map[string]bool)}
	var callers []string
	var quotas []int
	for _, g := range byCaller(toCount) {
		if !s.quotas.isFull(g) {
			callers, quotas = append(callers, g.caller), append(quotas, g.quota)
		}
	}
	b := &pgx.Batch{}
	if len(callers) > 0 {
		// The lock has its own statement, because a statement does not see what was committed while it waited.
		b.Queue(`SELECT pg_advisory_xact_lock(hashtextextended('quota ' || c, 0)) FROM unnest($1::text[]) AS u(c)`, callers)
		b.Queue(`SELECT u.caller, (SELECT count(*) FROM (
				SELECT FROM tickets t WHERE t.caller = u.caller AND t.finished_at IS NULL LIMIT u.quota) AS unfinished)
			FROM unnest($1::text[], $2::bigint[]) AS u(caller, quota)`, callers, quotas).Query(func(rows pgx.Rows) error {
			var caller string
			var n int
			_, err := pgx.ForEachRow(rows, []any{&caller, &n}, func() error { out.open[caller] = n; return nil })
			return err
		})
	}
	queueUsedKeys(b, toCount, out.used)
	return out, tx.SendBatch(ctx, b).Close()
}

func queueUsedKeys(b *pgx.Batch, toCount []*submission, used map[string]bool) {
	var c pg.Columns
	for _, p := range toCount {
		c.Add(p.req.Submission.Caller, p.req.Key.Route, p.req.Key.Key, p.req.Submission.ID)
	}
	b.Queue(`SELECT u.id FROM unnest($1::text[], $2::text[], $3::text[], $4::text[]) AS u(caller, route, key, id)
		JOIN idempotency_keys k ON (k.caller, k.route, k.key) = (u.caller, u.route, u.key)`, c.Args()...).Query(func(rows pgx.Rows) error {
		var id string
		_, err := pgx.ForEachRow(rows, []any{&id}, func() error { used[id] = true; return nil })
		return err
	})
}
