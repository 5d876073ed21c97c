package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/internal/testtools/harness"
)

// measures are what -measure runs in place of faults. Each prints a line for each scenario, with its figures and ok
// or short.
var measures = map[string]func(*campaign, context.Context) error{
	"overload": (*campaign).overload, "replicas": (*campaign).compareReplicas, "upgrade": (*campaign).upgrade, "soak": (*campaign).soak,
}

const (
	// times is by how much the rate that can be kept up is exceeded.
	times = 10
	// overFor is how long, quietFor how long nothing is wrong before.
	overFor, quietFor = 20 * time.Second, 15 * time.Second
	// onset is the beginning of that, of which it is told apart how it went; strikeFor is how long something is taken away.
	onset, strikeFor = 2 * time.Second, 8 * time.Second
	// calmRate is how many calls a second the other caller submits.
	calmRate = 20
	// recoversWithin is how soon the service has to answer as before.
	recoversWithin = 5 * time.Second
	// measureLimit bounds all measurements together, on a busy machine.
	measureLimit = 15 * time.Minute
	// mostMemory is what a process may take, in MiB: twice what it may under a load that it keeps up.
	mostMemory = 320
	// openAtOnce is how many tickets the caller that sends so much may have.
	openAtOnce = 500
)

// cold is the scenario in which the flood is the first that a new process sees of its caller: most of its connections to the database
// have yet to plan their statements.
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

// scenario is what one caller sends, and what strikes meanwhile.
type scenario struct {
	name   string
	method string
	limits string // of that caller; "": as before
	rate   float64
	lasts  time.Duration
	strike func(context.Context) (end func(), err error) // nil: nothing
}

