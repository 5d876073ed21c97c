package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// soakRate is in tickets a second. Every soakRound those of a cycle are among them, on which people decide; the others need nobody.
	soakRate  = 50
	soakRound = 2 * time.Second
	// soakParts is how often memory is looked at, mostGrowth by how much it may be more in the last third than in the one before. In the
	// first, what a process remembers fills up.
	soakParts  = 12
	mostGrowth = 1.05
)

// soak keeps one process at work for long, without any fault, and looks whether it grows.
func (c *campaign) soak(ctx context.Context) error {
	if err := c.enlist(ctx, 1, c.postgres.direct); err != nil {
		return err
	}
	var memory []int64
	clean := true
	for part := range soakParts {
		var most atomic.Int64
		watching, stop := context.WithCancel(ctx)
		go c.watchMemory(watching, &most)
		t, err := c.soakPart(ctx, part)
		if stop(); err != nil {
			return err
		}
		if most.Load() == 0 {
			return fmt.Errorf("%w: the memory of the process cannot be read from /proc; a soak needs Linux", errCannot)
		}
		memory, clean = append(memory, most.Load()), clean && t.answers[202] == len(t.took)
		_, _ = fmt.Fprintf(c.out, "%2d of %d  %s p99=%s memory=%dMiB\n", part+1, soakParts, t, brief(p99(t.took)), most.Load())
	}
	if _, err := c.judge.rest(ctx, 0); err != nil {
		return err
	}
	if err := c.judge.lastly(ctx, c.dir); err != nil {
		return err
	}
	before, last := slices.Max(memory[soakParts/3:2*soakParts/3]), slices.Max(memory[2*soakParts/3:])
	c.say(clean && c.sound() && float64(last) <= mostGrowth*float64(before), "soak", "for=%s tickets=%d memory=%dMiB then %dMiB, broken promises: %d",
		c.lasts, len(c.world.submissions), before, last, len(c.judge.known))
	return nil
}

func (c *campaign) soakPart(ctx context.Context, part int) (_ *traffic, err error) {
	lasts := max(c.lasts/soakParts, soakRound)
	steady := make(chan *traffic, 1)
	go func() {
		steady <- c.world.send(ctx, fmt.Sprint("soak-", part), c.world.key, allowed, soakRate-float64(c.tickets)/soakRound.Seconds(), lasts)
	}()
	tick := time.NewTicker(soakRound)
	defer tick.Stop()
	for ; err == nil && len(steady) == 0; <-tick.C {
		c.done++
		err = c.world.load(ctx, c.done, c.tickets, c.random.Uint64())
	}
	return <-steady, err
}
