package backup

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db/pg"
)

const (
	// recordStopSQL records a restore stop with a reason. It works on the schema of every release.
	recordStopSQL = `INSERT INTO audit_status (part, red_since, reason, held, held_since, timeline)
		VALUES ('signer', clock_timestamp(), $1, true, clock_timestamp(), server_timeline())
		ON CONFLICT (part) DO UPDATE SET red_since = excluded.red_since, reason = $1, held = true, held_since = excluded.held_since, timeline = excluded.timeline`
	// dropClicksSQL drops unfinished clicks from Slack. The lost database may have counted one and sent its call.
	dropClicksSQL = `UPDATE slack_inbound SET state = 'done', body = NULL, lease_until = NULL, done_at = now(), outcome = 'restored' WHERE state = 'received'`
)

// StopInPlace records a restore stop in a database that was recovered with other tools. pool acts as the service, which
// may be running.
func StopInPlace(ctx context.Context, pool *pgxpool.Pool, reason string) (r Restored, err error) {
	r.Stopped = true
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if r.Unfinished, err = listStopped(ctx, tx); err != nil {
			return err
		}
		b := &pgx.Batch{}
		b.Queue(`SELECT version FROM schema_migrations`).QueryRow(func(row pgx.Row) error { return row.Scan(&r.Schema) })
		b.Queue(dropClicksSQL)
		b.Queue(`SET LOCAL ROLE ` + pg.IntegratorRole) // with a separate signer, the service's login lacks the signer's role
		b.Queue(recordStopSQL, "the database was recovered, so it lacks the calls that were sent since: "+approvals.Mend(reason, 1000))
		return tx.SendBatch(ctx, b).Close()
	})
	return r, err
}

// MaxListed bounds the list of what a restore has stopped.
const MaxListed = 1000

// Stopped is a ticket of a backup that could still lead to a call.
type Stopped struct {
	ID string
	// Kind is open, approved, scheduled, executing, run or grant.
	Kind                   string
	Upstream, Method, Path string
	// Total counts all such tickets, including those beyond MaxListed.
	Total int
}

// listStopped lists the unfinished tickets and the grants, oldest first. The schema may be an earlier release's.
func listStopped(ctx context.Context, tx pgx.Tx) ([]Stopped, error) {
	var hasGrants bool
	if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'public.tickets'::regclass AND attname = 'grant_state')`).Scan(&hasGrants); err != nil {
		return nil, err
	}
	grant := "false"
	if hasGrants {
		grant = `t.grant_state->>'id' = t.id AND t.grant_state->'ended' IS NULL`
	}
	rows, err := tx.Query(ctx, `SELECT t.id, kind, c.upstream, c.method, c.path, count(*) OVER () FROM (
			SELECT t.id, CASE WHEN t.state IN ('pending', 'needs_info') THEN 'open' WHEN c.method = 'RUN' THEN 'run'
				WHEN t.state = 'approved' AND c.not_before > now() THEN 'scheduled' ELSE t.state END
			FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE t.finished_at IS NULL
			UNION ALL SELECT t.id, 'grant' FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE c.method <> 'RUN' AND `+grant+`
		) t (id, kind) JOIN calls c ON c.ticket_id = t.id ORDER BY t.id, kind LIMIT $1`, MaxListed)
	if err != nil {
		return nil, fmt.Errorf("list the unfinished tickets: %w", err)
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Stopped])
}
