package db_test

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/reports"
)

// evidence are the tables that an export reads, in an order in which they can be filled.
var evidence = []string{"tickets", "calls", "ticket_keys", "audit_events", "service_events", "audit_leaves", "audit_checkpoints", "audit_keys"}

// crimesInSQL is what a superuser does with psql, triggers switched off: $1 is a ticket of many events,
// and $2 another. Most can be done in more than one way.
var crimesInSQL = []struct {
	name string
	sql  []string
	want []audit.Class
}{
	{"a byte is edited", []string{dbtest.OldEventRows, `UPDATE audit_events SET canon = set_byte(canon, 200, get_byte(canon, 200) # 1) WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassCanon, audit.ClassHash}},
	{"only a column is edited", []string{`UPDATE audit_events SET data = '{"reason": "forged"}' WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassColumns}},
	{"a column holds what is no time", []string{`UPDATE audit_events SET at = 'infinity' WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassHash}},
	{"the signed data is edited", []string{`UPDATE audit_events SET signed_data = '{"reason":"forged"}' WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassHash}},
	{"the signed data is removed", []string{`UPDATE audit_events SET signed_data = NULL WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassCanon, audit.ClassHash}},
	{"the signed data is edited behind its bytes", []string{
		dbtest.OldEventRows, `UPDATE audit_events SET data = NULL, signed_data = '{"reason":"forged"}' WHERE ticket_id = $1 AND seq = 2`,
	}, []audit.Class{audit.ClassColumns}},
	{"a column, the hash and the log are edited together", []string{
		`UPDATE audit_events SET actor_via = 'SLACK' WHERE ticket_id = $1 AND actor_via = 'slack'`,
		`UPDATE audit_events e SET hash = sha256('\x00'::bytea || v.canon) FROM ticket_events v WHERE e.ticket_id = $1 AND (v.ticket_id, v.seq) = (e.ticket_id, e.seq)`,
		`UPDATE audit_leaves l SET hash = e.hash FROM audit_events e WHERE e.ticket_id = l.stream AND e.seq = l.seq AND l.stream = $1`,
	}, []audit.Class{audit.ClassSignature}},
	{"bytes, hash and log are edited together", []string{
		dbtest.OldEventRows,
		`UPDATE audit_events SET canon = overlay(canon placing 'SLACK'::bytea from position('slack'::bytea in canon)) WHERE ticket_id = $1 AND position('slack'::bytea in canon) > 0`,
		`UPDATE audit_events SET hash = sha256('\x00'::bytea || canon) WHERE ticket_id = $1`,
		`UPDATE audit_leaves l SET hash = e.hash FROM audit_events e WHERE e.ticket_id = l.stream AND e.seq = l.seq AND l.stream = $1`,
	}, []audit.Class{audit.ClassSignature}},
	{"a middle event is deleted", []string{`DELETE FROM audit_events WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassMissing}},
	{"a middle event and its entry are deleted", []string{
		`DELETE FROM audit_events WHERE ticket_id = $1 AND seq = 2`, `DELETE FROM audit_leaves WHERE stream = $1 AND seq = 2`,
	}, []audit.Class{audit.ClassMissing, audit.ClassSequence}},
	{"the last event of a ticket is deleted", []string{`DELETE FROM audit_events e WHERE ticket_id = $1 AND seq = (SELECT version FROM tickets WHERE id = $1)`}, []audit.Class{audit.ClassMissing}},
	{"a whole ticket is deleted", []string{`DELETE FROM audit_events WHERE ticket_id = $1`, `DELETE FROM calls WHERE ticket_id = $1`, `DELETE FROM tickets WHERE id = $1`}, []audit.Class{audit.ClassMissing}},
	{"a forged event is inserted", []string{
		`INSERT INTO audit_events SELECT (jsonb_populate_record(e, jsonb_build_object('seq', t.version + 1))).* FROM audit_events e JOIN tickets t ON t.id = e.ticket_id WHERE e.ticket_id = $1 AND e.seq = 2`,
		`UPDATE tickets SET version = version + 1 WHERE id = $1`,
	}, []audit.Class{audit.ClassHash}},
	{"two events are swapped", []string{
		`UPDATE audit_events SET seq = 1000 WHERE ticket_id = $1 AND seq = 2`,
		`UPDATE audit_events SET seq = 2 WHERE ticket_id = $1 AND seq = 3`,
		`UPDATE audit_events SET seq = 3 WHERE ticket_id = $1 AND seq = 1000`,
	}, []audit.Class{audit.ClassHash}},
	{"two entries of the log are swapped", []string{
		`UPDATE audit_leaves SET leaf_index = leaf_index + 1000000 WHERE stream = $1 AND seq IN (2, 3)`,
		`UPDATE audit_leaves l SET leaf_index = o.leaf_index - 1000000 FROM audit_leaves o WHERE l.stream = $1 AND o.stream = $1 AND l.seq IN (2, 3) AND o.seq = 5 - l.seq`,
	}, []audit.Class{audit.ClassTree, audit.ClassLeaf}},
	{"an event is moved to another ticket", []string{`UPDATE audit_events SET ticket_id = $2, seq = 1000 WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassMissing}},
	{"a timestamp is changed", []string{`UPDATE audit_events SET at = at - interval '1 day' WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassHash}},
	{"an actor is changed", []string{`UPDATE audit_events SET actor_name = 'eve' WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassHash}},
	{"an actor of an old row is changed", []string{dbtest.OldEventRows, `UPDATE audit_events SET actor_name = 'eve' WHERE ticket_id = $1 AND seq = 2`}, []audit.Class{audit.ClassColumns}},
	{"the policy is changed afterwards", []string{`UPDATE calls SET plan = jsonb_set(plan, '{action}', '"allow"') WHERE ticket_id = $1`}, []audit.Class{audit.ClassTicket}},
	{"the state of a ticket is changed", []string{`UPDATE tickets SET state = 'failed' WHERE id = $1`}, []audit.Class{audit.ClassTicket}},
	{"what a call carries is replaced", []string{`UPDATE calls c SET sealed = o.sealed FROM calls o WHERE c.ticket_id = $1 AND o.ticket_id = $2`}, []audit.Class{audit.ClassContents}},
	{"data is destroyed without an event", []string{`DELETE FROM ticket_keys WHERE ticket_id = $1`}, []audit.Class{audit.ClassKey}},
	{"a checkpoint is dropped", []string{`DELETE FROM audit_checkpoints WHERE size = (SELECT min(size) FROM audit_checkpoints)`}, []audit.Class{audit.ClassCheckpointGone}},
	{"the tail is deleted with its checkpoint", []string{
		`DELETE FROM audit_leaves WHERE leaf_index >= (SELECT min(size) FROM audit_checkpoints)`,
		`DELETE FROM audit_events e WHERE NOT EXISTS (SELECT FROM audit_leaves l WHERE l.stream = e.ticket_id AND l.seq = e.seq)`,
		`DELETE FROM tickets t WHERE NOT EXISTS (SELECT FROM audit_events e WHERE e.ticket_id = t.id)`,
		`DELETE FROM audit_checkpoints WHERE size > (SELECT min(size) FROM audit_checkpoints)`,
	}, []audit.Class{audit.ClassTruncated}},
}

// TestE2ETamperingByASuperuserIsDetected tampers with a real database, and looks at what an export of it says.
func TestE2ETamperingByASuperuserIsDetected(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	victim := prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution", "FinishExecution"}})
	other := f.submit(t, plan(stage(1))).ID
	entered(t, conn)
	f.submit(t, plan(stage(1)))
	entered(t, conn)
	var note string
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT note FROM audit_checkpoints ORDER BY size DESC LIMIT 1`).Scan(&note))
	_, key := logKey(t)
	kept, err := audit.ReadCheckpoints(note, key)
	require.NoError(t, err)
	look := func() audit.Report {
		r, err := audit.VerifyBundle(t.Context(), exported(t, f, reports.Selection{}), audit.VerifyConfig{Key: key, Checkpoints: kept})
		require.NoError(t, err)
		return r
	}
	require.Empty(t, look().Findings)

	exec(t, conn, `SET session_replication_role = replica`)
	for _, table := range evidence {
		exec(t, conn, `CREATE TEMP TABLE clean_`+table+` AS TABLE `+table)
	}
	for _, c := range crimesInSQL {
		for _, sql := range c.sql {
			commit(t, conn, sql, victim, other)
		}
		r := look()
		require.NotEmpty(t, r.Findings, "%s: nothing was found", c.name)
		first := r.Findings[0]
		require.Contains(t, c.want, first.Class, "%s: %+v", c.name, first)
		if first.Stream != "" {
			require.Contains(t, []string{victim, other}, first.Stream, "%s: %+v", c.name, first)
		}
		for _, table := range slices.Backward(evidence) {
			exec(t, conn, `DELETE FROM `+table)
		}
		for _, table := range evidence {
			exec(t, conn, `INSERT INTO `+table+` OVERRIDING SYSTEM VALUE TABLE clean_`+table)
		}
	}
	require.Empty(t, look().Findings, "put back as it was")
}

// commit carries out a statement that takes the two tickets, or one, or none.
func commit(t *testing.T, conn *pgx.Conn, sql string, victim, other string) {
	t.Helper()
	args := []any{victim, other}
	d, err := conn.Prepare(t.Context(), "", sql)
	require.NoError(t, err, sql)
	exec(t, conn, sql, args[:len(d.ParamOIDs)]...)
}
