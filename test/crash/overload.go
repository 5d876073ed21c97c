package main

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"countersign/test/harness"
)

// measures are the scenarios of -measure. Each prints lines of figures that end in ok or short.
var measures = map[string]func(*campaign, context.Context) error{
	"overload": (*campaign).overload, "responses": (*campaign).largeResponses, "exhaustion": (*campaign).exhaustion,
	"replicas": (*campaign).compareReplicas, "soak": (*campaign).soak, "previews": (*campaign).largePreviews,
}

const (
	// A flood has floodFactor times the sustainable rate, and lasts floodFor.
	floodFactor, floodFor = 10, 20 * time.Second
	// otherRate is how many calls a second the other caller submits, and otherP99 bounds their latency.
	otherRate, otherP99 = 20, time.Second
	// maxMemory bounds a flooded process, in MiB: twice the goal under a sustainable load.
	maxMemory = 320
	// measureLimit bounds all measurements together, on a busy machine.
	measureLimit = 15 * time.Minute
)

// overload has one caller flood a new process, whose connections have not planned their statements yet. It fails if
// another caller is refused or slow, or if memory is not bounded.
func (c *campaign) overload(ctx context.Context) error {
	debug.SetGCPercent(1000) // garbage collection here would delay the responses that are being timed
	if err := c.startReplicas(ctx, 1, c.postgres.direct); err != nil {
		return err
	}
	rate, err := c.capacity(ctx)
	if err != nil {
		return err
	}
	for _, s := range []struct{ name, method, limits string }{
		{"allowed", allowed, "{open: 500}"},
		{"waiting", waiting, "{open: 500}"},
		{"limited", allowed, fmt.Sprintf("{open: 500, submit: %d/s}", max(1, int(rate/10)))},
	} {
		if err := c.peers.configure(s.limits); err != nil {
			return err
		}
		if err := c.startReplicas(ctx, 1, c.postgres.direct); err != nil {
			return err
		}
		flood, other, memory := c.besideOther(ctx, s.name, s.method, floodFactor*rate, floodFor)
		c.report(other.statuses[202] == len(other.took) && p99(other.took) <= otherP99 && memory <= maxMemory, s.name,
			"rate=%.0f/s %s | other caller: %s p99=%s | memory=%dMiB", flood.rate, flood, other, brief(p99(other.took)), memory)
		if _, err := c.checker.waitIdle(ctx, 0); err != nil {
			return err
		}
	}
	if err := c.checker.checkAll(ctx, c.dir); err != nil {
		return err
	}
	// These come last, because the checker does not know their calls.
	if err := c.largeResponses(ctx); err != nil {
		return err
	}
	return c.largePreviews(ctx)
}

// besideOther sends the calls of both callers at once, and returns the peak memory in MiB.
func (c *campaign) besideOther(ctx context.Context, name, method string, rate float64, during time.Duration) (first, other *traffic, memory int64) {
	var peak atomic.Int64
	watching, stop := context.WithCancel(ctx)
	defer stop()
	go c.watchMemory(watching, &peak)
	var sending sync.WaitGroup
	sending.Go(func() { other = c.peers.send(ctx, name+"-other", c.peers.otherKey, allowed, otherRate, during) })
	first = c.peers.send(ctx, name, c.peers.key, method, rate, during)
	sending.Wait()
	return first, other, peak.Load()
}

// capacity measures how many calls a second complete.
func (c *campaign) capacity(ctx context.Context) (float64, error) {
	c.peers.send(ctx, "warm", c.peers.key, allowed, 100, time.Second)
	if err := c.waitForCallbacks(ctx, 100); err != nil {
		return 0, err
	}
	began, before := time.Now(), c.callbackCount()
	t := c.peers.send(ctx, "capacity", c.peers.key, allowed, 600, time.Second)
	if !t.clean() {
		return 0, fmt.Errorf("measure the capacity: %s", t)
	}
	err := c.waitForCallbacks(ctx, before+t.statuses[202])
	return float64(t.statuses[202]) / time.Since(began).Seconds(), err
}

func (c *campaign) callbackCount() int {
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	return len(c.peers.callbacks)
}

// waitForCallbacks waits until n callbacks have arrived.
func (c *campaign) waitForCallbacks(ctx context.Context, count int) error {
	return harness.Until(ctx, func() (bool, error) { return c.callbackCount() >= count, nil })
}

// watchMemory records the highest resident memory of the first replica, in MiB. Without /proc it stays zero.
func (c *campaign) watchMemory(ctx context.Context, peak *atomic.Int64) {
	for ctx.Err() == nil {
		peak.Store(max(peak.Load(), int64(harness.ResidentMiB(c.replicas[0].Process().Pid))))
		time.Sleep(100 * time.Millisecond)
	}
}
