package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// soakRate is in tickets a second. It includes one cycle's tickets with approvals every soakRound. Rules allow the rest.
	soakRate  = 50
	soakRound = 2 * time.Second
	// Memory is sampled in soakParts periods. Its peak in the last third may be maxGrowth times that of the second third.
	// The caches fill during the first.
	soakParts = 12
	maxGrowth = 1.05
)

// soak keeps one process under load without faults, and checks that its memory does not grow.
func (c *campaign) soak(ctx context.Context) error {
	if err := c.startReplicas(ctx, 1, c.postgres.direct); err != nil {
		return err
	}
	var memory []int64
	clean := true
	for part := range soakParts {
		var peak atomic.Int64
		watching, stop := context.WithCancel(ctx)
		go c.watchMemory(watching, &peak)
		t, err := c.soakPart(ctx, part)
		if stop(); err != nil {
			return err
		}
		if peak.Load() == 0 {
			return fmt.Errorf("%w: the memory of the process cannot be read from /proc; a soak needs Linux", errCannot)
		}
		memory, clean = append(memory, peak.Load()), clean && t.statuses[202] == len(t.took)
		_, _ = fmt.Fprintf(c.out, "%2d of %d  %s p99=%s memory=%dMiB\n", part+1, soakParts, t, brief(p99(t.took)), peak.Load())
	}
	if _, err := c.checker.waitIdle(ctx, 0); err != nil {
		return err
	}
	if err := c.checker.checkAll(ctx, c.dir); err != nil {
		return err
	}
	before, last := slices.Max(memory[soakParts/3:2*soakParts/3]), slices.Max(memory[2*soakParts/3:])
	c.report(clean && c.passed() && float64(last) <= maxGrowth*float64(before), "soak", "for=%s tickets=%d memory=%dMiB then %dMiB, violations: %d",
		c.lasts, len(c.peers.submissions), before, last, len(c.checker.known))
	return nil
}

func (c *campaign) soakPart(ctx context.Context, part int) (_ *traffic, err error) {
	lasts := max(c.lasts/soakParts, soakRound)
	steady := make(chan *traffic, 1)
	go func() {
		steady <- c.peers.send(ctx, fmt.Sprint("soak-", part), c.peers.key, allowed, soakRate-float64(c.tickets)/soakRound.Seconds(), lasts)
	}()
	tick := time.NewTicker(soakRound)
	defer tick.Stop()
	for ; err == nil && len(steady) == 0; <-tick.C {
		c.done++
		err = c.peers.load(ctx, c.done, c.tickets, c.random.Uint64())
	}
	return <-steady, err
}
