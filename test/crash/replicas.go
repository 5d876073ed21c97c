package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/riversql"
	"countersign/test/harness"
)

const (
	// shareOf is the number of calls in one measurement.
	shareOf = 600
	// resumesWithin is how soon the tickets of a killed process must continue. lateBy is how late timers may be
	// while there is no leader.
	resumesWithin, lateBy = 30 * time.Second, 25 * time.Second
)

// compareReplicas measures the throughput of 1, 2 and 4 processes, and the delay when one is killed.
func (c *campaign) compareReplicas(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, c.postgres.owner())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, count := range []int{1, 2, 4} {
		if err := c.startReplicas(ctx, count, c.postgres.direct); err != nil {
			return err
		}
		if err := c.share(ctx, conn); err != nil {
			return fmt.Errorf("%d processes: %w", count, err)
		}
	}
	if err := c.startReplicas(ctx, 2, c.postgres.direct); err != nil {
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
	found, err := c.checker.check(ctx, time.Time{})
	c.report(len(found) == 0, "afterwards", "%d tickets, violations: %d %.1000v", len(c.peers.submissions), len(found), found)
	return err
}

// report prints the result of a scenario.
func (c *campaign) report(good bool, name, format string, args ...any) {
	verdict := "ok"
	if !good {
		verdict, c.missedGoal = "short", true
	}
	_, _ = fmt.Fprintf(c.out, "%-12s %s %s\n", name, fmt.Sprintf(format, args...), verdict)
}

// share prints how many calls a second all processes complete, and each process's share.
func (c *campaign) share(ctx context.Context, conn *pgx.Conn) error {
	name := fmt.Sprintf("share-%d", len(c.replicas))
	c.peers.send(ctx, name+"-warm", c.peers.key, allowed, 50, time.Second)
	if _, err := c.checker.waitIdle(ctx, 0); err != nil {
		return err
	}
	before, began := c.callbackCount(), time.Now()
	t := c.peers.send(ctx, name, c.peers.key, allowed, shareOf, time.Second)
	if !t.clean() {
		return errors.New(t.String())
	}
	if err := c.waitForCallbacks(ctx, before+t.statuses[202]); err != nil {
		return err
	}
	rate := float64(t.statuses[202]) / time.Since(began).Seconds()
	rows, err := conn.Query(ctx, `SELECT (100 * count(*) / sum(count(*)) OVER ())::int || '%' FROM audit_events
		WHERE type = 'ticket.executing' AND at >= $1 GROUP BY actor_name ORDER BY count(*) DESC`, began)
	if err != nil {
		return err
	}
	parts, err := pgx.CollectRows(rows, pgx.RowTo[string])
	c.report(len(parts) == len(c.replicas), fmt.Sprintf("processes=%d", len(c.replicas)), "calls=%.0f/s shared %s", rate, strings.Join(parts, " "))
	return err
}

// takeOver kills a process in the middle of its work.
func (c *campaign) takeOver(ctx context.Context, conn *pgx.Conn) error {
	load := make(chan *traffic, 1)
	go func() { load <- c.peers.send(ctx, "takeover", c.peers.key, allowed, 150, 2*time.Second) }()
	time.Sleep(time.Second)
	c.replicas[0].Kill()
	killed := time.Now()
	<-load // half of the later calls go to the killed process
	if _, err := c.checker.waitIdle(ctx, 0); err != nil {
		return err
	}
	var open int
	var half, all float64
	err := conn.QueryRow(ctx, `SELECT count(*), coalesce(percentile_disc(0.5) WITHIN GROUP (ORDER BY late), 0), coalesce(max(late), 0)
		FROM (SELECT extract(epoch FROM finished_at - $1)::float8 AS late FROM tickets WHERE created_at < $1 AND finished_at > $1) t`, killed).Scan(&open, &half, &all)
	c.report(all <= resumesWithin.Seconds(), "killed", "open=%d half_ended=%.1fs all_ended=%.1fs", open, half, all)
	return err
}

// loseLeader kills River's leader while timers are due.
func (c *campaign) loseLeader(ctx context.Context, conn *pgx.Conn) error {
	var leader string
	lead := func() (bool, error) {
		err := conn.QueryRow(ctx, riversql.Leader).Scan(&leader)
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
		c.peers.mu.Lock()
		c.peers.submissions = append(c.peers.submissions, s)
		c.peers.mu.Unlock()
		if _, err := c.peers.submit(ctx, s, "billing", n); err != nil {
			return err
		}
	}
	c.replicas[0].Kill()
	killed := time.Now()
	if _, err := c.checker.waitIdle(ctx, 0); err != nil {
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
	c.report(late <= lateBy.Seconds(), "leader", "killed: timers_late=%.1fs new_leader=%.1fs", late, time.Since(killed).Seconds())
	return err
}
