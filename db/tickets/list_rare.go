package tickets

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
)

// These conditions hold if a report has one of @values. The indexes calls_by_report and tickets_by_report serve them.
const (
	inCallReport     = `c.plan ? 'report' AND jsonb_path_query_array(c.plan->'report', '$.*') @> ANY(@values::jsonb[])`
	inResponseReport = `t.reported IS NOT NULL AND jsonb_path_query_array(t.reported, '$.*') @> ANY(@values::jsonb[])`
)

// inMetadata holds if a call has one of @metadata. The index calls_by_metadata serves it.
const inMetadata = `c.metadata <> '{}' AND c.metadata @> ANY (@metadata::text[]::jsonb[])`

// metadataPairs returns each reading of "key:value" as JSON, because both parts can have colons.
func metadataPairs(text string) (pairs []string) {
	for i, r := range text {
		if r == ':' {
			pairs = append(pairs, pg.MustJSON(map[string]string{text[:i]: text[i+1:]}))
		}
	}
	return pairs
}

// indexSearches returns a query of ticket ids for each filter that has an index. A Viewer gets none, because the time of a
// search would tell them about tickets that they may not see.
func (n Narrowing) indexSearches() (queries []string) {
	if n.Report != "" && n.Viewer == "" {
		queries = append(queries, `SELECT c.ticket_id FROM calls c WHERE `+inCallReport+` UNION ALL SELECT t.id FROM tickets t WHERE `+inResponseReport)
	}
	if n.Metadata != "" && n.Viewer == "" {
		queries = append(queries, `SELECT c.ticket_id FROM calls c WHERE `+inMetadata)
	}
	return queries
}

// maxRare is how many tickets can have a rare value. Each page sorts them all, so a scan in order is cheaper for a common one.
const maxRare = 2_000

// reportValues returns the JSON values that a text stands for in a report, each in a list.
func reportValues(text string) []string {
	values := []string{pg.MustJSON([]string{text})}
	if text == "true" || text == "false" {
		values = append(values, "["+text+"]")
	}
	return values
}

// findRare is [pageSQL] for the tickets that a search finds. It adds their ids to args. It returns "" if they
// are too many.
func findRare(ctx context.Context, pool *pgxpool.Pool, f Filter, search string, args pgx.NamedArgs) (page string, err error) {
	args["rare"], args["states"] = maxRare+1, f.States
	// Without MATERIALIZED, Postgres could expect that a scan of the whole table soon reaches the limit.
	found := `WITH found (id) AS MATERIALIZED (` + search + `)
		SELECT id FROM found` + when(f.Caller != "", ` WHERE (SELECT t.caller FROM tickets t WHERE t.id = found.id) = @caller`) + ` LIMIT @rare`
	ids, err := collectRows(ctx, pool, found, args, pgx.RowTo[string])
	if err != nil || len(ids) > maxRare {
		return "", err
	}
	args["found"] = ids
	return `(SELECT * FROM (SELECT t.created_at, t.id, t.finished_at, t.state FROM tickets t WHERE t.id = ANY(@found) OFFSET 0) t WHERE true` +
		when(len(f.States) > 0, ` AND t.state = ANY(@states)`) + f.timesSQL() + newest + `) p`, nil
}
