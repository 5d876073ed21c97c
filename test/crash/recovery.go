package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"countersign/db/dbtest"
	"countersign/test/harness"
)

// recoveredPath marks the calls around a point-in-time recovery. The database forgets them on purpose, so that fault
// checks them itself, and the other checks leave them out.
const recoveredPath = "/ok/recovered/"

// recoveredExpiry is how long the open ticket of a recovery waits for its approval.
const recoveredExpiry = 12 * time.Second

func recoveryFaults() []fault {
	recovering := func(told bool) func(context.Context, *campaign) error {
		return func(ctx context.Context, c *campaign) error { return recoverToPoint(ctx, c, told) }
	}
	return []fault{
		{name: "recovery: to a point in time, by the manual", unloaded: true, during: recovering(true)},
		{name: "recovery: to a point in time, without restore --in-place", unloaded: true, during: recovering(false)},
	}
}

// recoverToPoint recovers the database to a point in time. Calls are sent after the target. In half of the cycles, one
// replica stops at the target, so that its checkpoint file shows nothing wrong. told says that the operator tells the gate.
func recoverToPoint(ctx context.Context, c *campaign, told bool) error {
	backup, err := c.postgres.baseBackup(ctx)
	if err != nil {
		return err
	}
	first := c.random.IntN(2)
	r := &recovery{campaign: c, older: c.replicas[first], newer: c.replicas[1-first], spare: c.random.IntN(2) == 0, told: told}
	if err := r.sendAfterTarget(ctx); err != nil {
		return err
	}
	if err := c.postgres.recoverFrom(ctx, backup); err != nil {
		return err
	}
	if err := r.restart(ctx); err != nil {
		return err
	}
	if err := r.checkTickets(ctx); err != nil {
		return err
	}
	if _, err := c.checker.waitIdle(ctx, 0); err != nil {
		return err
	}
	return c.peers.forgetRecovered()
}

// recovery is the state of one point-in-time recovery.
type recovery struct {
	*campaign
	older, newer *replica
	spare        bool      // older stops at the target
	told         bool      // the operator runs restore --in-place
	expiresAt    time.Time // of open
	// open and scheduled wait at the target, and are sent after it.
	open, scheduled *caller
}

func (r *recovery) call(name, method string) *caller {
	return r.peers.newCaller(fmt.Sprintf("%s-%d", name, r.done+1), method, recoveredPath, r.newer)
}

