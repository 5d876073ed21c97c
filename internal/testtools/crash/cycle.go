package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"countersign/invariants"
)

// cycleLimit bounds a cycle with all that it takes to come to rest, on a busy machine.
const cycleLimit = 5 * time.Minute

// cycles runs them, until one cannot go on. Every fault has its turn before any has its second.
func (c *campaign) cycles(ctx context.Context) error {
	_, _ = fmt.Fprintf(c.out, "seed %d, %d faults, logs in %s\n", c.seed, len(c.faultSet), c.dir)
	var deck []fault
	for n := range c.options.cycles {
		if len(deck) == 0 {
			deck = slices.Clone(c.faultSet)
			c.random.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		}
		if err := c.cycle(ctx, n+1, deck[0]); err != nil {
			return fmt.Errorf("cycle %d, %s: %w", n+1, deck[0].name, err)
		}
		deck = deck[1:]
		c.done++
	}
	return c.judge.lastly(ctx, c.dir)
}

// cycle lets one fault strike under load, waits until all is at rest, and judges.
func (c *campaign) cycle(ctx context.Context, n int, f fault) error {
	ctx, cancel := context.WithTimeout(ctx, cycleLimit)
	defer cancel()
	began := time.Now()
	if f.before != nil {
		if err := f.before(ctx, c); err != nil {
			return err
		}
	}
	loaded := make(chan error, 1)
	random := c.random.Uint64()
	go func() { loaded <- c.world.load(ctx, n, c.tickets, random) }()
	struck := f.during(ctx, c)
	if struck != nil {
		cancel()
	}
	if err := errors.Join(struck, <-loaded); err != nil {
		return err
	}
	states, err := c.judge.rest(ctx, n)
	if err != nil {
		return err
	}
	rested := time.Since(began)
	found, err := c.judge.look(ctx, began.Add(-time.Minute))
	if err != nil {
		return err
	}
	var counts []string
	for _, state := range slices.Sorted(maps.Keys(states)) {
		counts = append(counts, fmt.Sprintf("%s %d", state, states[state]))
	}
	_, _ = fmt.Fprintf(c.out, "%4d  %5.1f s  %-46s %s\n", n, rested.Seconds(), f.name, strings.Join(counts, ", "))
	if len(c.judge.slow) > 0 {
		_, _ = fmt.Fprintf(c.out, "      late    %s\n", strings.Join(c.judge.slow, ", "))
	}
	for _, f := range found {
		_, _ = fmt.Fprintf(c.out, "      BROKEN  %s  %s  %s\n", f.Promise, f.Ticket, f.Detail)
	}
	return nil
}

// sound reports whether nothing was broken.
func (c *campaign) sound() bool { return len(c.judge.counts) == 0 }

// summarise prints the one line by which a campaign is known.
func (c *campaign) summarise(took time.Duration) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	line := fmt.Sprintf("cycles=%d tickets=%d calls=%d callbacks=%d", c.done, len(c.world.submissions), len(c.world.arrivals), len(c.world.callbacks))
	for _, p := range invariants.Promises() {
		line += fmt.Sprintf(" %s=%d", p.Promise, c.judge.counts[p.Promise])
	}
	_, _ = fmt.Fprintf(c.out, "\n%s points=%d/%d seed=%d seconds=%.0f\n", line, len(c.reached), len(points), c.seed, took.Seconds())
}
