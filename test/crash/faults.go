package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"countersign/test/harness"
)

// fault is a failure to inject. The optional before prepares it while the system is idle. during injects it under load,
// and returns when all processes run again. The optional after runs when the cycle has been checked.
type fault struct {
	name   string
	before func(ctx context.Context, c *campaign) error
	during func(ctx context.Context, c *campaign) error
	after  func(ctx context.Context, c *campaign) error
	// unloaded means that during makes its own calls, and that no others run.
	unloaded bool
	// replicated gives Postgres a synchronous standby. recorded replaces the usual load with recording callers.
	replicated, recorded bool
}

// points are the crash points of a build with the tag faultinject.
var points = []string{
	"execute.claimed", "execute.credentials", "execute.begun", "execute.answered", "execute.recorded",
	"deliver.claimed", "deliver.sent", "outbox.claimed", "outbox.posted", "outbox.recorded", "card.updated",
}

func faults() []fault {
	all := []fault{
		{name: "kill: one replica", during: func(ctx context.Context, c *campaign) error { return c.kill(ctx, c.replicas[c.random.IntN(2)]) }},
		{name: "kill: both replicas", during: func(ctx context.Context, c *campaign) error { return c.kill(ctx, c.replicas...) }},
		{name: "zombie: stopped for longer than its lease", during: zombie},
		{name: "rolling: restart of both replicas", during: rolling},
		{name: "postgres: killed", during: func(ctx context.Context, c *campaign) error {
			c.pause()
			if err := c.postgres.crash(ctx); err != nil {
				return err
			}
			return c.postgres.start(ctx)
		}},
		{name: "postgres: restarted", during: func(ctx context.Context, c *campaign) error {
			c.pause()
			c.postgres.stop()
			return c.postgres.start(ctx)
		}},
		{name: "promotion: postgres killed, its standby takes over", replicated: true, during: func(ctx context.Context, c *campaign) error {
			c.pause()
			return c.postgres.failOver(ctx)
		}},
		{name: "clients: disconnect during allowed calls", during: disconnectOnly},
		{name: "slack: down", during: func(_ context.Context, c *campaign) error {
			c.peers.slack.SetOutage(true)
			time.Sleep(2 * time.Second)
			c.peers.slack.SetOutage(false)
			return nil
		}},
		{name: "receivers: failing", during: func(_ context.Context, c *campaign) error {
			c.peers.broken.Store(true)
			time.Sleep(2 * time.Second)
			c.peers.broken.Store(false)
			return nil
		}},
	}
	all = slices.Concat(all, networkFaults(), failoverFaults(), outageFaults(), recoveryFaults())
	for _, point := range points {
		all = append(all, killAtPoint(point))
	}
	for _, point := range []string{"execute.claimed", "execute.begun", "execute.answered"} {
		all = append(all, suspendAtPoint(point))
	}
	return all
}

// chosen returns the faults whose names start with one of the words, or all if there are no words.
func chosen(words []string) (out []fault, err error) {
	for _, f := range faults() {
		if len(words) == 0 || slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(f.name, strings.TrimSpace(w)) }) {
			out = append(out, f)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("no fault is called %s", strings.Join(words, ", "))
	}
	return out, nil
}

// pause waits for a random time, so that the load is running.
func (c *campaign) pause() { time.Sleep(time.Duration(200+c.random.IntN(1300)) * time.Millisecond) }

func (c *campaign) kill(ctx context.Context, which ...*replica) error {
	c.pause()
	for _, r := range which {
		r.Kill()
	}
	for _, r := range which {
		if err := r.Start(ctx); err != nil {
			return err
		}
	}
	return nil
}

// zombie suspends a replica until the other has taken over, and then resumes it.
func zombie(_ context.Context, c *campaign) error {
	c.pause()
	r := c.replicas[c.random.IntN(2)]
	if err := r.Process().Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	time.Sleep(3 * lease)
	return r.Process().Signal(syscall.SIGCONT)
}

func rolling(ctx context.Context, c *campaign) error {
	c.pause()
	for _, r := range c.replicas {
		if err := r.Drain(ctx); err != nil {
			return err
		}
		if err := r.Start(ctx); err != nil {
			return err
		}
	}
	return nil
}

// killAtPoint runs a single replica, so that it must reach the crash point.
func killAtPoint(point string) fault {
	f := fault{name: "point: killed at " + point}
	f.before = func(ctx context.Context, c *campaign) error {
		for _, r := range c.replicas {
			if err := r.Drain(ctx); err != nil {
				return err
			}
		}
		return c.replicas[0].Launch("CRASH=" + point)
	}
	f.during = func(ctx context.Context, c *campaign) error {
		if !c.replicas[0].ExitsWithin(ctx, harness.StartTimeout) {
			return fmt.Errorf("the replica did not reach %s", point)
		}
		c.reached[point]++
		for _, r := range c.replicas {
			if err := r.Start(ctx); err != nil {
				return err
			}
		}
		return nil
	}
	return f
}

// suspendAtPoint suspends a replica at a crash point until the other has taken over.
func suspendAtPoint(point string) fault {
	f := fault{name: "zombie: stopped at " + point}
	f.before = func(ctx context.Context, c *campaign) error {
		for _, r := range c.replicas {
			if err := r.Drain(ctx); err != nil {
				return err
			}
		}
		return c.replicas[0].Launch("CRASH="+point, "CRASH_SIGNAL=STOP")
	}
	f.during = func(ctx context.Context, c *campaign) error {
		first := c.replicas[0].Process()
		bounded, cancel := context.WithTimeout(ctx, harness.StartTimeout)
		defer cancel()
		err := harness.Until(bounded, func() (bool, error) {
			state, err := exec.CommandContext(ctx, "ps", "-o", "state=", "-p", strconv.Itoa(first.Pid)).Output()
			return strings.HasPrefix(string(state), "T"), err
		})
		if err != nil {
			return fmt.Errorf("the replica did not reach %s: %w", point, err)
		}
		c.reached[point]++
		if err := c.replicas[1].Start(ctx); err != nil {
			return err
		}
		time.Sleep(2 * lease)
		return first.Signal(syscall.SIGCONT)
	}
	return f
}