// overload submits ten times what the service can keep up, and takes the database's connections and its disk away.
func (c *campaign) overload(ctx context.Context) error {
	debug.SetGCPercent(1000) // while this process collects it holds up the answers that it is timing
	if err := c.enlist(ctx, 1, c.postgres.direct); err != nil {
		return err
	}
	rate, err := c.capacity(ctx)
	if err != nil {
		return err
	}
	beside, err := c.besideStub(ctx, times*rate)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(c.out, "one process, a caller's calls from submit to callback: %.0f/s; another caller's p99 while ten times that goes to a stub: %s\n", rate, brief(beside))
	for _, s := range []scenario{
		{cold, allowed, fmt.Sprintf("{open: %d}", openAtOnce), times * rate, overFor, nil},
		{"flood", allowed, fmt.Sprintf("{open: %d}", openAtOnce), times * rate, overFor, nil},
		{"waiting", waiting, fmt.Sprintf("{open: %d}", openAtOnce), times * rate, overFor, nil},
		{limited, allowed, fmt.Sprintf("{open: %d, submit: %d/s}", openAtOnce, max(1, int(rate*limitedShare))), times * rate, overFor, nil},
		{"connections", allowed, "", rate / 4, strikeFor, c.exhaust},
		{"disk", allowed, "", rate / 4, strikeFor, c.fillDisk},
	} {
		if c.faults != "" && !slices.Contains(strings.Split(c.faults, ","), s.name) {
			continue
		}
		if err := c.limit(ctx, s); err != nil {
			return err
		}
		c.accustom(ctx, s)
		if err := c.under(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	if _, err := c.judge.rest(ctx, 0); err != nil {
		return err
	}
	found, err := c.judge.look(ctx, time.Time{})
	c.say(len(found) == 0, "afterwards", "%d submits, broken promises: %d %.1000v", len(c.world.submissions), len(found), found)
	return err
}

// limit starts the service anew with other limits for the caller that sends much, once what it has sent is done.
func (c *campaign) limit(ctx context.Context, s scenario) error {
	if s.name == "disk" { // Postgres may end of it, and has another port afterwards, which the proxy follows
		return c.enlist(ctx, 1, c.postgres.login)
	}
	if s.limits == "" {
		return nil
	}
	if _, err := c.judge.rest(ctx, 0); err != nil {
		return err
	}
	if err := c.world.configure(s.limits); err != nil {
		return err
	}
	return c.enlist(ctx, 1, c.postgres.direct)
}

// accustom has a caller do, a few at a time, what it is going to do too much of.
func (c *campaign) accustom(ctx context.Context, s scenario) {
	if s.name == cold || s.strike != nil {
		return
	}
	for round := range 12 {
		c.world.send(ctx, fmt.Sprintf("%s-before-%d", s.name, round), c.world.key, s.method, 2000, 4*time.Millisecond)
		time.Sleep(250 * time.Millisecond)
	}
	time.Sleep(onset) // until those have ended, or they would make what is called quiet slower
}

// capacity measures how many calls a second come to their end.
func (c *campaign) capacity(ctx context.Context) (float64, error) {
	c.world.send(ctx, "warm", c.world.key, allowed, 100, time.Second)
	if err := c.callbacks(ctx, 100); err != nil {
		return 0, err
	}
	began, before := time.Now(), c.told()
	t := c.world.send(ctx, "capacity", c.world.key, allowed, 600, time.Second)
	if !t.clean() {
		return 0, fmt.Errorf("at the start: %s", t)
	}
	err := c.callbacks(ctx, before+t.answers[202])
	return float64(t.answers[202]) / time.Since(began).Seconds(), err
}

func (c *campaign) told() int {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	return len(c.world.callbacks)
}

// callbacks waits until so many have come.
func (c *campaign) callbacks(ctx context.Context, many int) error {
	return harness.Until(ctx, func() (bool, error) { return c.told() >= many, nil })
}

// under lets one caller send at a rate while something strikes, and says how all are answered.
func (c *campaign) under(ctx context.Context, s scenario) (err error) {
	before, during, end := quietFor, s.lasts, func() {}
	if s.strike != nil {
		before = strikeFor / 2
	}
	quiet := p99(c.world.send(ctx, s.name+"-quiet", c.world.calm, allowed, calmRate, onset+before).settled) // of this process, and this minute
	if s.strike != nil {
		end, err = s.strike(ctx)
	}
	if errors.Is(err, errCannot) {
		_, _ = fmt.Fprintf(c.out, "%-12s skipped: %v\n", s.name, err)
		return nil
	}
	if err != nil {
		return err
	}
	var most atomic.Int64
	watching, stop := context.WithCancel(ctx)
	go c.watchMemory(watching, &most)
	calm := make(chan *traffic, 1)
	go func() { calm <- c.world.send(ctx, s.name+"-calm", c.world.calm, allowed, calmRate, during) }()
	crowded := c.world.send(ctx, s.name, c.world.key, s.method, s.rate, during)
	other := <-calm
	end()
	recovered, err := c.recovers(ctx, s.name, quiet)
	stop()
	if err != nil {
		return err
	}
	good := crowded.clean() && other.clean() && recovered <= recoversWithin && most.Load() <= mostMemory
	if s.strike == nil { // a flood alone must not get another caller refused
		good = good && p99(other.took) <= s.p99Goal(quiet) && other.answers[202] == len(other.took)
	} else if crowded.answers[503] == 0 {
		return errors.New("nobody was refused: what was to be taken away was not missed, and nothing is shown")
	}
	c.say(good, s.name, "rate=%.0f/s %s | other caller: %s quiet_p99=%s p99=%s after_%s=%s calls_p99=%s | recovery=%s memory=%dMiB",
		crowded.rate, crowded, other, brief(quiet), brief(p99(other.took)), onset, brief(p99(other.settled)), brief(p99(c.world.calls(other))), brief(recovered), most.Load())
	return nil
}

// recovers returns how long it takes until five calls in a row are answered as before.
func (c *campaign) recovers(ctx context.Context, name string, quiet time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	began, row, n := time.Now(), 0, 0
	err := harness.Until(ctx, func() (bool, error) {
		t := newTraffic("")
		defer t.wires.close()
		c.world.sendOne(ctx, t, c.world.calm, allowed, fmt.Sprintf("%s-after-%d", name, n), n)
		n++
		if row++; t.answers[202] == 0 || t.took[0] > 2*quiet {
			row = 0
		}
		return row == 5, nil
	})
	return time.Since(began), err
}

var resident = regexp.MustCompile(`VmRSS:\s+(\d+) kB`)

// watchMemory notes the most that the first replica takes, in MiB. Where there is no /proc it notes nothing.
func (c *campaign) watchMemory(ctx context.Context, most *atomic.Int64) {
	for ctx.Err() == nil {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.replicas[0].Process().Pid))
		if m := resident.FindSubmatch(text); m != nil {
			kib, _ := strconv.ParseInt(string(m[1]), 10, 64)
			most.Store(max(most.Load(), kib>>10))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// errCannot is of what this machine does not allow.
var errCannot = errors.New("not possible here")

// exhaust takes every connection that the database has, also those of the service.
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
				// Those of the service, whose places are taken at once.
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

// small mounts a file system that can be filled where the database will be. It lies in memory; only root may.
func small(ctx context.Context, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, "mount", "-t", "tmpfs", "-o", "size=3g,mode=755", "tmpfs", dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: no small file system can be mounted: %s", errCannot, bytes.TrimSpace(out))
	}
	return nil
}

// fillDisk leaves the database no room at all. Afterwards it is started again, as whoever looks after it would, if it
// has ended.
func (c *campaign) fillDisk(ctx context.Context) (func(), error) {
	if c.cramped != nil {
		return nil, c.cramped
	}
	ended := c.postgres.db.Done() // only from now on is it waited for
	path := filepath.Join(c.postgres.dir, "ballast")
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	filling, enough := context.WithCancel(ctx)
	done, block := make(chan struct{}), make([]byte, 1<<20)
	for err == nil { // which takes seconds
		_, err = file.Write(block)
	}
	go func() { // also what others let go of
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
			_, _ = fmt.Fprintln(c.out, "Postgres has ended for want of room, and is started again")
			c.postgres.end()
			if err := c.postgres.start(ctx); err != nil {
				_, _ = fmt.Fprintln(c.out, "the database does not start again:", err)
			}
		default:
		}
	}, nil
}
