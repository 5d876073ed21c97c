package reports

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/internal/health"
)

// Figures is the data of the console's charts. It counts the tickets of a period.
type Figures struct {
	Days     []DayFigure
	Rules    []PaceFigure
	Stages   []PaceFigure
	People   []PersonFigure
	Problems []ProblemFigure
	// Attention has a row for each rule that needed approvals, those with the most cards first.
	Attention []RuleFigure
}

// DayFigure counts the tickets created on a day (UTC) that are now in a state.
type DayFigure struct {
	Day     time.Time
	State   approvals.State
	Tickets int64
}

// PaceFigure is how long approvals took under a rule, or decisions in one of its stages. Slow is the 90th percentile.
type PaceFigure struct {
	Name         string
	Count        int64
	Median, Slow time.Duration
}

// RuleFigure is what a rule asked of approvers.
type RuleFigure struct {
	Rule string
	// Cards counts the tickets on which people were asked, and a batch once. Covered counts those that a grant or a run
	// approved instead.
	Cards, Covered int64
	// Approved, Denied and Expired count tickets on which people were asked. An approval that expired unused counts as approved.
	Approved, Denied, Expired int64
	// Median and Slow (the 90th percentile) are times from the submit to the approval or the denial.
	Median, Slow time.Duration
}

// PersonFigure counts the decisions of a person. Quick counts the approvals within five seconds of the start of their
// stage, which is too short to read the request.
type PersonFigure struct {
	Person             string
	Approvals, Denials int64
	Quick, Bypasses    int64
	Median             time.Duration
	LastAt             time.Time
}

// ProblemFigure counts the calls to an upstream that ended with a problem.
type ProblemFigure struct {
	Upstream, Problem string
	Tickets           int64
}

// maxFigures bounds the rows of one chart, and maxRules those of Figures.Attention.
const maxFigures, maxRules = 12, 200

// withStages defines x, the tickets since $1 whose rule needs approvals. asked is false if a grant or a run gave them.
// joined is true if the ticket joined the message of another.
const withStages = `WITH x AS (SELECT p->>'rule' AS rule, t.state, t.approved_at - t.created_at AS approved_after,
		coalesce(t.approved_at, CASE WHEN t.state = 'denied' THEN t.finished_at END) - t.created_at AS decided_after,
		coalesce(t.grant_state->>'id', t.id) = t.id OR p ? 'reopened' AS asked, j.ticket_id IS NOT NULL AS joined
	FROM tickets t JOIN calls c ON c.ticket_id = t.id LEFT JOIN (SELECT DISTINCT ticket_id FROM cards
		WHERE batch <> '' AND batch <> handle AND stage = 0 AND ticket_id >= audit.first_ticket($1)) j ON j.ticket_id = t.id,
		coalesce(t.amended_plan, c.plan) p
	WHERE t.id >= audit.first_ticket($1) AND cardinality(t.tiers) > 0) `

// Figures counts the tickets submitted since a time. It reads all of them, so it can be slow. It may read from the
// standby.
func (s *Store) Figures(ctx context.Context, since time.Time) (f Figures, err error) {
	err = s.standby.MayLag(ctx, func(pool *pgxpool.Pool) (err error) {
		f, err = figures(ctx, pool, since)
		return err
	})
	return f, err
}

