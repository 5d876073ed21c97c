package notify

import (
	"context"
	"log/slog"
	"time"

	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
)

// keepLease acquires and renews the sender lease until ctx ends.
func (s *Sender) keepLease(ctx context.Context) {
	for range sleep.NowAndTicks(ctx, s.c.Lease/3) {
		s.renewLease(ctx)
	}
}

// renewLease acquires or extends the lease. It counts the lease from before the query, so the local deadline is never
// later than the database's.
func (s *Sender) renewLease(ctx context.Context) {
	now := s.c.Now()
	if wait, open := s.breaker.wait(now); open && wait > s.c.Lease {
		s.yieldLease(ctx)
		return
	}
	bounded, cancel := context.WithTimeout(ctx, s.c.Lease/2)
	defer cancel()
	mine, err := s.store.HoldSender(bounded, s.c.Name, s.c.Lease)
	if err != nil {
		if ctx.Err() == nil {
			s.log.WarnContext(ctx, "cannot renew the Slack sender lease", slog.Any("error", err))
		}
		return // a lease that is still held expires by itself
	}
	before := s.isLeader()
	s.mu.Lock()
	s.leaseUntil = time.Time{}
	if mine {
		s.leaseUntil = now.Add(s.c.Lease)
	}
	s.mu.Unlock()
	if mine == before {
		return
	}
	if mine {
		s.log.InfoContext(ctx, "this process is now the Slack sender", slog.String("name", s.c.Name))
		s.conversations.resetStates()
		s.storeStatus(ctx)
		signal(s.woken)
		return
	}
	s.log.WarnContext(ctx, "another process is now the Slack sender", slog.String("name", s.c.Name))
}

// yieldLease releases the lease while the circuit stays open for longer than one lease. The fault may be local, so
// another process should try. renewLease asks for the lease again in time for the next probe.
func (s *Sender) yieldLease(ctx context.Context) {
	if !s.isLeader() {
		return
	}
	s.log.WarnContext(ctx, "calls to Slack keep failing; releasing the sender lease so that another process can try", slog.String("name", s.c.Name))
	s.mu.Lock()
	s.leaseUntil = time.Time{}
	s.mu.Unlock()
	s.releaseLease(ctx)
}

// isLeader reports whether this process holds the sender lease. Only the leader starts calls.
func (s *Sender) isLeader() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.c.Now().Before(s.leaseUntil)
}

// leaveTimeout bounds releasing the lease, which may happen after ctx has ended.
const leaveTimeout = 2 * time.Second

func (s *Sender) releaseLease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(leaveTimeout))
	defer cancel()
	if err := s.store.LeaveSender(ctx, s.c.Name); err != nil {
		s.log.WarnContext(ctx, "cannot release the Slack sender lease", slog.Any("error", err))
	}
}

// storeStatus writes the circuit breaker's state to the database, for other processes to read.
func (s *Sender) storeStatus(ctx context.Context) {
	if err := s.store.PutSenderStatus(ctx, s.c.Name, s.breaker.current()); err != nil && ctx.Err() == nil {
		s.log.WarnContext(ctx, "cannot store the Slack sender status", slog.Any("error", err))
	}
}
