package execute

import (
	"context"
	"time"

	"countersign/internal/deadline"
)

const (
	// killSwitchTTL is how long the state of the kill switch is cached.
	killSwitchTTL     = 500 * time.Millisecond
	killSwitchTimeout = 2 * time.Second
)

// killSwitchState is the state of the kill switch at a time.
type killSwitchState struct {
	readAt time.Time
	halted bool
}

// callsHalted reports whether the kill switch is on, or cannot be read. River stops fetching execute jobs by itself, so
// only code that makes a call without a job of its own needs to ask. The result may be killSwitchTTL old.
// The transaction of a send intent reads the switch itself.
func (e *Executor) callsHalted(ctx context.Context) bool {
	now := e.Now()
	if last := e.killSwitch.Load(); last != nil && now.Sub(last.readAt) < killSwitchTTL {
		return last.halted
	}
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(killSwitchTimeout))
	defer cancel()
	found, err := e.store.Switch(ctx)
	if err != nil {
		return true
	}
	paused := found.Forbids() != nil
	e.killSwitch.Store(&killSwitchState{readAt: now, halted: paused})
	return paused
}
