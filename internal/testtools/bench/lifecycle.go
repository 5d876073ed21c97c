package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// lifecycle measures whole lives at a steady rate: submit, two approvals, upstream, callback. Every duration ends with a byte that this process saw arrive.
func (b *bench) lifecycle(ctx context.Context) error {
	p, err := b.serve(ctx, true)
	if err != nil {
		return err
	}
	if err := b.timers(ctx, p, ""); err != nil {
		return err
	}
	stop := b.startApproving(ctx, p)
	defer stop()
	if err := b.latencies(ctx, p, ""); err != nil {
		return err
	}
	complete, err := b.costed(ctx, p)
	if err != nil {
		return err
	}
	busy, err := b.lives(ctx, p, complete*3/4, "busy")
	if err != nil {
		return err
	}
	if err := b.checkpointLag(ctx); err != nil {
		return err
	}
	if err := p.stop(); err != nil {
		return fmt.Errorf("the service did not stop cleanly: %w", err)
	}
	y, err := b.yardstick(ctx, 32)
	if err != nil {
		return err
	}
	printRatio(b.out, "complete_ratio", complete/y.tps, fmt.Sprintf("%.0f whole tickets a second, %d in flight: submit, two approvals, call, callback", complete, b.conns))
	atMost(b.out, "submit_to_callback_p99", ms(quantile(busy.whole, .99)), 1000, "ms", fmt.Sprintf("%d tickets at three quarters of that rate", len(busy.whole)))
	return nil
}

// timers measures how late deadlines fire: tickets that nobody decides, by the audit
// trail's own times.
func (b *bench) timers(ctx context.Context, p *process, suffix string) error {
	c, err := dial(ctx, p.addr)
	if err != nil {
		return err
	}
	defer c.c.Close()
	const tickets = 200
	var ids []string
	for i := range tickets {
		t, err := c.open(p.submitMethod("POST", fmt.Sprintf("timer-%d%s", i, suffix), b.world.receiver))
		if err != nil {
			return err
		}
		ids = append(ids, t.ID)
	}
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var late []time.Duration
	for deadline := time.Now().Add(20 * time.Second); len(late) < tickets && time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		rows, err := conn.Query(ctx, `SELECT e.at - t.expires_at FROM audit_events e JOIN tickets t ON t.id = e.ticket_id WHERE t.id = ANY($1) AND e.type = 'ticket.expired'`, ids)
		if err != nil {
			return err
		}
		if late, err = pgx.CollectRows(rows, pgx.RowTo[time.Duration]); err != nil {
			return err
		}
	}
	if len(late) < tickets {
		return fmt.Errorf("only %d of %d deadlines fired", len(late), tickets)
	}
	atMost(b.out, "timer_late_p99"+suffix, ms(quantile(sorted(late), .99)), 1500, "ms", fmt.Sprintf("%d deadlines", tickets))
	// Their callbacks would be in the way of what is measured next.
	for owed, deadline := 1, time.Now().Add(20*time.Second); owed > 0 && time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		if err := conn.QueryRow(ctx, `SELECT count(*) FROM deliveries WHERE state = 'pending'`).Scan(&owed); err != nil {
			return err
		}
	}
	return nil
}

// costed is sustained, and says what each ticket has cost.
func (b *bench) costed(ctx context.Context, p *process) (rate float64, err error) {
	if _, _, err := b.warming().sustained(ctx, p, "warm"); err != nil {
		return 0, err
	}
	err = b.costOf(ctx, p, "one whole ticket", func() (int, error) {
		lives, took, err := b.sustained(ctx, p, "sustained")
		rate = float64(lives) / took.Seconds()
		return lives, err
	})
	return rate, err
}

// sustained keeps as many tickets in flight as there are connections, each submitted when
// the callback of the one before it has come, and returns how many there were until the last
// was completed, and how long that took.
func (b *bench) sustained(ctx context.Context, p *process, label string) (int, time.Duration, error) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var firstErr error
	var done int
	began := time.Now()
	end := began.Add(b.duration)
	for n := range b.conns {
		wg.Go(func() {
			completed, err := b.liveUntil(ctx, p, end, fmt.Sprintf("%s-%d", label, n))
			mu.Lock()
			defer mu.Unlock()
			done += completed
			if err != nil && firstErr == nil {
				firstErr = err
			}
		})
	}
	wg.Wait()
	return done, time.Since(began), firstErr
}

