package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/internal/testtools/harness"
)

// measures are the scenarios of -measure. Each prints lines of figures that end in ok or short.
var measures = map[string]func(*campaign, context.Context) error{
	"overload": (*campaign).overload, "replicas": (*campaign).compareReplicas, "upgrade": (*campaign).upgrade, "soak": (*campaign).soak,
}

const (
	// floodFactor is the rate of a flood, as a multiple of the sustainable rate.
	floodFactor = 10
	// A flood lasts floodFor, after a quiet period of quietFor.
	floodFor, quietFor = 20 * time.Second, 15 * time.Second
	// onset is the start of a flood, which is reported separately. faultFor is how long a resource is taken away.
	onset, faultFor = 2 * time.Second, 8 * time.Second
	// otherRate is how many calls a second the other caller submits.
	otherRate = 20
	// recoversWithin is how soon the service must respond as before.
	recoversWithin = 5 * time.Second
	// measureLimit bounds all measurements together, on a busy machine.
	measureLimit = 15 * time.Minute
	// maxMemory is the goal for a process, in MiB: twice the goal under a sustainable load.
	maxMemory = 320
	// openAtOnce is limits.open of the flooding caller.
	openAtOnce = 500
)

// cold is the scenario in which a new process is flooded, before its connections have planned their statements.
const cold = "cold"

// limited is the scenario in which the flooding caller has limits.submit.
const limited = "limited"

// limitedShare is that limit, as a share of the top rate. The top rate needs full batches. At a low rate a call costs
// about twice as much, so a tenth of the rate takes a fifth of the processors. The load generator and the refusals take
// another third.
const limitedShare = 0.1

// p99Goal is the most that another caller's p99 may be during a flood.
func (s scenario) p99Goal(quiet time.Duration) time.Duration {
	if s.name == limited {
		return 3 * quiet
	}
	return time.Second
}

// scenario is the load of one caller, and a fault during it.
type scenario struct {
	name   string
	method string
	limits string // of that caller; "" keeps them
	rate   float64
	lasts  time.Duration
	inject func(context.Context) (end func(), err error) // may be nil
}

