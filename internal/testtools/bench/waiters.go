package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// polledTickets is how many tickets the polls choose from.
	polledTickets = 10_000
	// waiterRate is how many tickets change a second while clients wait for them.
	waiterRate = 200
)

// waiting measures long polls: the memory of each, and how soon it returns after another process commits a change.
func (b *bench) waiting(ctx context.Context) error {
	if b.waiters == 0 {
		return nil
	}
	p, ids, err := b.serveOpened(ctx, b.waiters)
	if err != nil {
		return err
	}
	other, err := b.serve(ctx, false)
	if err != nil {
		return err
	}
	return errors.Join(b.measureWakeups(ctx, p, other, ids), other.stop())
}

// serveOpened opens tickets in one process and returns a new one, whose caches are empty.
func (b *bench) serveOpened(ctx context.Context, tickets int) (*process, []string, error) {
	p, err := b.serve(ctx, false)
	if err != nil {
		return nil, nil, err
	}
	ids, err := b.openMany(ctx, p, tickets)
	if err := errors.Join(err, p.stop()); err != nil {
		return nil, nil, err
	}
	p, err = b.serve(ctx, false)
	return p, ids, err
}

func (b *bench) polling(ctx context.Context) error {
	p, ids, err := b.serveOpened(ctx, polledTickets)
	if err != nil {
		return err
	}
	return errors.Join(b.polls(ctx, p, ids), p.stop())
}

// openMany submits tickets that stay pending.
func (b *bench) openMany(ctx context.Context, p *process, n int) ([]string, error) {
	ids := make([]string, n)
	var next atomic.Int64
	return ids, inParallel(b.conns, func(int) error {
		c, err := dial(ctx, p.Addr)
		if err != nil {
			return err
		}
		defer c.c.Close()
		for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
			ticket, err := c.open(p.submitRequest(fmt.Sprintf("waited-%d", i), b.peers.receiver))
			if err != nil {
				return err
			}
			ids[i] = ticket.ID
		}
		return nil
	})
}

// inParallel calls do n times at once, and returns the first error by index.
func inParallel(n int, do func(i int) error) error {
	var wg sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		wg.Go(func() { errs[i] = do(i) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

func (p *process) get(id, more string) string {
	return fmt.Sprintf("GET /v1/tickets/%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n%s\r\n", id, p.Addr, p.key, more)
}

// polls measures reads of tickets against pgbench, which reads one row by its key on as many connections.
func (b *bench) polls(ctx context.Context, p *process, ids []string) error {
	before, err := b.runPgbench(ctx, selectSchema, selectScript, b.conns)
	if err != nil {
		return err
	}
	if _, err := b.warming().reads(ctx, p, ids); err != nil {
		return err
	}
	got, err := b.reads(ctx, p, ids)
	if err != nil {
		return err
	}
	after, err := b.runPgbench(ctx, selectSchema, selectScript, b.conns)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, "# pgbench, one row of 1 kB by its key, %d clients: %.0f and %.0f per second\n", b.conns, before.tps, after.tps)
	printRatio(b.out, "poll_ratio", 2*got.rate/(before.tps+after.tps), got.describe())
	return nil
}

func (b *bench) reads(ctx context.Context, p *process, ids []string) (load, error) {
	return b.measure(ctx, p, b.conns, func(int, int) string { return p.get(ids[rand.IntN(len(ids))], "") })
}

// measureWakeups has a client wait at p for each ticket, and cancels tickets at the other process. It measures from
// the time of the event, which is before its commit, until the client has the response.
func (b *bench) measureWakeups(ctx context.Context, p, other *process, ids []string) error {
	idle := p.residentMiB()
	var woken sync.Map // when the response arrived, by ticket
	var failed atomic.Int64
	for i, id := range ids {
		c, err := dial(ctx, p.Addr)
		if err != nil {
			return fmt.Errorf("connection %d: %w", i, err)
		}
		defer c.c.Close()
		go func() {
			if status, _, err := c.roundTrip(p.get(id+"?wait=60s", "If-None-Match: \"1\"\r\n")); err != nil || status != 200 {
				failed.Add(1)
				return
			}
			woken.Store(id, time.Now())
			c.roundTrip(p.get(id+"?wait=60s", "If-None-Match: \"2\"\r\n")) // keeps the number of waiters constant
		}()
	}
	time.Sleep(5 * time.Second) // until all wait, and the service has resynchronised once
	if failed.Load() > 0 {
		return fmt.Errorf("%d of %d clients could not wait", failed.Load(), len(ids))
	}
	memory, cancelled := p.residentMiB(), ids[:min(int(b.duration.Seconds())*waiterRate, len(ids))]
	if err := cancelAll(ctx, other, cancelled); err != nil {
		return err
	}
	time.Sleep(2 * time.Second)
	memory = max(memory, p.residentMiB())
	cancelledAt, err := b.eventTimes(ctx, "ticket.cancelled", cancelled)
	if err != nil {
		return err
	}
	var delays []time.Duration
	for _, id := range cancelled {
		at, ok := woken.Load(id)
		if !ok {
			return fmt.Errorf("the client of %s got no response", id)
		}
		delays = append(delays, at.(time.Time).Sub(cancelledAt[id]))
	}
	sorted(delays)
	atMost(b.out, "waiters_memory_each", (memory-idle)*1024/float64(len(ids)), 64, "KiB", fmt.Sprintf("%.0f MiB idle, %.0f MiB with %d clients", idle, memory, len(ids)))
	atMost(b.out, "waiters_wake_p99", ms(quantile(delays, .99)), 150, "ms", fmt.Sprintf("%d changes a second in another process, p50 %.1f ms", waiterRate, ms(quantile(delays, .5))))
	return p.stop()
}

// cancelAll cancels tickets at waiterRate.
func cancelAll(ctx context.Context, p *process, ids []string) error {
	const conns = 16
	began := time.Now()
	return inParallel(conns, func(first int) error {
		c, err := dial(ctx, p.Addr)
		if err != nil {
			return err
		}
		defer c.c.Close()
		for i := first; i < len(ids); i += conns {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / waiterRate)))
			status, body, err := c.roundTrip(fmt.Sprintf("POST /v1/tickets/%s/cancel HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Length: 0\r\n\r\n",
				ids[i], p.Addr, p.key))
			if err != nil || status != 200 {
				return fmt.Errorf("cancel: %d %s: %w", status, body, err)
			}
		}
		return nil
	})
}
