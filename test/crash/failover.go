package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"countersign/test/harness"
)

const (
	// beforeFault is how long the clients work before a failover fault begins.
	beforeFault = 500 * time.Millisecond
	// recoversWithin is how soon the service must work again after the database accepts writes.
	recoversWithin = 15 * time.Second
)

// failoverFaults each end with the promotion of a synchronous standby. Their load comes from recording clients.
func failoverFaults() []fault {
	return []fault{
		{name: "failover: replication is cut", replicated: true, recorded: true, during: cutAndPromote},
		{name: "failover: the primary restarts during a cut", replicated: true, recorded: true, during: restartAndPromote},
		{name: "failover: the primary turns read-only", replicated: true, recorded: true, during: demoteAndPromote},
	}
}

// cutAndPromote lets commits wait for the standby. Halfway through, it begins to interrupt those waits, as a timeout or an
// administrator does. Postgres then shows their rows, which the standby never gets.
func cutAndPromote(ctx context.Context, c *campaign) error {
	time.Sleep(beforeFault)
	if err := c.postgres.cutReplication(ctx); err != nil {
		return err
	}
	time.Sleep(c.outage / 2)
	for end := time.Now().Add(c.outage / 2); time.Now().Before(end); time.Sleep(150 * time.Millisecond) {
		interrupt := []string{"pg_cancel_backend", "pg_terminate_backend"}[c.random.IntN(2)]
		if err := c.postgres.exec(ctx, `SELECT `+interrupt+`(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`); err != nil {
			return err
		}
	}
	return c.failOver(ctx)
}

// restartAndPromote restarts the primary while commits wait for the standby. Recovery makes them visible.
func restartAndPromote(ctx context.Context, c *campaign) error {
	time.Sleep(beforeFault)
	if err := c.postgres.cutReplication(ctx); err != nil {
		return err
	}
	time.Sleep(c.outage / 2)
	if c.random.IntN(2) == 0 {
		c.postgres.end()
	} else if err := c.postgres.crash(ctx); err != nil {
		return err
	}
	if err := c.postgres.start(ctx); err != nil {
		return err
	}
	time.Sleep(c.outage) // the replicas must reconnect before they can read those rows
	return c.failOver(ctx)
}

// demoteAndPromote is a switchover in which the old primary keeps its connections, and the address leads to the standby
// before its promotion.
func demoteAndPromote(ctx context.Context, c *campaign) error {
	time.Sleep(beforeFault)
	if err := c.postgres.set(ctx, "default_transaction_read_only", "on"); err != nil {
		return err
	}
	time.Sleep(c.outage / 2)
	c.postgres.proxy.LeadTo(hostOf(c.postgres.standby.owner()))
	time.Sleep(c.outage / 2)
	unnoticed := c.requireUnready(ctx, "read-only")
	old, err := c.postgres.promote(ctx)
	defer old.discard()
	if err != nil {
		return err
	}
	return errors.Join(unnoticed, c.awaitRecovery(ctx))
}

func (c *campaign) failOver(ctx context.Context) error {
	if err := c.postgres.failOver(ctx); err != nil {
		return err
	}
	return c.awaitRecovery(ctx)
}

// requireUnready waits until /readyz of every replica fails and names the cause.
func (c *campaign) requireUnready(ctx context.Context, cause string) error {
	ctx, cancel := context.WithTimeout(ctx, recoversWithin)
	defer cancel()
	for _, r := range c.replicas {
		var last string
		err := harness.Until(ctx, func() (bool, error) {
			resp, err := quickClient.Get("http://" + r.Addr + "/readyz")
			if err != nil {
				last = err.Error()
				return false, nil
			}
			defer resp.Body.Close()
			body, _ := io.ReadAll(resp.Body)
			last = fmt.Sprintf("%d %s", resp.StatusCode, body)
			return resp.StatusCode == http.StatusServiceUnavailable && strings.Contains(last, cause), nil
		})
		if err != nil {
			return fmt.Errorf("/readyz of %s does not say %q: %s", r.Name, cause, last)
		}
	}
	return nil
}

// awaitRecovery requires that every replica is ready in time, and gets a new call sent.
func (c *campaign) awaitRecovery(ctx context.Context) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, recoversWithin)
	defer cancel()
	errs := make(chan error, len(c.replicas))
	for i, r := range c.replicas {
		go func() {
			key := fmt.Sprintf("recovered-%d-%d", c.done+1, i)
			err := c.peers.newCaller(key, http.MethodGet, "/ok/", r).awaitCall(ctx)
			if err == nil {
				err = harness.Until(ctx, func() (bool, error) { return r.Ready(ctx), nil })
			}
			if err != nil {
				err = fmt.Errorf("%s does not work %s after the database accepted writes: %w", r.Name, recoversWithin, err)
			}
			errs <- err
		}()
	}
	var failed error
	for range c.replicas {
		failed = errors.Join(failed, <-errs)
	}
	c.slowestRecovery = max(c.slowestRecovery, time.Since(began))
	return failed
}
