package retention

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
)

// unneededVersions lists the stored versions of the configuration that nothing kept refers to. $1 is the start of the
// first month that is kept, and $2 the lowest ticket ID of that month.
const unneededVersions = `WITH loads AS (
		SELECT seq, at, actor_name AS host, data->>'version' AS version, data->>'policy' AS policy
		FROM service_events WHERE stream = 'config' AND data ? 'version'),
	earlier AS (SELECT * FROM loads WHERE at < $1),
	needed AS (
		SELECT version FROM loads WHERE at >= $1
		UNION (SELECT version FROM earlier ORDER BY seq DESC LIMIT 1)
		UNION (SELECT DISTINCT ON (policy) version FROM earlier
			WHERE policy IN (SELECT plan->>'policy_digest' FROM calls WHERE ticket_id >= $2) ORDER BY policy, seq DESC)
		UNION (SELECT DISTINCT ON (host, policy) version FROM earlier
			WHERE (host, policy) IN (SELECT host, config FROM processes) ORDER BY host, policy, seq DESC))
	SELECT array(SELECT version FROM config_versions EXCEPT SELECT version FROM needed ORDER BY 1)`

// versionsPerEvent bounds the size of an event.
const versionsPerEvent = 10_000

// deleteConfigVersions deletes the versions that were replaced before the kept months, and records that. It keeps those
// that a process still uses, and those under which a kept ticket was submitted.
func deleteConfigVersions(ctx context.Context, recorder *auditlog.Store, tx pgx.Tx, what audit.Retained, by approvals.Actor) error {
	var versions []string
	err := tx.QueryRow(ctx, unneededVersions, what.Until, what.FirstKept).Scan(&versions)
	if err != nil || len(versions) == 0 {
		return err
	}
	// That query may be slow, so the stream is locked only now. A process may have loaded one of the versions meanwhile.
	if _, err := auditlog.LockStream(ctx, tx, audit.ConfigStream); err != nil {
		return err
	}
	err = tx.QueryRow(ctx, `SELECT array(SELECT unnest($1::text[]) EXCEPT
		SELECT data->>'version' FROM service_events WHERE stream = 'config' AND at >= $2 ORDER BY 1)`, versions, what.Until).Scan(&versions)
	if err != nil {
		return err
	}
	for part := range slices.Chunk(versions, versionsPerEvent) {
		err := asShredder(ctx, tx, `WITH deleted AS (DELETE FROM config_versions WHERE version = ANY($1) RETURNING 1) SELECT count(*) FROM deleted`,
			[]any{part}, new(int64))
		if err != nil {
			return fmt.Errorf("delete old versions of the configuration: %w", err)
		}
		if err := auditlog.AppendEvent(ctx, recorder, tx, audit.ConfigStream, audit.TypeConfigRetained, by, map[string]any{"versions": part}); err != nil {
			return err
		}
	}
	return nil
}
