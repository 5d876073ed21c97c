package auditlog

import (
	"context"

	"countersign/db/durable"
	"countersign/db/pg"
)

// Provenance is what the database shows about its past, compared with the server_timeline() that the signer last recorded.
type Provenance struct {
	// Loaded means that the rows were loaded into new tables, as by pg_restore. A restart, a failover and pg_upgrade do not
	// set it.
	Loaded bool
	// NeedsFile means that the server was started, promoted or restored, and that a checkpoint file exists somewhere to
	// compare it with.
	NeedsFile bool
	// NewTimeline means that Postgres has begun a new timeline, as it does after a failover and after a point-in-time recovery.
	NewTimeline bool
}

// loadedSQL detects a load by the table's OID. A new server can assign the same OID again, so there the newest two
// checkpoints are examined too: the signer commits each one separately, and a load commits them together.
const loadedSQL = `SELECT substring(timeline FROM '/(\d+)/[\d.]+$') <> 'public.audit_status'::regclass::oid::text
	OR timeline ~ '^\d+/' AND server_timeline() ~ '^\d+/' AND split_part(timeline, '/', 1) <> split_part(server_timeline(), '/', 1)
		AND (SELECT count(*) > count(DISTINCT tx) FROM (SELECT xmin::text AS tx FROM audit_checkpoints ORDER BY size DESC LIMIT 2) c)
	FROM audit_status WHERE part = 'signer'`

// newTimelineSQL compares the first two parts of server_timeline(): the server's identifier and its timeline. A server that
// hides them has an empty first part.
const newTimelineSQL = `SELECT timeline ~ '^\d+/' AND split_part(timeline, '/', 1) = split_part(server_timeline(), '/', 1)
	AND split_part(timeline, '/', 2) <> split_part(server_timeline(), '/', 2) FROM audit_status WHERE part = 'signer'`

// Provenance reads what has happened to the database since the signer last compared it.
func (l *Log) Provenance(ctx context.Context) (p Provenance, err error) {
	err = l.pool.QueryRow(ctx, `SELECT coalesce((`+loadedSQL+`), false),
		`+NotCompared+` AND EXISTS (SELECT FROM audit_publications WHERE sink LIKE 'file %' AND size > 0),
		coalesce((`+newTimelineSQL+`), false)`).Scan(&p.Loaded, &p.NeedsFile, &p.NewTimeline)
	return p, pg.Classify(err)
}

// Failover reads whether a failover can lose commits. It does not wait for a standby.
func (l *Log) Failover(ctx context.Context) (durable.Failover, error) {
	found, err := durable.ReadFailover(durable.Unconfirmed(ctx), l.pool)
	if pg.HasCode(err, pg.InsufficientPrivilege) { // the provider hides its replication
		return durable.Failover{Safety: durable.Unknown, Standbys: durable.Unknown}, nil
	}
	return found, pg.Classify(err)
}