func (b *bench) liveUntil(ctx context.Context, p *process, end time.Time, label string) (completed int, err error) {
	c, err := dial(ctx, p.addr)
	if err != nil {
		return 0, err
	}
	defer c.c.Close()
	for i := 0; time.Now().Before(end) && ctx.Err() == nil; i++ {
		ticket, err := c.open(p.submitRequest(fmt.Sprintf("%s-%d", label, i), b.world.receiver))
		if err != nil {
			return completed, err
		}
		b.world.opened <- ticket
		select {
		case <-b.world.callOf(ticket.ID):
		case <-time.After(time.Until(end.Add(20 * time.Second))):
			return completed, fmt.Errorf("ticket %s was never completed", ticket.ID)
		}
		completed++
	}
	return completed, nil
}

// withWorkers measures submits while every card, timer and update is worked in the same
// process.
func (b *bench) withWorkers(ctx context.Context) error {
	y, err := b.yardstick(ctx, 32)
	if err != nil {
		return err
	}
	p, err := b.serve(ctx, true)
	if err != nil {
		return err
	}
	if _, err := b.warming().submits(ctx, p, b.conns, "warm"); err != nil {
		return err
	}
	if err := b.resetStatements(ctx); err != nil {
		return err
	}
	got, err := b.submits(ctx, p, b.conns, "workers")
	if err != nil {
		return err
	}
	if err := b.reportStatements(ctx, "A submit and its card", float64(len(got.latencies))); err != nil {
		return err
	}
	others, err := b.atOther(ctx, p, y.tps, 1, 8, 256)
	if err != nil {
		return err
	}
	printRatio(b.out, "submit_ratio_all_workers", got.rate/y.tps, fmt.Sprintf("%.0f submits/s, p99 %.1f ms, %d refused", got.rate, ms(quantile(got.latencies, .99)), got.failed))
	fmt.Fprint(b.out, others)
	atMost(b.out, "memory_with_workers", got.memory, 160, "MiB", fmt.Sprintf("CPU per submit: the service %d us, Postgres %d us", got.own.Microseconds(), got.cpu.Microseconds()))
	_ = p.stop() // cards in flight may be cut off; nothing is measured any more
	return nil
}

// startApproving has every ticket approved by two people, one after the other, as soon as it is
// opened.
func (b *bench) startApproving(ctx context.Context, p *process) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	var turn atomic.Int64
	for range people {
		all.Go(func() {
			conn, err := dial(ctx, p.addr)
			if err != nil {
				return
			}
			defer conn.c.Close()
			for {
				select {
				case <-ctx.Done():
					return
				case t := <-b.world.opened:
					first := int(turn.Add(2))
					for _, n := range []int{first, first + 1} {
						who := b.world.people[n%people]
						if status, body, err := conn.roundTrip(p.approval(t, who)); err != nil || status != 200 {
							fmt.Fprintf(b.out, "# an approval was answered %d: %s %v\n", status, body, err)
						}
					}
				}
			}
		})
	}
	return func() { cancel(); all.Wait() }
}

func (p *process) approval(t opened, by person) string {
	body := fmt.Sprintf(`{"verdict":"approve","digest":"%s"}`, t.Digest)
	return fmt.Sprintf("POST /v1/tickets/%s/decisions HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\n"+
		"Content-Length: %d\r\n\r\n%s", t.ID, p.addr, by.key, len(body), body)
}

// awaitCallbacks waits until the callback of every ticket has come, or no more do for a while, and
// returns how many came.
func (b *bench) awaitCallbacks(tickets map[string]time.Time) int {
	got := -1
	for still := 0; still < 100 && got < len(tickets); time.Sleep(50 * time.Millisecond) {
		now := 0
		for id := range tickets {
			if b.world.wasCalled(id) {
				now++
			}
		}
		if still++; now > got {
			got, still = now, 0
		}
	}
	return got
}

// approvedAt reads when each ticket was approved: the database's clock under the row
// lock, which is before the commit, so that what is measured from it is never too kind.
func (b *bench) approvedAt(ctx context.Context, ids []string) (map[string]time.Time, error) {
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, `SELECT ticket_id, at FROM audit_events WHERE ticket_id = ANY($1) AND type = 'ticket.approved'`, ids)
	if err != nil {
		return nil, err
	}
	out := make(map[string]time.Time)
	var id string
	var at time.Time
	_, err = pgx.ForEachRow(rows, []any{&id, &at}, func() error {
		out[id] = at
		return nil
	})
	return out, err
}
