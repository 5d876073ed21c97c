package feed

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
	"countersign/internal/concurrency/sleep"
)

const (
	// refreshBatch is how many tickets one query reads.
	refreshBatch = 1000
	// refreshTimeout bounds one such query.
	refreshTimeout = 10 * time.Second
	// maxMissed limits the changed tickets that one scan from the horizon reports. If there are more, multi-ticket
	// subscribers get News.Lost.
	maxMissed = 5000
)

// refreshLoop reads the tickets that other processes reported as changed, and wakes their waiters. It makes no queries
// while there are no waiters.
func (s *Store) refreshLoop(ctx context.Context) {
	h := s.notifier.hub
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.kick:
		}
		if err := s.readAll(ctx, h.takeStale(), false); err != nil {
			s.resyncAfterError(ctx, err)
		}
	}
}

// resyncLoop reads all watched tickets, periodically and on request, in case a notification was lost. It is separate
// from refreshLoop so that it does not delay wake-ups.
func (s *Store) resyncLoop(ctx context.Context) {
	ticker := time.NewTicker(resyncInterval)
	defer ticker.Stop()
	h := s.notifier.hub
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-h.resync:
		}
		ids, multiTicket, horizon := h.watched()
		err := s.readAll(ctx, ids, true)
		if err == nil && multiTicket {
			err = s.scanFromHorizon(ctx, horizon)
		}
		if err != nil {
			s.resyncAfterError(ctx, err)
		}
	}
}

// resyncAfterError pauses after a failed read and requests a resync, which finds the missed changes.
func (s *Store) resyncAfterError(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	s.log.WarnContext(ctx, "cannot read changed tickets; retrying", slog.Any("error", err))
	sleep.For(ctx, time.Second)
	s.notifier.hub.requestResync()
}

// readAll reads tickets in batches.
func (s *Store) readAll(ctx context.Context, ids []string, resync bool) error {
	for batch := range slices.Chunk(ids, refreshBatch) {
		if err := s.readBatch(ctx, batch, resync); err != nil {
			return err
		}
	}
	return nil
}

// takeStale returns and clears the ids that need a read.
func (h *hub) takeStale() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	ids := slices.Collect(maps.Keys(h.stale))
	clear(h.stale)
	return ids
}

// watched returns the ids of all watched tickets, whether a multi-ticket subscription exists, and the horizon.
func (h *hub) watched() (ids []string, multiTicket bool, horizon int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.tickets)), h.multiTicket > 0, h.horizon
}

// readBatch reads the versions of tickets and wakes their waiters. It also reports deleted tickets. A resync wakes only
// single-ticket subscribers.
func (s *Store) readBatch(ctx context.Context, ids []string, resync bool) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	rows, err := s.pool.Query(ctx, `SELECT id, version, state, caller, `+pg.Findings+` FROM tickets t WHERE id = ANY($1)`, ids)
	if err != nil {
		return fmt.Errorf("read changed tickets: %w", err)
	}
	found := 0
	var c Change
	_, err = pgx.ForEachRow(rows, []any{&c.ID, &c.Version, &c.State, &c.Caller, &c.findings}, func() error {
		found++
		if resync {
			s.notifier.hub.publishToWaiters(c)
		} else {
			s.notifier.hub.publish(c)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read changed tickets: %w", err)
	}
	if found < len(ids) {
		return s.reportGone(ctx, ids)
	}
	return nil
}

// publishToWaiters is publish for single-ticket subscribers only. A resync informs multi-ticket subscribers through
// scanFromHorizon.
func (h *hub) publishToWaiters(c Change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wakeWaiters(c)
}

// reportGone wakes the waiters of deleted tickets.
func (s *Store) reportGone(ctx context.Context, ids []string) error {
	rows, err := s.pool.Query(ctx, `SELECT id FROM unnest($1::text[]) AS u(id) WHERE NOT EXISTS (SELECT FROM tickets t WHERE t.id = u.id)`, ids)
	if err != nil {
		return fmt.Errorf("look for missing tickets: %w", err)
	}
	missing, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return fmt.Errorf("look for missing tickets: %w", err)
	}
	for _, id := range missing {
		s.notifier.hub.publishToWaiters(Change{ID: id, Gone: true})
	}
	return nil
}

// scanFromHorizon finds the tickets with events from transactions at or after the horizon, announced or not. It then
// advances the horizon. All transactions below the new horizon have ended, so this snapshot sees their events.
func (s *Store) scanFromHorizon(ctx context.Context, horizon int64) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	if horizon == 0 {
		err := s.pool.QueryRow(ctx, `SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint`).Scan(&horizon)
		if err != nil {
			return fmt.Errorf("read the horizon: %w", err)
		}
		s.notifier.hub.advance(nil, horizon, true)
		return nil
	}
	rows, err := s.pool.Query(ctx, `SELECT h.x, coalesce(e.ticket_id, ''), coalesce(t.caller, '')
		FROM (SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint AS x) h
		LEFT JOIN (SELECT DISTINCT ticket_id FROM audit_events WHERE tx >= $1
			AND tx < pg_snapshot_xmax(pg_current_snapshot())::text::bigint LIMIT $2) e ON true -- those above are restored ones
		LEFT JOIN tickets t ON t.id = e.ticket_id`, horizon, maxMissed+1)
	if err != nil {
		return fmt.Errorf("scan for changes since the horizon: %w", err)
	}
	var changed []Change
	var c Change
	_, err = pgx.ForEachRow(rows, []any{&horizon, &c.ID, &c.Caller}, func() error {
		if c.ID != "" {
			changed = append(changed, c)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("scan for changes since the horizon: %w", err)
	}
	s.notifier.hub.advance(changed, horizon, len(changed) > maxMissed)
	return nil
}

// advance adds changed to the News of multi-ticket subscribers, and moves their horizon. lost means that changed is
// incomplete.
func (h *hub) advance(changed []Change, horizon int64, lost bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.multiTicket == 0 {
		return
	}
	for _, c := range changed {
		h.addToNews(c.ID, c.Caller)
	}
	h.horizon = max(h.horizon, horizon)
	for _, subs := range h.callers {
		for sub := range subs {
			sub.setHorizon(h.horizon, lost)
		}
	}
	for sub := range h.all {
		sub.setHorizon(h.horizon, lost)
	}
}

func (sub *Subscription) setHorizon(horizon int64, lost bool) {
	sub.horizon = horizon
	if lost {
		sub.lost = true
		sub.signal()
	}
}
