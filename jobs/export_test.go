package jobs

import (
	"time"

	"github.com/riverqueue/river"
)

type riverClock func() time.Time

func (c riverClock) Now() time.Time     { return c() }
func (riverClock) NowOrNil() *time.Time { return nil }

// SkewRiver gives River the clock of Config.Now, as on a machine whose clock is off. Call it before Start.
func (r *Runner) SkewRiver() (err error) {
	r.riverNow = r.cfg.Now
	config := r.riverConfig()
	config.Test.Time = riverClock(r.cfg.Now)
	r.river, err = river.NewClient(r.riverDriver(), config)
	return err
}

// PostponeBriefly shortens the snooze of a postponed call. Call it before Start.
func (r *Runner) PostponeBriefly() { r.executor.MaxPostpone = 300 * time.Millisecond }

// RetryIntentBriefly shortens the quick retries to commit a send intent. Call it before Start.
func (r *Runner) RetryIntentBriefly() { r.executor.BeginTimeout = 100 * time.Millisecond }

// LimitDirectCalls sets the time limit of direct and late calls. Call it before Start.
func (r *Runner) LimitDirectCalls(limit time.Duration) { r.executor.DirectTimeout = limit }
