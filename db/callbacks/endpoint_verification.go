package callbacks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/pg"
)

// EndpointSpec is an endpoint as the configuration defines it.
type EndpointSpec struct {
	Caller, Origin string
	// ProbeURL receives the verification request. If empty, the first callback URL of a submit is used.
	ProbeURL string
	// Waived means that the endpoint needs no verification.
	Waived bool
}

// SyncEndpoints stores the endpoints of the current configuration. An unverified endpoint is due for verification
// unless that is waived. Removing a waiver makes an endpoint unverified again.
//
// An endpoint that left the configuration keeps its row and gets no verification requests. If it returns it is still
// verified, because it was verified with the same caller's secrets. It can be verified again on request.
func (s *Store) SyncEndpoints(ctx context.Context, specs []EndpointSpec) error {
	var ids, callers, origins, probes []string
	var waived []bool
	for _, x := range specs {
		ids, callers, origins = append(ids, EndpointID(x.Caller, x.Origin)), append(callers, x.Caller), append(origins, x.Origin)
		probes, waived = append(probes, x.ProbeURL), append(waived, x.Waived)
	}
	b := &pgx.Batch{}
	b.Queue(`INSERT INTO callback_endpoints AS e (id, caller, origin, probe_url, verification, verify_due_at)
		SELECT x.id, x.caller, x.origin, x.probe, CASE WHEN x.waived THEN 'waived' ELSE 'unverified' END,
			CASE WHEN NOT x.waived AND x.probe <> '' THEN clock_timestamp() END
		FROM unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::boolean[]) AS x (id, caller, origin, probe, waived) ORDER BY x.id
		ON CONFLICT (id) DO UPDATE SET probe_url = coalesce(nullif(excluded.probe_url, ''), e.probe_url),
			verification = CASE WHEN e.verification = 'verified' THEN 'verified' ELSE excluded.verification END,
			verify_tries = CASE WHEN e.verification = excluded.verification THEN e.verify_tries ELSE 0 END,
			verify_due_at = CASE WHEN e.verification = 'verified' OR excluded.verification = 'waived' THEN NULL
				WHEN e.verification = 'unverified' AND e.verify_due_at IS NOT NULL AND excluded.probe_url IN ('', e.probe_url) THEN e.verify_due_at
				WHEN excluded.probe_url <> '' OR e.probe_url <> '' THEN clock_timestamp() END
		WHERE e.verification <> 'verified' AND (e.verification <> excluded.verification OR e.verification = 'unverified' AND e.verify_due_at IS NULL)
			OR excluded.probe_url NOT IN ('', e.probe_url)`,
		pg.List(ids), pg.List(callers), pg.List(origins), pg.List(probes), waived)
	b.Queue(`UPDATE callback_endpoints SET verify_due_at = NULL WHERE verify_due_at IS NOT NULL AND NOT id = ANY($1)`, pg.List(ids))
	b.Queue(`UPDATE callback_endpoints e SET verify_due_at = ` + verifySoon + ` WHERE e.verify_due_at IS NOT NULL`)
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return pg.Classify(fmt.Errorf("store %d endpoints: %w", len(specs), err))
	}
	return nil
}

// verifySoon is the earliest time for another challenge. Each failure adds a second to the pause, up to ten. So a receiver
// that starts a little after the service is verified at once, and submits cannot flood one that does not agree.
const verifySoon = `least(e.verify_due_at, greatest(clock_timestamp(), e.verify_asked_at + least(e.verify_tries, 10) * interval '1 second'))`

// WantVerification schedules the verification of an unverified endpoint: now, or up to ten seconds after the last
// try. probeURL is used only if the endpoint has none yet. It returns the time until the verification is due.
func (s *Store) WantVerification(ctx context.Context, caller, origin, probeURL string) (wait time.Duration, err error) {
	err = s.pool.QueryRow(ctx, `INSERT INTO callback_endpoints AS e (id, caller, origin, probe_url, verify_due_at)
		VALUES ($1, $2, $3, $4, clock_timestamp())
		ON CONFLICT (id) DO UPDATE SET probe_url = CASE WHEN e.probe_url = '' THEN excluded.probe_url ELSE e.probe_url END,
			verify_due_at = `+verifySoon+`
		WHERE e.verification = 'unverified' RETURNING greatest(e.verify_due_at - clock_timestamp(), interval '0')`, EndpointID(caller, origin), caller, origin, probeURL).Scan(&wait)
	if errors.Is(err, pgx.ErrNoRows) { // it was verified in the meantime
		return 0, nil
	}
	if err != nil {
		return 0, pg.Classify(fmt.Errorf("schedule the verification of endpoint %s: %w", origin, err))
	}
	return wait, nil
}

// DueVerifications lists the endpoints whose verification is due, longest-due first.
func (s *Store) DueVerifications(ctx context.Context, limit int) ([]Endpoint, error) {
	return s.endpoints(ctx, `WHERE e.verification = 'unverified' AND e.verify_due_at <= clock_timestamp() ORDER BY e.verify_due_at LIMIT $1`, limit)
}

// VerificationResult is the result of a verification request.
type VerificationResult struct {
	// OK means that the endpoint agreed to receive callbacks. How is "challenge" or "cloudevents".
	OK  bool
	How string
	// Rate is the limit that the endpoint announced, in messages per minute, or 0.
	Rate int
	// Err is a fixed text that describes the failure. It is empty if OK.
	Err string
	// By is the actor that requested the verification.
	By approvals.Actor
}

// verifyBackoff has the wait after each failed verification. The last one repeats.
var verifyBackoff = []time.Duration{time.Minute, 5 * time.Minute, 30 * time.Minute, 24 * time.Hour}

// verifyAwaited is the longest wait while callbacks are pending.
const verifyAwaited = time.Minute

// RecordVerification stores the result of a verification request. A verified endpoint stays verified after a failure.
// It returns CodeNotFound if there is no such endpoint.
func (s *Store) RecordVerification(ctx context.Context, id string, v VerificationResult) error {
	return s.changeEndpoint(ctx, id, func(tx pgx.Tx, e Endpoint) error {
		if v.OK {
			return s.markVerified(ctx, tx, id, v)
		}
		wait := verifyBackoff[min(e.VerifyTries, len(verifyBackoff)-1)]
		_, err := tx.Exec(ctx, `UPDATE callback_endpoints SET verify_tries = verify_tries + 1, verify_error = $2, verify_asked_at = clock_timestamp(),
			verify_due_at = CASE WHEN verification = 'unverified' THEN clock_timestamp() + least($3::interval,
				(SELECT $4::interval FROM deliveries WHERE endpoint_id = $1 AND state = 'pending' LIMIT 1)) END
			WHERE id = $1`, id, v.Err, wait, verifyAwaited)
		if err != nil {
			return err
		}
		return auditlog.AppendEvent(ctx, s.auditlog, tx, EndpointStream(id), EndpointVerificationFailed, v.By, map[string]string{"error": v.Err})
	})
}

func (s *Store) markVerified(ctx context.Context, tx pgx.Tx, id string, v VerificationResult) error {
	_, err := tx.Exec(ctx, `UPDATE callback_endpoints SET verification = 'verified', verified_at = clock_timestamp(), verified_how = $2,
		verify_tries = 0, verify_error = '', verify_due_at = NULL, allowed_rate = nullif($3, 0) WHERE id = $1`, id, v.How, v.Rate)
	if err != nil {
		return err
	}
	return auditlog.AppendEvent(ctx, s.auditlog, tx, EndpointStream(id), EndpointVerified, v.By, map[string]any{"how": v.How, "rate": v.Rate})
}
