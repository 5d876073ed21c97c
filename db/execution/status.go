package execution

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/faults"
	"countersign/db/pg"
	"countersign/internal/concurrency/sleep"
)

// cachedStatus is the periodically refreshed state that responses need, so that they do not query it.
type cachedStatus struct {
	storedStatus

	// unsureSince is set while the database may have been restored unnoticed: it is uncompared, or cannot be reached.
	unsureSince time.Time
	unreachable bool
}

// storedStatus is the part of the status that the database has.
type storedStatus struct {
	checkpoint   string // the latest published checkpoint, or ""
	size         int64
	certificate  string // of this process's signing key, or "" if it has none yet
	stops        stopState
	newerConfigs []string // configurations that other processes have loaded and this one has not
	faults       faults.Status
}

// statusInterval is how often the cached status is refreshed.
const statusInterval = time.Second

// statusTimeout bounds the queries of LookAtLog.
const statusTimeout = 10 * time.Second

// statusLoop refreshes the cached status until ctx ends.
func (s *Store) statusLoop(ctx context.Context) {
	for range sleep.NowAndTicks(ctx, statusInterval) {
		if err := s.LookAtLog(ctx); err != nil && ctx.Err() == nil {
			s.log.DebugContext(ctx, "cannot read the last checkpoint", slog.Any("error", err))
		}
		if err := s.flushObservations(ctx); err != nil && ctx.Err() == nil {
			s.log.DebugContext(ctx, "cannot record the failures of upstreams", slog.Any("error", err))
		}
	}
}

// LookAtLog refreshes the cached status now; a background loop does so every second. It reads the latest checkpoint,
// the stops, newer configurations, the failures of upstreams, and the certificate of this process's key, which is needed to verify a receipt with
// the log's key.
func (s *Store) LookAtLog(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	stored, err := s.statusPoller.Read(ctx, s.readStatus)
	before := s.currentStatus()
	p := cachedStatus{storedStatus: stored}
	switch {
	case pg.Unavailable(err):
		p = before
		p.unsureSince, p.unreachable = s.Now(), true
	case err != nil:
		return err
	case p.stops.logUnchecked && (before.unsureSince.IsZero() || before.unreachable):
		p.unsureSince = s.Now()
	case p.stops.logUnchecked:
		p.unsureSince = before.unsureSince // a ticket that was created since cannot have been sent
	}
	s.status.Store(&p)
	if !slices.Equal(p.newerConfigs, before.newerConfigs) { // their tickets may be shown here before the next heartbeat
		err = errors.Join(err, s.loadUpstreams(ctx))
	}
	return pg.Classify(err)
}

func (s *Store) readStatus(ctx context.Context) (p storedStatus, err error) {
	b := &pgx.Batch{}
	b.Queue(`SELECT coalesce(c.note, ''), coalesce(c.size, 0), coalesce(k.certificate, ''), `+faults.StatusColumns+` FROM (SELECT) one
		LEFT JOIN audit_publications p ON p.sink = $1 LEFT JOIN audit_checkpoints c ON c.size = p.size
		LEFT JOIN LATERAL (`+certificateOf+`$2`+newestCertificate+`) k ON true`, auditlog.Acknowledged, s.signer.ID()).QueryRow(func(row pgx.Row) error {
		return row.Scan(&p.checkpoint, &p.size, &p.certificate, &p.faults.Active, &p.faults.Pending)
	})
	b.Queue(stopsSQL).QueryRow(func(row pgx.Row) (err error) {
		p.stops, err = s.readStops(row)
		return err
	})
	if config := s.config.Load(); config != nil {
		b.Queue(newerConfigs, *config, ProcessSeen).Query(func(rows pgx.Rows) (err error) {
			p.newerConfigs, err = pgx.CollectRows(rows, pgx.RowTo[string])
			return err
		})
	}
	err = s.pool.SendBatch(ctx, b).Close()
	return p, err
}

func (s *Store) currentStatus() cachedStatus {
	if p := s.status.Load(); p != nil {
		return *p
	}
	return cachedStatus{}
}

// Checkpoint returns the latest published checkpoint, or "" if none is known.
func (s *Store) Checkpoint() string { return s.currentStatus().checkpoint }

// SetBack returns when the database was last found to be older than its published log, after a restore or a promotion,
// or zero if never. Older tickets may have lost approvals and calls; see [approvals.Ticket.MayHaveBeenMade]. The value
// is cached for up to a second.
//
// Until a restarted database has been compared with its checkpoints, it counts as restored just now. So use the value
// to describe a ticket, and not to change one.
func (s *Store) SetBack() time.Time {
	status := s.currentStatus()
	if at := status.stops.restoredAt; at != nil && at.After(status.unsureSince) {
		return *at
	}
	return status.unsureSince
}

// Hold returns the reason why calls are stopped, if any. The value is cached for up to a second.
func (s *Store) Hold() approvals.Hold { return s.currentStatus().stops.reason() }

// Outdated reports whether another process runs a newer configuration than config, which is this process's. The value is
// cached for up to a second.
func (s *Store) Outdated(config string) bool {
	newer := s.currentStatus().newerConfigs
	return len(newer) > 0 && !slices.Contains(newer, config) // otherwise this process has just caught up
}