func figures(ctx context.Context, pool *pgxpool.Pool, since time.Time) (Figures, error) {
	var f Figures
	b := &pgx.Batch{}
	b.Queue(wholeTableJoins)
	collect(b, &f.Days, `SELECT date_trunc('day', created_at AT TIME ZONE 'UTC') AT TIME ZONE 'UTC', state, count(*)
		FROM tickets WHERE id >= audit.first_ticket($1) GROUP BY 1, 2 ORDER BY 1, 2`, since)
	var rules []struct {
		RuleFigure
		ApprovalMedian, ApprovalSlow time.Duration
	}
	collect(b, &rules, withStages+`SELECT rule, count(*) FILTER (WHERE asked AND NOT joined), count(*) FILTER (WHERE NOT asked),
		count(approved_after) FILTER (WHERE asked), count(*) FILTER (WHERE asked AND state = 'denied'),
		count(*) FILTER (WHERE asked AND state = 'expired' AND approved_after IS NULL),
		`+percentile("0.5", "decided_after")+`, `+percentile("0.9", "decided_after")+`,
		`+percentile("0.5", "approved_after")+`, `+percentile("0.9", "approved_after")+`
		FROM x GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT $2`, since, maxRules)
	collect(b, &f.Stages, `SELECT rule || ' · ' || stage_name, count(*), percentile_cont(0.5) WITHIN GROUP (ORDER BY after), percentile_cont(0.9) WITHIN GROUP (ORDER BY after)
		FROM audit.decisions WHERE ticket >= audit.first_ticket($1) AND stage_name IS NOT NULL AND after IS NOT NULL
		GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT $2`, since, maxFigures)
	collect(b, &f.People, `WITH d AS (SELECT person, verdict, after, at FROM audit.decisions WHERE ticket >= audit.first_ticket($1)),
		who AS MATERIALIZED (SELECT person, coalesce(account_of(person), person) AS account FROM (SELECT DISTINCT person FROM d) names)
		SELECT coalesce(listed_as, account), count(*) FILTER (WHERE verdict = 'approve'), count(*) FILTER (WHERE verdict = 'deny'),
		count(*) FILTER (WHERE verdict = 'approve' AND after < interval '5 seconds'), count(*) FILTER (WHERE verdict = 'break_glass'),
		coalesce(percentile_cont(0.5) WITHIN GROUP (ORDER BY after), '0'), max(at)
		FROM d JOIN who USING (person) LEFT JOIN audit.people p ON p.person = account GROUP BY 1 ORDER BY count(*) DESC, 1 LIMIT $2`, since, maxFigures)
	collect(b, &f.Problems, `SELECT upstream, coalesce(problem, state), count(*) FROM audit.tickets
		WHERE ticket >= audit.first_ticket($1) AND state IN ('failed', 'outcome_unknown') GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2 LIMIT $2`, since, maxFigures)
	if err := pool.SendBatch(ctx, b).Close(); err != nil {
		return Figures{}, pg.Classify(fmt.Errorf("count tickets: %w", err))
	}
	for _, r := range rules {
		if f.Attention = append(f.Attention, r.RuleFigure); r.Approved > 0 && len(f.Rules) < maxFigures {
			f.Rules = append(f.Rules, PaceFigure{r.Rule, r.Approved, r.ApprovalMedian, r.ApprovalSlow})
		}
	}
	return f, nil
}

// percentile returns the SQL for a percentile of a column of [withStages], over the tickets on which people were asked.
func percentile(share, column string) string {
	return `coalesce(percentile_cont(` + share + `) WITHIN GROUP (ORDER BY ` + column + `) FILTER (WHERE asked), '0')`
}

func collect[T any](b *pgx.Batch, to *[]T, sql string, args ...any) {
	b.Queue(sql, args...).Query(func(rows pgx.Rows) (err error) {
		*to, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		return err
	})
}

// HeldUp is the shared limit state of an upstream or a caller whose calls are delayed.
type HeldUp struct {
	Name   string
	Health health.State
	// Waiting counts the ready calls that are queued for the limit.
	Waiting int64
}

// HeldUp lists the upstreams and callers that have an open circuit breaker or queued calls.
func (s *Store) HeldUp(ctx context.Context) ([]HeldUp, error) {
	return pg.All(ctx, s.pool, "list lanes", pgx.RowToStructByPos[HeldUp], `SELECT l.name, l.health, coalesce(w.n, 0)
		FROM upstream_lanes l LEFT JOIN (SELECT lane, count(*) AS n FROM lane_waiting GROUP BY lane) w ON w.lane = l.name
		WHERE w.n > 0 OR l.health ? 'open_until' ORDER BY l.name LIMIT 200`)
}
