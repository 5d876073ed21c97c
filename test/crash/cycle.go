package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"countersign/db/invariants"
)

// cycleLimit bounds a cycle, including the recovery, on a busy machine.
const cycleLimit = 5 * time.Minute

// cycles runs the cycles until one fails. Every fault runs once before any runs again.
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
	return c.checker.checkAll(ctx, c.dir)
}

// cycle injects one fault under load, waits for all tickets to end, and checks the invariants.
func (c *campaign) cycle(ctx context.Context, n int, f fault) error {
	ctx, cancel := context.WithTimeout(ctx, cycleLimit)
	defer cancel()
	began := time.Now()
	if err := c.postgres.replicate(ctx, f.replicated); err != nil {
		return err
	}
	if f.before != nil {
		if err := f.before(ctx, c); err != nil {
			return err
		}
	}
	loaded := make(chan error, 1)
	random := c.random.Uint64()
	var callers []*caller
	switch {
	case f.unloaded:
		loaded <- nil
	case f.recorded:
		var err error
		if callers, err = c.peers.newCallers(ctx, n, c.tickets, c.outage); err != nil {
			return err
		}
		go func() { loaded <- runCallers(ctx, callers, c.outage, random) }()
	default:
		go func() { loaded <- c.peers.load(ctx, n, c.tickets, random) }()
	}
	injected := f.during(ctx, c)
	if injected != nil {
		cancel()
		<-loaded
		return injected
	}
	if err := <-loaded; err != nil {
		return err
	}
	if err := lookAgain(ctx, callers); err != nil {
		return err
	}
	states, err := c.checker.waitIdle(ctx, n)
	if err != nil {
		return err
	}
	took := time.Since(began)
	found, err := c.check(ctx, began, callers)
	if err != nil {
		return err
	}
	var counts []string
	for _, state := range slices.Sorted(maps.Keys(states)) {
		counts = append(counts, fmt.Sprintf("%s %d", state, states[state]))
	}
	_, _ = fmt.Fprintf(c.out, "%4d  %5.1f s  %-46s %s\n", n, took.Seconds(), f.name, strings.Join(counts, ", "))
	if len(c.checker.slow) > 0 {
		_, _ = fmt.Fprintf(c.out, "      late    %s\n", strings.Join(c.checker.slow, ", "))
	}
	for _, f := range found {
		_, _ = fmt.Fprintf(c.out, "      VIOLATED  %s  %s  %s\n", f.Promise, f.Ticket, f.Detail)
	}
	if f.after != nil {
		return f.after(ctx, c)
	}
	return nil
}

// check returns the new findings of a cycle. A cycle with recording callers is checked from their side alone. The
// database is then checked once, at the end of the run.
func (c *campaign) check(ctx context.Context, began time.Time, callers []*caller) ([]invariants.Finding, error) {
	if len(callers) == 0 {
		return c.checker.check(ctx, began.Add(-time.Minute))
	}
	if err := lookAgain(ctx, callers); err != nil {
		return nil, err
	}
	return c.checker.record(c.peers.checkRecords()), nil
}

// passed reports whether no invariant was violated.
func (c *campaign) passed() bool { return len(c.checker.counts) == 0 }

// summarise prints the totals in one line.
func (c *campaign) summarise(took time.Duration) {
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	line := fmt.Sprintf("cycles=%d tickets=%d calls=%d callbacks=%d", c.done, len(c.peers.submissions), len(c.peers.arrivals), len(c.peers.callbacks))
	for _, p := range invariants.Promises() {
		line += fmt.Sprintf(" %s=%d", p.Promise, c.checker.counts[p.Promise])
	}
	if c.slowestRecovery > 0 {
		line += fmt.Sprintf(" slowest_recovery=%.1fs", c.slowestRecovery.Seconds())
	}
	_, _ = fmt.Fprintf(c.out, "\n%s points=%d/%d seed=%d seconds=%.0f\n", line, len(c.reached), len(points), c.seed, took.Seconds())
}
