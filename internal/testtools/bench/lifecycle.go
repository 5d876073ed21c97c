package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// lifecycle measures whole tickets: submit, two approvals, upstream call and callback. Every duration ends when this
// process receives a request.
func (b *bench) lifecycle(ctx context.Context) error {
	p, err := b.serve(ctx, true)
	if err != nil {
		return err
	}
	if err := b.timers(ctx, p); err != nil {
		return err
	}
	stop := b.startApproving(ctx, p)
	defer stop()
	if err := b.latencies(ctx, p); err != nil {
		return err
	}
	if _, _, err := b.warming().sustained(ctx, p, "warm"); err != nil {
		return err
	}
	completed, took, err := b.sustained(ctx, p, "sustained")
	if err != nil {
		return err
	}
	complete := float64(completed) / took.Seconds()
	busy, err := b.wholeTickets(ctx, p, complete*3/4, "busy")
	if err != nil {
		return err
	}
	if err := b.checkpointLag(ctx); err != nil {
		return err
	}
	if err := p.stop(); err != nil {
		return err
	}
	y, err := b.pgbenchInserts(ctx, 32)
	if err != nil {
		return err
	}
	printRatio(b.out, "complete_ratio", complete/y.tps, fmt.Sprintf("%.0f whole tickets a second, %d in flight: submit, two approvals, call, callback", complete, b.conns))
	atMost(b.out, "submit_to_callback_p99", ms(quantile(busy.whole, .99)), 1000, "ms", fmt.Sprintf("%d tickets at three quarters of that rate", len(busy.whole)))
	return nil
}

// timers measures how late undecided tickets expire, by the times in the audit trail.
func (b *bench) timers(ctx context.Context, p *process) error {
	c, err := dial(ctx, p.Addr)
	if err != nil {
		return err
	}
	defer c.c.Close()
	const tickets = 200
	var ids []string
	for i := range tickets {
		t, err := c.open(p.submitMethod("POST", fmt.Sprintf("timer-%d", i), b.peers.receiver))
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
	atMost(b.out, "timer_late_p99", ms(quantile(sorted(late), .99)), 1500, "ms", fmt.Sprintf("%d deadlines", tickets))
	// Their callbacks would disturb the next measurement.
	for pending, deadline := 1, time.Now().Add(20*time.Second); pending > 0 && time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		if err := conn.QueryRow(ctx, `SELECT count(*) FROM deliveries WHERE state = 'pending'`).Scan(&pending); err != nil {
			return err
		}
	}
	return nil
}

// sustained keeps one ticket in flight on each connection. It returns how many were completed, and in what time.
func (b *bench) sustained(ctx context.Context, p *process, label string) (int, time.Duration, error) {
	var done atomic.Int64
	began := time.Now()
	err := inParallel(b.conns, func(n int) error {
		completed, err := b.completeUntil(ctx, p, began.Add(b.duration), fmt.Sprintf("%s-%d", label, n))
		done.Add(int64(completed))
		return err
	})
	return int(done.Load()), time.Since(began), err
}

func (b *bench) completeUntil(ctx context.Context, p *process, end time.Time, label string) (completed int, err error) {
	c, err := dial(ctx, p.Addr)
	if err != nil {
		return 0, err
	}
	defer c.c.Close()
	for i := 0; time.Now().Before(end) && ctx.Err() == nil; i++ {
		ticket, err := c.open(p.submitRequest(fmt.Sprintf("%s-%d", label, i), b.peers.receiver))
		if err != nil {
			return completed, err
		}
		b.peers.opened <- ticket
		select {
		case <-b.peers.callbackOf(ticket.ID):
		case <-time.After(time.Until(end.Add(20 * time.Second))):
			return completed, fmt.Errorf("ticket %s was never completed", ticket.ID)
		}
		completed++
	}
	return completed, nil
}

// startApproving has two people approve every ticket as soon as it is opened.
func (b *bench) startApproving(ctx context.Context, p *process) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	var turn atomic.Int64
	for range people {
		all.Go(func() {
			conn, err := dial(ctx, p.Addr)
			if err != nil {
				return
			}
			defer conn.c.Close()
			for {
				select {
				case <-ctx.Done():
					return
				case t := <-b.peers.opened:
					first := int(turn.Add(2))
					for _, n := range []int{first, first + 1} {
						who := b.peers.people[n%people]
						if status, body, err := conn.roundTrip(p.approval(t, who)); err != nil || status != 200 {
							fmt.Fprintf(b.out, "# an approval got status %d: %s %v\n", status, body, err)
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
		"Content-Length: %d\r\n\r\n%s", t.ID, p.Addr, by.key, len(body), body)
}

// awaitCallbacks waits until every ticket has its callback, or none has arrived for 5 s. It returns how many arrived.
func (b *bench) awaitCallbacks(tickets map[string]time.Time) int {
	got := -1
	for still := 0; still < 100 && got < len(tickets); time.Sleep(50 * time.Millisecond) {
		now := 0
		for id := range tickets {
			if b.peers.wasCalled(id) {
				now++
			}
		}
		if still++; now > got {
			got, still = now, 0
		}
	}
	return got
}

// eventTimes returns the time of an event for each ticket. That is the database's clock before the commit, so a latency that
// starts there is never too low.
func (b *bench) eventTimes(ctx context.Context, event string, ids []string) (map[string]time.Time, error) {
	conn, err := pgx.Connect(ctx, b.postgres.URL.Reveal())
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, `SELECT ticket_id, at FROM audit_events WHERE ticket_id = ANY($1) AND type = $2`, ids, event)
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
