package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// spans are the sorted durations of the parts of whole tickets.
type spans struct{ decision, callback, whole []time.Duration }

// latencies measures the two delays that depend only on the service: decision to upstream, and response to callback.
func (b *bench) latencies(ctx context.Context, p *process) error {
	if _, err := b.warming().wholeTickets(ctx, p, float64(b.rate), "first"); err != nil {
		return err
	}
	long := *b
	long.duration *= 3 // with 400 tickets, one stall of 100 ms would be the p99
	s, err := long.wholeTickets(ctx, p, float64(b.rate), "paced")
	if err != nil {
		return err
	}
	atMost(b.out, "decision_to_upstream_p50", ms(quantile(s.decision, .5)), 10, "ms", fmt.Sprintf("%d tickets at %d/s", len(s.whole), b.rate))
	atMost(b.out, "decision_to_upstream_p99", ms(quantile(s.decision, .99)), 50, "ms", "")
	atMost(b.out, "response_to_callback_p50", ms(quantile(s.callback, .5)), 10, "ms", "")
	atMost(b.out, "response_to_callback_p99", ms(quantile(s.callback, .99)), 50, "ms", "")
	return nil
}

// wholeTickets submits tickets at a rate per second, and waits for their callbacks.
func (b *bench) wholeTickets(ctx context.Context, p *process, rate float64, label string) (s spans, err error) {
	due, err := b.paced(ctx, p, rate, label)
	if err != nil {
		return s, err
	}
	if arrived := b.awaitCallbacks(due); arrived < len(due) {
		return s, fmt.Errorf("only %d of %d tickets were completed", arrived, len(due))
	}
	approved, err := b.eventTimes(ctx, "ticket.approved", slices.Collect(maps.Keys(due)))
	if err != nil {
		return s, err
	}
	w := b.peers
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, began := range due {
		s.decision = append(s.decision, w.arrived[id].Sub(approved[id]))
		s.callback = append(s.callback, w.called[id].Sub(w.responded[id]))
		s.whole = append(s.whole, w.called[id].Sub(began))
	}
	return spans{sorted(s.decision), sorted(s.callback), sorted(s.whole)}, nil
}

// paced submits on a schedule and returns when each ticket was due. Counting from then avoids coordinated omission.
func (b *bench) paced(ctx context.Context, p *process, rate float64, label string) (map[string]time.Time, error) {
	var mu sync.Mutex
	due, began := make(map[string]time.Time), time.Now()
	return due, inParallel(b.conns, func(first int) error {
		c, err := dial(ctx, p.Addr)
		if err != nil {
			return err
		}
		defer c.c.Close()
		for i := first; i < int(b.duration.Seconds()*rate); i += b.conns {
			at := began.Add(time.Duration(float64(i) / rate * float64(time.Second)))
			time.Sleep(time.Until(at))
			t, err := c.open(p.submitRequest(fmt.Sprintf("%s-%d", label, i), b.peers.receiver))
			if err != nil {
				return err
			}
			b.peers.opened <- t
			mu.Lock()
			due[t.ID] = at
			mu.Unlock()
		}
		return nil
	})
}
