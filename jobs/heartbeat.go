package jobs

import (
	"context"
	"sync"
	"time"
)

// ownHeartbeat records this process's successful heartbeats. A process that has missed its own must not declare others
// dead: after a database outage or a pause of the machine, every worker looks dead for a moment.
type ownHeartbeat struct {
	mu    sync.Mutex
	last  time.Time
	since time.Time // end of the latest gap; zero if there was none
}

func (h *ownHeartbeat) record(now time.Time, lease time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.last.IsZero() && now.Sub(h.last) > lease/2 {
		h.since = now
	}
	h.last = now
}

// steady reports whether this process has sent heartbeats without a gap for one lease, or since it started.
func (h *ownHeartbeat) steady(now time.Time, lease time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return now.Sub(h.last) <= lease/2 && (h.since.IsZero() || now.Sub(h.since) >= lease)
}

const heartbeatsPerLease = 5

// firstHeartbeatTimeout is generous, because a starting process has no claims to lose.
const firstHeartbeatTimeout = 10 * time.Second

// heartbeat tells the other processes that this one is alive.
func (r *Runner) heartbeat(ctx context.Context) error {
	if err := r.store.Heartbeat(ctx, r.id); err != nil {
		return err
	}
	r.ownHeartbeat.record(r.cfg.Now(), r.cfg.Lease)
	return nil
}
