package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// spans are how long the parts of whole lives took, sorted.
type spans struct{ decision, callback, whole []time.Duration }

// latencies measures the two waits that are ours alone, while somebody approves. suffix tells the lines from others of their kind.
func (b *bench) latencies(ctx context.Context, p *process, suffix string) error {
	if _, err := b.warming().lives(ctx, p, float64(b.rate), "first"+suffix); err != nil {
		return err
	}
	long := *b
	long.duration *= 3 // of 400 tickets, one stall of a tenth of a second would be the p99
	var s spans
	err := b.costOf(ctx, p, fmt.Sprintf("one whole ticket at %d/s", b.rate), func() (n int, err error) {
		s, err = long.lives(ctx, p, float64(b.rate), "life"+suffix)
		return len(s.whole), err
	})
	if err != nil {
		return err
	}
	atMost(b.out, "decision_to_upstream_p50"+suffix, ms(quantile(s.decision, .5)), 10, "ms", fmt.Sprintf("%d tickets at %d/s", len(s.whole), b.rate))
	atMost(b.out, "decision_to_upstream_p99"+suffix, ms(quantile(s.decision, .99)), 50, "ms", "")
	atMost(b.out, "answer_to_callback_p50"+suffix, ms(quantile(s.callback, .5)), 10, "ms", "")
	atMost(b.out, "answer_to_callback_p99"+suffix, ms(quantile(s.callback, .99)), 50, "ms", "")
	return nil
}

// lives submits so many tickets a second, and waits for the callback of each.
func (b *bench) lives(ctx context.Context, p *process, rate float64, label string) (s spans, err error) {
	due, err := b.paced(ctx, p, rate, label)
	if err != nil {
		return s, err
	}
	if came := b.awaitCallbacks(due); came < len(due) {
		return s, fmt.Errorf("only %d of %d tickets were completed", came, len(due))
	}
	approved, err := b.approvedAt(ctx, slices.Collect(maps.Keys(due)))
	if err != nil {
		return s, err
	}
	w := b.world
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, began := range due {
		s.decision = append(s.decision, w.arrived[id].Sub(approved[id]))
		s.callback = append(s.callback, w.called[id].Sub(w.answered[id]))
		s.whole = append(s.whole, w.called[id].Sub(began))
	}
	return spans{sorted(s.decision), sorted(s.callback), sorted(s.whole)}, nil
}

// paced submits by a timetable, and returns when each ticket was due. Counted from then, a service that holds up its load does not
// look the better for it (coordinated omission).
func (b *bench) paced(ctx context.Context, p *process, rate float64, label string) (map[string]time.Time, error) {
	var mu sync.Mutex
	due, began := make(map[string]time.Time), time.Now()
	return due, inParallel(b.conns, func(first int) error {
		c, err := dial(ctx, p.addr)
		if err != nil {
			return err
		}
		defer c.c.Close()
		for i := first; i < int(b.duration.Seconds()*rate); i += b.conns {
			at := began.Add(time.Duration(float64(i) / rate * float64(time.Second)))
			time.Sleep(time.Until(at))
			t, err := c.open(p.submitRequest(fmt.Sprintf("%s-%d", label, i), b.world.receiver))
			if err != nil {
				return err
			}
			b.world.opened <- t
			mu.Lock()
			due[t.ID] = at
			mu.Unlock()
		}
		return nil
	})
}
