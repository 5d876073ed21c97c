package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/internal/testtools/harness"
)

const (
	// shareOf is how many calls are shared out in a measurement.
	shareOf = 600
	// goesOnWithin is how soon the tickets of a killed process have to go on, lateBy how late timers may be while
	// nobody leads.
	goesOnWithin, lateBy = 30 * time.Second, 25 * time.Second
)

// compareReplicas measures what more processes bring, and what it costs when one is killed.
func (c *campaign) compareReplicas(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, c.postgres.owner())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, many := range []int{1, 2, 4} {
		if err := c.enlist(ctx, many, c.postgres.direct); err != nil {
			return err
		}
		if err := c.share(ctx, conn); err != nil {
			return fmt.Errorf("%d processes: %w", many, err)
		}
	}
	if err := c.enlist(ctx, 2, c.postgres.direct); err != nil {
		return err
	}
	if err := c.takeOver(ctx, conn); err != nil {
		return fmt.Errorf("a killed process: %w", err)
	}
	if err := c.replicas[0].Start(ctx); err != nil {
		return err
	}
	if err := c.loseLeader(ctx, conn); err != nil {
		return fmt.Errorf("a killed leader: %w", err)
	}
	found, err := c.judge.look(ctx, time.Time{})
	c.say(len(found) == 0, "afterwards", "%d tickets, broken promises: %d %.1000v", len(c.world.submissions), len(found), found)
	return err
}

// say prints the line of a scenario.
func (c *campaign) say(good bool, name, format string, args ...any) {
	verdict := "ok"
	if !good {
		verdict, c.short = "short", true
	}
	_, _ = fmt.Fprintf(c.out, "%-12s %s %s\n", name, fmt.Sprintf(format, args...), verdict)
}

// share has all processes make many calls, and prints how many came to their end in a second, and whose they were.
func (c *campaign) share(ctx context.Context, conn *pgx.Conn) error {
	name := fmt.Sprintf("share-%d", len(c.replicas))
	c.world.send(ctx, name+"-warm", c.world.key, allowed, 50, time.Second)
	if _, err := c.judge.rest(ctx, 0); err != nil {
		return err
	}
	before, began := c.told(), time.Now()
	t := c.world.send(ctx, name, c.world.key, allowed, shareOf, time.Second)
	if !t.clean() {
		return errors.New(t.String())
	}
	if err := c.callbacks(ctx, before+t.answers[202]); err != nil {
		return err
	}
	rate := float64(t.answers[202]) / time.Since(began).Seconds()
	rows, err := conn.Query(ctx, `SELECT (100 * count(*) / sum(count(*)) OVER ())::int || '%' FROM audit_events
		WHERE type = 'ticket.claimed' AND at >= $1 GROUP BY actor_name ORDER BY count(*) DESC`, began)
	if err != nil {
		return err
	}
	parts, err := pgx.CollectRows(rows, pgx.RowTo[string])
	c.say(len(parts) == len(c.replicas), fmt.Sprintf("processes=%d", len(c.replicas)), "calls=%.0f/s shared %s", rate, strings.Join(parts, " "))
	return err
}

// takeOver kills a process in the middle of its work.
func (c *campaign) takeOver(ctx context.Context, conn *pgx.Conn) error {
	load := make(chan *traffic, 1)
	go func() { load <- c.world.send(ctx, "takeover", c.world.key, allowed, 150, 2*time.Second) }()
	time.Sleep(time.Second)
	c.replicas[0].Kill()
	killed := time.Now()
	<-load // half of those that come later find nobody
	if _, err := c.judge.rest(ctx, 0); err != nil {
		return err
	}
	var open int
	var half, all float64
	err := conn.QueryRow(ctx, `SELECT count(*), coalesce(percentile_disc(0.5) WITHIN GROUP (ORDER BY late), 0), coalesce(max(late), 0)
		FROM (SELECT extract(epoch FROM finished_at - $1)::float8 AS late FROM tickets WHERE created_at < $1 AND finished_at > $1) t`, killed).Scan(&open, &half, &all)
	c.say(all <= goesOnWithin.Seconds(), "killed", "open=%d half_over=%.1fs all_over=%.1fs", open, half, all)
	return err
}

// loseLeader kills the process that River lets do what only one may, while timers run.
func (c *campaign) loseLeader(ctx context.Context, conn *pgx.Conn) error {
	var leader string
	lead := func() (bool, error) {
		err := conn.QueryRow(ctx, `SELECT leader_id FROM river_leader WHERE expires_at > now()`).Scan(&leader)
		if errors.Is(err, pgx.ErrNoRows) {
			err = nil
		}
		return leader != "", err
	}
	if err := harness.Until(ctx, lead); err != nil {
		return err
	}
	for i, r := range c.replicas {
		text, err := os.ReadFile(r.Log.Name())
		if err != nil {
			return err
		}
		if strings.Contains(string(text), leader) {
			c.replicas[0], c.replicas[i] = c.replicas[i], c.replicas[0]
			break
		}
	}
	old := leader
	for n := range 20 {
		s := &submission{Key: fmt.Sprintf("timer-%d", n), Method: "PUT", Path: fmt.Sprintf("/billing/ok/timer-%d", n), Body: "{}", Tickets: make(map[string]bool)}
		c.world.mu.Lock()
		c.world.submissions = append(c.world.submissions, s)
		c.world.mu.Unlock()
		if _, err := c.world.submit(ctx, s, "billing", n); err != nil {
			return err
		}
	}
	c.replicas[0].Kill()
	killed := time.Now()
	if _, err := c.judge.rest(ctx, 0); err != nil {
		return err
	}
	var late float64
	if err := conn.QueryRow(ctx, `SELECT max(extract(epoch FROM finished_at - expires_at))::float8 FROM tickets WHERE state = 'expired'`).Scan(&late); err != nil {
		return err
	}
	err := harness.Until(ctx, func() (bool, error) {
		leader = ""
		ok, err := lead()
		return ok && leader != old, err
	})
	c.say(late <= lateBy.Seconds(), "leader", "killed: timers_late=%.1fs another_leads=%.1fs", late, time.Since(killed).Seconds())
	return err
}