func (r *recovery) sendAfterTarget(ctx context.Context) error {
	r.open, r.scheduled = r.call("open", http.MethodDelete), r.call("scheduled", http.MethodGet)
	send := func(name string) func() error {
		return func() error { return r.call(name, http.MethodGet).awaitCall(ctx) }
	}
	stopOlder := func() error {
		if !r.older.Running() {
			return nil
		}
		return r.older.Drain(ctx)
	}
	steps := []func() error{
		func() error {
			r.expiresAt = time.Now().Add(recoveredExpiry)
			return r.open.submit(ctx)
		},
		func() error {
			r.scheduled.notBefore = time.Now().Add(5 * time.Second)
			return r.scheduled.submit(ctx)
		},
		func() error { return r.postgres.exec(ctx, `SELECT pg_create_restore_point('`+r.postgres.point+`')`) },
		func() error { return r.open.approve(ctx) },
		func() error { return r.open.pollUntilDone(ctx) },
		func() error { return r.scheduled.pollUntilDone(ctx) },
		stopOlder, send("lost"),
		func() error { return r.newer.Drain(ctx) },
	}
	if r.spare {
		steps = slices.Insert(steps, 2, stopOlder)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// restart starts the replicas in either order, and ends the restore stop with one command, where the older file is. In half
// of the cycles, the second replica starts only after that.
func (r *recovery) restart(ctx context.Context) error {
	config := r.older.Args[slices.Index(r.older.Args, "--config")+1]
	operator := func(args ...string) error {
		_, err := harness.Output(ctx, "", r.older.Env, slices.Concat([]string{r.binary}, args, []string{"--config", config, "--reason", "recovered"})...)
		return err
	}
	first, second, stop := r.older, r.newer, "log_held"
	if r.random.IntN(2) == 0 {
		first, second = second, first
	}
	if r.told {
		if err := operator("restore", "--in-place"); err != nil {
			return err
		}
	} else if r.spare && first == r.older {
		stop = "log_unseen"
	}
	time.Sleep(time.Until(r.expiresAt)) // the first replica finds a timer that is due
	if err := errors.Join(first.Start(ctx), awaitCalls(ctx, first, stop)); err != nil {
		return err
	}
	time.Sleep(2 * time.Second) // for that timer, and for a call that looks approved
	if r.random.IntN(2) == 0 {
		if err := errors.Join(second.Start(ctx), awaitCalls(ctx, second, "log_held")); err != nil {
			return err
		}
	}
	if err := operator("audit", "continue"); err != nil {
		return err
	}
	if !second.Running() {
		if err := second.Start(ctx); err != nil {
			return err
		}
	}
	return r.awaitRecovery(ctx)
}

// checkTickets requires that neither ticket is reported as unsent.
func (r *recovery) checkTickets(ctx context.Context) error {
	if err := errors.Join(r.open.cancel(ctx), r.scheduled.pollUntilDone(ctx)); err != nil {
		return err
	}
	for _, call := range []*caller{r.open, r.scheduled} {
		got, text, err := call.askOnce(ctx, http.MethodGet, "/"+call.ticket.ID, r.peers.key, nil)
		if err != nil {
			return err
		}
		sentBeforeTarget := got.State == "succeeded" // possible on a slow machine
		if bytes.Contains(text, []byte(`"not_sent"`)) || !sentBeforeTarget && !bytes.Contains(text, []byte(`"may_have_been_made":true`)) {
			return fmt.Errorf("%s was sent after the target, and does not say so: %s", call.ticket.ID, text)
		}
	}
	return nil
}

// awaitCalls waits until /readyz reports a state of the calls.
func awaitCalls(ctx context.Context, r *replica, state string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var last []byte
	err := harness.Until(ctx, func() (bool, error) {
		if resp, err := quickClient.Get("http://" + r.Addr + "/readyz"); err == nil {
			last, _ = io.ReadAll(resp.Body)
			_ = resp.Body.Close()
		}
		return bytes.Contains(last, []byte(`"calls":"`+state+`"`)), nil
	})
	if err != nil {
		return fmt.Errorf("/readyz of %s does not say %s: %s", r.Name, state, last)
	}
	return nil
}

// forgetRecovered requires that each call around a recovery arrived once, and then removes its records.
func (l *observed) forgetRecovered() (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	recovered := func(path string) bool { return strings.Contains(path, recoveredPath) }
	tickets := make(map[string]bool)
	for _, s := range l.submissions {
		if !recovered(s.Path) {
			continue
		}
		arrived := slices.DeleteFunc(slices.Clone(l.arrivals), func(a arrival) bool { return a.Path != s.Path })
		if len(arrived) != 1 {
			err = errors.Join(err, fmt.Errorf("the upstream got %s %d times", s.Path, len(arrived)))
		}
		for id := range s.Tickets {
			tickets[id] = true
		}
	}
	l.submissions = slices.DeleteFunc(l.submissions, func(s *submission) bool { return recovered(s.Path) })
	l.arrivals = slices.DeleteFunc(l.arrivals, func(a arrival) bool { return recovered(a.Path) })
	l.readings = slices.DeleteFunc(l.readings, func(r reading) bool { return recovered(r.Path) })
	l.callbacks = slices.DeleteFunc(l.callbacks, func(c callback) bool { return tickets[c.Data.TicketID] })
	return err
}

// baseBackup copies the server into a new directory, and makes the server keep its WAL from now on.
func (p *postgres) baseBackup(ctx context.Context) (dir string, err error) {
	if err := p.set(ctx, "wal_keep_size", "1GB"); err != nil {
		return "", err
	}
	if dir, err = os.MkdirTemp(filepath.Dir(p.dir), "postgres-"); err != nil {
		return "", err
	}
	p.point = filepath.Base(dir)
	copied, err := dbtest.StartStandby(ctx, p.db, harness.PostgresConfig(dir))
	if err != nil {
		return "", err
	}
	return dir, copied.Stop(ctx)
}

// recoverFrom replaces the server with a recovery of a base backup, up to the restore point.
func (p *postgres) recoverFrom(ctx context.Context, backup string) error {
	p.end()
	recovered, err := harness.Recover(ctx, backup, p.dir, p.point)
	if err != nil {
		return err
	}
	old := p.dir
	p.dir, p.db = backup, recovered
	p.proxy.LeadTo(hostOf(p.owner()))
	return os.RemoveAll(old)
}
