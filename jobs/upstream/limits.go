package upstream

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/egress"
	"countersign/internal/health"
	"countersign/policy"
)

const (
	// maxAdmitWait is how long a call without a ticket waits for a limit. It asks again after minAdmitPoll at first, and
	// at least every maxAdmitPoll.
	maxAdmitWait = 10 * time.Second
	minAdmitPoll = 10 * time.Millisecond
	maxAdmitPoll = 250 * time.Millisecond
	// releaseTimeout bounds one attempt to free a slot.
	releaseTimeout = 20 * time.Second
)

// Lanes returns the lanes that limit a call. Most calls have none.
//
// A lane is the concurrency limit, rate limit and circuit breaker of an upstream, or the concurrency limit of a caller.
// All processes share it. A ticket enters its lanes in the transaction of its claim. Other calls use [Sender.Admit].
func Lanes(config *policy.Config, upstream, caller string) (out []execution.Lane) {
	if u, ok := config.Upstream(upstream); ok && (u.Concurrency > 0 || u.Rate.N > 0 || u.Breaker.Failures > 0) {
		out = append(out, upstreamLane(u))
	}
	if c, ok := config.Caller(caller); ok && c.Limits.Executing > 0 {
		out = append(out, execution.Lane{Caller: c.Name, Slots: c.Limits.Executing})
	}
	return out
}

// TicketLanes is [Lanes] with those that apply only to a call that outlasts an outage: its order, and its upstream's pause.
func (s *Sender) TicketLanes(config *policy.Config, t approvals.Ticket) (out []execution.Lane) {
	if lane, ordered := execution.OrderLane(t); ordered {
		out = append(out, lane)
	}
	outlasts := s.OutlastsOutage(config, t)
	if u, _ := config.Upstream(t.Call.Upstream); u.Pauses() && outlasts {
		out = append(out, pausableLane(u))
	}
	for _, lane := range Lanes(config, t.Call.Upstream, t.Caller) {
		lane.FailsAtOnce = !outlasts
		out = append(out, lane)
	}
	return out
}

func pausableLane(u policy.Upstream) execution.Lane {
	return execution.Lane{Upstream: u.Name, Pausable: true}
}

func upstreamLane(u policy.Upstream) execution.Lane {
	return execution.Lane{Upstream: u.Name, Slots: u.Concurrency, Limits: health.Limits{
		Rate:    health.Rate{N: u.Rate.N, Per: u.Rate.Per},
		Breaker: health.Breaker{Failures: u.Breaker.Failures, Within: u.Breaker.Within, For: u.Breaker.For},
	}}
}

// LaneNamed returns the lane with that name, or an unlimited one if it is no longer configured.
func LaneNamed(config *policy.Config, name string) execution.Lane {
	for _, u := range config.Upstreams {
		if lane := upstreamLane(u); lane.Name() == name {
			return lane
		}
		if lane := pausableLane(u); u.Pauses() && lane.Name() == name {
			return lane
		}
	}
	for _, c := range config.Callers {
		if lane := (execution.Lane{Caller: c.Name, Slots: c.Limits.Executing}); lane.Name() == name {
			return lane
		}
	}
	return execution.Lane{}
}

// Admit waits a few seconds until the lanes of a call without a ticket have room, or returns a *execution.NoRoomError. It does
// not wait for an open circuit breaker. Release the slot even after an error, because it may have been taken.
func (s *Sender) Admit(ctx context.Context, config *policy.Config, upstream, caller string) (execution.AccessSlot, error) {
	lanes := Lanes(config, upstream, caller)
	if len(lanes) == 0 {
		return execution.AccessSlot{}, nil
	}
	slot := execution.AccessSlot{ID: uuid.New(), Worker: s.cfg.Worker, Upstream: upstream, Caller: caller, Lanes: lanes}
	u, _ := config.Upstream(upstream)
	deadline := s.cfg.Now().Add(min(maxAdmitWait, u.Timeout))
	for poll := minAdmitPoll; ; poll = min(2*poll, maxAdmitPoll) {
		err := s.store.AdmitAccess(ctx, slot)
		full, isFull := errors.AsType[*execution.NoRoomError](err)
		if !isFull {
			return slot, err
		}
		wait := max(poll, full.Wait)
		if full.Open || s.cfg.Now().Add(wait).After(deadline) {
			return execution.AccessSlot{}, err
		}
		if sleep.For(ctx, wait); ctx.Err() != nil {
			return execution.AccessSlot{}, err
		}
	}
}

// Release frees a slot and records the health. It retries until ctx ends, because a slot of a live worker never
// expires. It reports whether a slot became free.
func (s *Sender) Release(ctx context.Context, slot execution.AccessSlot, health execution.CallHealth) bool {
	for len(slot.Lanes) > 0 && ctx.Err() == nil {
		bounded, cancel := context.WithTimeout(ctx, releaseTimeout)
		err := s.store.ReleaseAccess(bounded, slot, health)
		if cancel(); err == nil {
			return true
		}
		s.cfg.Logger.WarnContext(ctx, "cannot release the slot of a call; retrying", slog.String("upstream", slot.Upstream), slog.Any("error", err))
		sleep.For(ctx, time.Second)
	}
	return false
}

// healthOf classifies a call for the upstream's circuit breaker. Any response is healthy, except the gateway errors
// 502, 503 and 504.
func healthOf(got egress.Outcome) execution.CallHealth {
	if got.Kind == egress.Answered {
		switch got.Status {
		case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			return execution.Unwell
		}
		return execution.Well
	}
	switch got.ErrorClass {
	case egress.ErrorInvalid, egress.ErrorRefused, egress.ErrorBlocked, egress.ErrorProxy, egress.ErrorCanceled:
		return execution.Nothing
	}
	return execution.Unwell
}
