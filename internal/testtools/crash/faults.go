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

	"countersign/internal/testtools/harness"
)

// fault is something that happens to a running system. before, if there is one, prepares it while nothing
// is going on; during strikes under load, and returns when everything runs again.
type fault struct {
	name   string
	before func(ctx context.Context, c *campaign) error
	during func(ctx context.Context, c *campaign) error
}

// points are the lines at which a build for fault injection can be told to die.
var points = []string{
	"execute.claimed", "execute.credentials", "execute.begun", "execute.answered", "execute.recorded",
	"deliver.claimed", "deliver.sent", "outbox.claimed", "outbox.posted", "outbox.recorded", "card.updated",
}

func faults() []fault {
	all := []fault{
		{name: "kill: one replica", during: func(ctx context.Context, c *campaign) error { return c.killed(ctx, c.replicas[c.random.IntN(2)]) }},
		{name: "kill: both replicas", during: func(ctx context.Context, c *campaign) error { return c.killed(ctx, c.replicas...) }},
		{name: "zombie: stopped for longer than its lease", during: zombie},
		{name: "rolling: restart of both replicas", during: rolling},
		{name: "postgres: killed", during: func(ctx context.Context, c *campaign) error {
			c.moment()
			if err := c.postgres.crash(ctx); err != nil {
				return err
			}
			return c.postgres.start(ctx)
		}},
		{name: "postgres: restarted", during: func(ctx context.Context, c *campaign) error {
			c.moment()
			c.postgres.stop()
			return c.postgres.start(ctx)
		}},
		{name: "promotion: postgres killed, its standby takes over", before: func(ctx context.Context, c *campaign) error { return c.postgres.follow(ctx) }, during: func(ctx context.Context, c *campaign) error {
			c.moment()
			return c.postgres.failOver(ctx)
		}},
		{name: "slack: away", during: func(_ context.Context, c *campaign) error {
			c.world.slack.SetOutage(true)
			time.Sleep(2 * time.Second)
			c.world.slack.SetOutage(false)
			return nil
		}},
		{name: "receivers: failing", during: func(_ context.Context, c *campaign) error {
			c.world.broken.Store(true)
			time.Sleep(2 * time.Second)
			c.world.broken.Store(false)
			return nil
		}},
	}
	all = append(all, networkFaults()...)
	for _, point := range points {
		all = append(all, dying(point))
	}
	for _, point := range []string{"execute.claimed", "execute.begun", "execute.answered"} {
		all = append(all, stopping(point))
	}
	return all
}

// chosen returns the faults whose names begin with one of the words; all when there is none.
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

// moment waits until the load is under way, for how long is drawn.
func (c *campaign) moment() { time.Sleep(time.Duration(200+c.random.IntN(1300)) * time.Millisecond) }

func (c *campaign) killed(ctx context.Context, which ...*replica) error {
	c.moment()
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

// zombie stops a replica until the other has taken over, and lets it go on then.
func zombie(_ context.Context, c *campaign) error {
	c.moment()
	r := c.replicas[c.random.IntN(2)]
	if err := r.Process().Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	time.Sleep(3 * lease)
	return r.Process().Signal(syscall.SIGCONT)
}

func rolling(ctx context.Context, c *campaign) error {
	c.moment()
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

// dying has the only replica there is die at a point, so that it must come to it.
func dying(point string) fault {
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
			return fmt.Errorf("nobody has come to %s", point)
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

// stopping has a replica stop at a point until the other has taken over.
func stopping(point string) fault {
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
			return fmt.Errorf("nobody has come to %s: %w", point, err)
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
