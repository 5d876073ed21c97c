package db_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/tickets"
)

// harmless are the columns that no call depends on, and why. Whatever else there is, or comes to
// be, must be noticed when it is changed.
var harmless = map[string]string{
	"decisions.seq":          "it only puts decisions in their order, and there is one",
	"ticket_keys.created_at": "nobody reads it",
	"tickets.summary":        "it is read only if the ticket has a signed summary_hmac, and must match that",
	"tickets.preview":        "it is read only if the ticket has a signed preview_hmac, and must match that",
}

// overwritten lists the columns that the next event rewrites, by the number of steps before it. No edit of them
// survives until the send intent.
var overwritten = map[string][]int{
	"tickets.epoch": {0, 1}, "tickets.updated_at": {0, 1}, "tickets.wake_at": {0, 1}, "tickets.question": {0}, "tickets.stalled": {0},
}

// other is another value of a type, or one where there was none.
var other = map[string]string{
	"text": `coalesce(%[1]s, '') || 'x'`, "bigint": `coalesce(%[1]s, 0) + 1`, "integer": `coalesce(%[1]s, 0) + 1`,
	"timestamp with time zone": `coalesce(%[1]s, now()) + interval '1 second'`, "bytea": `set_byte(%[1]s, octet_length(%[1]s) - 1, (get_byte(%[1]s, octet_length(%[1]s) - 1) + 1) %% 256)`,
	"jsonb": `CASE jsonb_typeof(%[1]s) WHEN 'array' THEN %[1]s || '["x"]' ELSE coalesce(%[1]s, '{}') || '{"reason": "x"}' END`,
	"ARRAY": `%[1]s || %[1]s`, "boolean": `NOT %[1]s`,
}

type cellOf struct{ table, column, kind string }

func columnsOfATicket(t *testing.T, conn *pgx.Conn) []cellOf {
	t.Helper()
	rows, err := conn.Query(t.Context(), `SELECT table_name::text, column_name::text, data_type::text FROM information_schema.columns
		WHERE table_schema = 'public' AND table_name IN ('tickets', 'calls', 'decisions', 'ticket_keys') ORDER BY 1, 2`)
	require.NoError(t, err)
	out, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (c cellOf, err error) {
		return c, r.Scan(&c.table, &c.column, &c.kind)
	})
	require.NoError(t, err)
	return out
}

// begin commits the send intent, as the executor does.
func begin(t *testing.T, s *db.Store, id string) error {
	t.Helper()
	return beginOn(t.Context(), s, id)
}

func beginOn(ctx context.Context, s *db.Store, id string) error {
	_, err := s.AdvanceProven(ctx, tickets.Ref{ID: id}, func(x approvals.Ticket, unproven error, now time.Time) (approvals.Transition, error) {
		digest := ""
		if unproven == nil {
			digest = x.Binding("u").Digest()
		}
		return x.BeginExecution(x.Epoch, "w1", digest, directory, x.Plan, now)
	})
	return err
}

// The database's owner changes any one column of a ticket, at any step.
func TestE2ECallIsNotSentIfAnyTicketColumnWasChanged(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	steps := []string{"Decide", "Claim"}
	id := prepare(t, f.store, verb{after: steps})
	require.NoError(t, begin(t, f.store, id), "unchanged")
	tried, bySchema, door, made := 0, 0, 0, map[string][]int{}
	for _, c := range columnsOfATicket(t, super) {
		require.Contains(t, other, c.kind, "this test does not know how to change %s.%s", c.table, c.column)
		for step := range len(steps) + 1 {
			if harmless[c.table+"."+c.column] != "" || (c.table == "decisions" && step == 0) {
				continue
			}
			id := prepare(t, f.store, verb{after: steps[:step]})
			key := "ticket_id"
			if c.table == "tickets" {
				key = "id"
			}
			tag, err := super.Exec(t.Context(), fmt.Sprintf(`UPDATE %s SET %s = %s WHERE %s = $1`, c.table, c.column, fmt.Sprintf(other[c.kind], c.column), key), id)
			tried++
			if err != nil {
				bySchema++
				continue
			}
			require.EqualValues(t, 1, tag.RowsAffected(), "%s.%s", c.table, c.column)
			f.store.Unlearn()
			for _, name := range steps[step:] {
				_, _ = f.store.Advance(t.Context(), tickets.Ref{ID: id}, verbs[name].do) // may be refused
			}
			if err = begin(t, f.store, id); err == nil {
				made[c.table+"."+c.column] = append(made[c.table+"."+c.column], step)
				continue
			}
			door++
			var begun int
			require.NoError(t, super.QueryRow(t.Context(), `SELECT count(*) FROM audit_events WHERE ticket_id = $1 AND type = 'ticket.executing'`, id).Scan(&begun))
			require.Zero(t, begun, "%s.%s changed after %v", c.table, c.column, steps[:step])
		}
	}
	t.Logf("changes=%d refused_by_the_schema=%d refused_at_the_door=%d overwritten=%d begun=0", tried, bySchema, door, tried-bySchema-door)
	require.Equal(t, overwritten, made)
	require.Greater(t, tried, 150)
}

// The rows of a ticket as they were before its call, with the events up to then, are genuine, each of them. The log knows better.
func TestACallIsNotMadeAgainWhenItsTicketWasSetBackAlone(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	id := prepare(t, f.store, verb{after: []string{"Decide", "Claim"}})
	exec(t, super, `CREATE TEMP TABLE before AS SELECT * FROM tickets WHERE id = '`+id+`'`)
	require.NoError(t, begin(t, f.store, id))
	f.advance(t, id, verbs["FinishExecution"].do)
	entered(t, super)
	exec(t, super, `DELETE FROM results WHERE ticket_id = $1`, id)
	exec(t, super, `DELETE FROM audit_events WHERE ticket_id = $1 AND seq > (SELECT version FROM before)`, id)
	exec(t, super, `DELETE FROM tickets WHERE id = $1`, id)
	exec(t, super, `INSERT INTO tickets TABLE before`)
	requireChain(t, f.store, id)
	require.Error(t, begin(t, f.store, id), "the call was made, and would be again")
}
