package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"countersign/test/harness"
)

const (
	// frozenFor lets every connection of the replicas become overdue before the promotion.
	frozenFor = 8 * time.Second
	// absentFor outlasts the service's timeouts for a commit.
	absentFor = 30 * time.Second
	// defaultLease is the lease of a released build.
	defaultLease = "CRASH_LEASE=10s"
)

// outageFaults last longer than the service's timeouts. No replica dies, so every outcome must be known.
func outageFaults() []fault {
	return []fault{
		{
			name: "frozen: the first of two hosts is stopped", replicated: true, recorded: true, during: freezeAndPromote, after: restartReplicas,
			before: func(ctx context.Context, c *campaign) error {
				return c.restartWith(ctx, defaultLease, "DATABASE_URL="+c.postgres.bothHosts())
			},
		},
		{
			name: "absence: the standby is away for 30 s", replicated: true, recorded: true, during: absentStandby, after: restartReplicas,
			before: func(ctx context.Context, c *campaign) error { return c.restartWith(ctx, defaultLease) },
		},
	}
}

// restartWith restarts the replicas with further environment variables.
func (c *campaign) restartWith(ctx context.Context, env ...string) error {
	for _, r := range c.replicas {
		if err := r.Drain(ctx); err != nil {
			return err
		}
		usual := r.Env
		r.Env = slices.Concat(usual, env)
		err := r.Start(ctx)
		r.Env = usual
		if err != nil {
			return err
		}
	}
	return nil
}

func restartReplicas(ctx context.Context, c *campaign) error { return c.restartWith(ctx) }

// bothHosts returns the service's URL for the primary and its standby, as the manual writes it.
func (p *postgres) bothHosts() string {
	return strings.Replace(p.direct, hostOf(p.direct), hostOf(p.owner())+","+hostOf(p.standby.owner()), 1) + "&target_session_attrs=read-write"
}

// freezeAndPromote stops all processes of the primary. Its port still accepts connections, and nothing responds.
func freezeAndPromote(ctx context.Context, c *campaign) error {
	pid, err := harness.PostmasterPID(c.postgres.dir)
	if err != nil {
		return err
	}
	var frozen []harness.Process
	var old *postgres
	defer func() {
		signalAll(frozen, syscall.SIGKILL)
		if old != nil {
			old.killed = old.db
			old.discard()
		}
	}()
	return c.whileCallsStart(ctx, func() error {
		_ = syscall.Kill(pid, syscall.SIGSTOP) // first, so that it starts no further process
		frozen = harness.Family(pid)
		signalAll(frozen, syscall.SIGSTOP)
		time.Sleep(frozenFor)
		if old, err = c.postgres.promote(ctx); err != nil {
			return err
		}
		return c.awaitRecovery(ctx)
	})
}

func signalAll(processes []harness.Process, signal syscall.Signal) {
	for _, p := range processes {
		_ = syscall.Kill(p.PID, signal) // it may have exited
	}
}

func absentStandby(ctx context.Context, c *campaign) error {
	return c.whileCallsStart(ctx, func() error {
		if err := c.postgres.cutReplication(ctx); err != nil {
			return err
		}
		time.Sleep(absentFor)
		c.postgres.standby.discard()
		if err := c.postgres.attachStandby(ctx); err != nil {
			return err
		}
		return c.awaitRecovery(ctx)
	})
}

// whileCallsStart injects a fault into a stream of allowed calls, so that it hits the commits of some send intents. Each
// of those calls must succeed.
func (c *campaign) whileCallsStart(ctx context.Context, inject func() error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var calls errgroup.Group
	for n := range 40 {
		calls.Go(func() error {
			time.Sleep(time.Duration(n) * beforeFault / 30)
			call := c.peers.newCaller(fmt.Sprintf("starting-%d-%d", c.done+1, n), http.MethodGet, "/ok/", c.replicas...)
			if err := call.awaitCall(ctx); err != nil {
				return err
			}
			r, err := call.poll(ctx)
			if err == nil && r.State != "succeeded" {
				err = fmt.Errorf("%s is %s, although no replica died", r.Ticket, r.State)
			}
			return err
		})
	}
	time.Sleep(beforeFault)
	if err := inject(); err != nil {
		cancel()
		return errors.Join(err, calls.Wait())
	}
	return calls.Wait()
}