// overload submits ten times the sustainable rate. It then takes away the database's connections and fills its disk.
func (c *campaign) overload(ctx context.Context) error {
	debug.SetGCPercent(1000) // garbage collection here would delay the responses that are being timed
	if err := c.startReplicas(ctx, 1, c.postgres.direct); err != nil {
		return err
	}
	rate, err := c.capacity(ctx)
	if err != nil {
		return err
	}
	beside, err := c.besideStub(ctx, floodFactor*rate)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(c.out, "one process, a caller's calls from submit to callback: %.0f/s; another caller's p99 while ten times that goes to a stub: %s\n", rate, brief(beside))
	for _, s := range []scenario{
		{cold, allowed, fmt.Sprintf("{open: %d}", openAtOnce), floodFactor * rate, floodFor, nil},
		{"flood", allowed, fmt.Sprintf("{open: %d}", openAtOnce), floodFactor * rate, floodFor, nil},
		{"waiting", waiting, fmt.Sprintf("{open: %d}", openAtOnce), floodFactor * rate, floodFor, nil},
		{limited, allowed, fmt.Sprintf("{open: %d, submit: %d/s}", openAtOnce, max(1, int(rate*limitedShare))), floodFactor * rate, floodFor, nil},
		{"connections", allowed, "", rate / 4, faultFor, c.exhaust},
		{"disk", allowed, "", rate / 4, faultFor, c.fillDisk},
	} {
		if c.faults != "" && !slices.Contains(strings.Split(c.faults, ","), s.name) {
			continue
		}
		if err := c.applyLimits(ctx, s); err != nil {
			return err
		}
		c.warmUp(ctx, s)
		if err := c.runScenario(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	if _, err := c.checker.waitIdle(ctx, 0); err != nil {
		return err
	}
	found, err := c.checker.check(ctx, time.Time{})
	c.report(len(found) == 0, "afterwards", "%d submits, violations: %d %.1000v", len(c.peers.submissions), len(found), found)
	return err
}

// applyLimits waits for earlier calls to end, and restarts the service with the limits of the scenario.
func (c *campaign) applyLimits(ctx context.Context, s scenario) error {
	if s.name == "disk" { // Postgres may restart on another port, which only the proxy follows
		return c.startReplicas(ctx, 1, c.postgres.login)
	}
	if s.limits == "" {
		return nil
	}
	if _, err := c.checker.waitIdle(ctx, 0); err != nil {
		return err
	}
	if err := c.peers.configure(s.limits); err != nil {
		return err
	}
	return c.startReplicas(ctx, 1, c.postgres.direct)
}

// warmUp sends the calls of the scenario in small bursts.
func (c *campaign) warmUp(ctx context.Context, s scenario) {
	if s.name == cold || s.inject != nil {
		return
	}
	for round := range 12 {
		c.peers.send(ctx, fmt.Sprintf("%s-before-%d", s.name, round), c.peers.key, s.method, 2000, 4*time.Millisecond)
		time.Sleep(250 * time.Millisecond)
	}
	time.Sleep(onset) // let them end, so that they do not slow the quiet period
}

// capacity measures how many calls a second complete.
func (c *campaign) capacity(ctx context.Context) (float64, error) {
	c.peers.send(ctx, "warm", c.peers.key, allowed, 100, time.Second)
	if err := c.waitForCallbacks(ctx, 100); err != nil {
		return 0, err
	}
	began, before := time.Now(), c.callbackCount()
	t := c.peers.send(ctx, "capacity", c.peers.key, allowed, 600, time.Second)
	if !t.clean() {
		return 0, fmt.Errorf("measure the capacity: %s", t)
	}
	err := c.waitForCallbacks(ctx, before+t.statuses[202])
	return float64(t.statuses[202]) / time.Since(began).Seconds(), err
}

func (c *campaign) callbackCount() int {
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	return len(c.peers.callbacks)
}

// waitForCallbacks waits until n callbacks have arrived.
func (c *campaign) waitForCallbacks(ctx context.Context, count int) error {
	return harness.Until(ctx, func() (bool, error) { return c.callbackCount() >= count, nil })
}

// runScenario runs a scenario beside another caller, and prints the responses of both.
func (c *campaign) runScenario(ctx context.Context, s scenario) (err error) {
	before, during, end := quietFor, s.lasts, func() {}
	if s.inject != nil {
		before = faultFor / 2
	}
	quiet := p99(c.peers.send(ctx, s.name+"-quiet", c.peers.otherKey, allowed, otherRate, onset+before).settled) // the baseline for this process and this minute
	if s.inject != nil {
		end, err = s.inject(ctx)
	}
	if errors.Is(err, errCannot) {
		_, _ = fmt.Fprintf(c.out, "%-12s skipped: %v\n", s.name, err)
		return nil
	}
	if err != nil {
		return err
	}
	var peak atomic.Int64
	watching, stop := context.WithCancel(ctx)
	go c.watchMemory(watching, &peak)
	done := make(chan *traffic, 1)
	go func() { done <- c.peers.send(ctx, s.name+"-other", c.peers.otherKey, allowed, otherRate, during) }()
	flood := c.peers.send(ctx, s.name, c.peers.key, s.method, s.rate, during)
	other := <-done
	end()
	recovered, err := c.recovers(ctx, s.name, quiet)
	stop()
	if err != nil {
		return err
	}
	good := flood.clean() && other.clean() && recovered <= recoversWithin && peak.Load() <= maxMemory
	if s.inject == nil { // a flood alone must not get another caller refused
		good = good && p99(other.took) <= s.p99Goal(quiet) && other.statuses[202] == len(other.took)
	} else if flood.statuses[503] == 0 {
		return errors.New("no call was refused, so the fault had no effect")
	}
	c.report(good, s.name, "rate=%.0f/s %s | other caller: %s quiet_p99=%s p99=%s after_%s=%s calls_p99=%s | recovery=%s memory=%dMiB",
		flood.rate, flood, other, brief(quiet), brief(p99(other.took)), onset, brief(p99(other.settled)), brief(p99(c.peers.calls(other))), brief(recovered), peak.Load())
	return nil
}

// recovers returns the time until five calls in a row are as fast as before.
func (c *campaign) recovers(ctx context.Context, name string, quiet time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	began, row, n := time.Now(), 0, 0
	err := harness.Until(ctx, func() (bool, error) {
		t := newTraffic("")
		defer t.conns.close()
		c.peers.sendOne(ctx, t, c.peers.otherKey, allowed, fmt.Sprintf("%s-after-%d", name, n), n)
		n++
		if row++; t.statuses[202] == 0 || t.took[0] > 2*quiet {
			row = 0
		}
		return row == 5, nil
	})
	return time.Since(began), err
}

// watchMemory records the highest resident memory of the first replica, in MiB. Without /proc it stays zero.
func (c *campaign) watchMemory(ctx context.Context, peak *atomic.Int64) {
	for ctx.Err() == nil {
		peak.Store(max(peak.Load(), int64(harness.ResidentMiB(c.replicas[0].Process().Pid))))
		time.Sleep(100 * time.Millisecond)
	}
}

// errCannot marks a scenario that this machine cannot run.
var errCannot = errors.New("not possible here")

// exhaust takes all of the database's connections, including those of the service.
func (c *campaign) exhaust(ctx context.Context) (func(), error) {
	owner, err := pgx.Connect(ctx, c.postgres.owner())
	if err != nil {
		return nil, err
	}
	holding, release := context.WithCancel(ctx)
	full, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		var held []*pgx.Conn
		for first := true; holding.Err() == nil; {
			conn, err := pgx.Connect(holding, c.postgres.direct)
			if err == nil {
				held = append(held, conn)
				continue
			}
			if first {
				first = false
				// End the service's connections. This loop takes their slots at once.
				_, _ = owner.Exec(ctx, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'countersign_service' AND application_name LIKE 'countersign%'`)
				close(full)
			}
			time.Sleep(time.Millisecond)
		}
		for _, conn := range held {
			_ = conn.Close(ctx)
		}
		_ = owner.Close(ctx)
	}()
	select {
	case <-full:
	case <-ctx.Done():
	}
	return func() { release(); <-done }, ctx.Err()
}

// mountSmallDisk mounts a tmpfs for the database, so that it can be filled. It needs root.
func mountSmallDisk(ctx context.Context, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, "mount", "-t", "tmpfs", "-o", "size=3g,mode=755", "tmpfs", dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: cannot mount a tmpfs: %s", errCannot, bytes.TrimSpace(out))
	}
	return nil
}

// fillDisk fills the database's disk. If Postgres exits, the returned function restarts it, as an operator would.
func (c *campaign) fillDisk(ctx context.Context) (func(), error) {
	if c.diskErr != nil {
		return nil, c.diskErr
	}
	ended := c.postgres.db.Done()
	path := filepath.Join(c.postgres.dir, "ballast")
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	filling, enough := context.WithCancel(ctx)
	done, block := make(chan struct{}), make([]byte, 1<<20)
	for err == nil { // this takes seconds
		_, err = file.Write(block)
	}
	go func() { // also fill the space that Postgres frees
		defer close(done)
		for filling.Err() == nil {
			if _, err := file.Write(block); err != nil {
				time.Sleep(10 * time.Millisecond)
			}
		}
	}()
	return func() {
		enough()
		<-done
		_ = file.Close()
		_ = os.Remove(path)
		select {
		case <-ended:
			_, _ = fmt.Fprintln(c.out, "Postgres exited because the disk was full. Restarting it.")
			c.postgres.end()
			if err := c.postgres.start(ctx); err != nil {
				_, _ = fmt.Fprintln(c.out, "Postgres did not restart:", err)
			}
		default:
		}
	}, nil
}
