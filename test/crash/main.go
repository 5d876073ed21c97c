// Command crash runs two replicas of the real binary, each with its own checkpoint file, on a real Postgres under load, and in each cycle kills, stops or
// disconnects something. When all tickets have ended, it checks the invariants against the database and against what
// the callers, the upstream and the callback receiver saw.
//
//	go run ./test/crash -cycles 100
//	go run ./test/crash -seed 42 -faults kill,zombie     repeats a run
//	go run ./test/crash -faults failover -from 5a8088d   runs the faults against a release
//
// It prints a line for each cycle and a summary. If an invariant is violated, it exits 1 and keeps its directory with
// the logs, the recorded requests and the database.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"countersign/db/embedded"
	"countersign/test/harness"
)

func main() {
	embedded.RunChildIfAsked()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// options are the flags.
type options struct {
	cycles, tickets int
	seed            uint64
	faults, measure string
	from, patroni   string
	lasts, outage   time.Duration
	hold, keep      bool
}

// limit bounds a measurement.
func (o options) limit() time.Duration {
	if o.measure == "soak" {
		return measureLimit + 2*o.lasts
	}
	return measureLimit
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	var o options
	flags := flag.NewFlagSet("crash", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.IntVar(&o.cycles, "cycles", 20, "number of cycles")
	flags.IntVar(&o.tickets, "tickets", 24, "tickets submitted in each cycle")
	flags.Uint64Var(&o.seed, "seed", 0, "seed for the order and timing of faults; 0 picks a random one")
	flags.StringVar(&o.faults, "faults", "", "run only these faults, by their first word, such as kill,zombie")
	flags.StringVar(&o.measure, "measure", "", "run a scenario instead of random faults: overload, responses, previews, exhaustion, replicas or soak")
	flags.DurationVar(&o.lasts, "for", 30*time.Minute, "how long a soak lasts")
	flags.StringVar(&o.from, "from", "", "git revision to run the faults against")
	flags.StringVar(&o.patroni, "patroni", "", "run a switchover and a failover under the Patroni in this directory, instead of the other faults; not as root")
	flags.DurationVar(&o.outage, "outage", 1500*time.Millisecond, "how long a failover fault lasts before the promotion; 25s outlasts the service's timeouts")
	flags.BoolVar(&o.hold, "hold", false, "after a failure, keep the processes running until Ctrl-C")
	flags.BoolVar(&o.keep, "keep", false, "keep the directory even after a success")
	if err := flags.Parse(args); err != nil || flags.NArg() > 0 || o.outage <= 0 || (o.measure != "" && measures[o.measure] == nil) {
		flags.Usage()
		return 2
	}
	if o.seed == 0 {
		o.seed = rand.Uint64N(1_000_000) + 1
	}
	c, err := newCampaign(ctx, o, stdout)
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "crash:", err)
		return 1
	}
	defer c.end()
	began := time.Now()
	if m := measures[o.measure]; m != nil {
		measuring, cancel := context.WithTimeout(ctx, o.limit())
		err = m(c, measuring)
		cancel()
	} else {
		err = c.cycles(ctx)
		c.summarise(time.Since(began))
	}
	if err == nil && c.passed() && !c.missedGoal && !o.keep {
		c.end()
		_ = os.RemoveAll(c.dir)
		return 0
	}
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "crash:", err)
	}
	_, _ = fmt.Fprintf(stdout, "\nThe logs, recorded requests and database are in %s. To repeat this run, pass -seed %d.\n", c.dir, o.seed)
	if err == nil && c.passed() && !c.missedGoal {
		return 0
	}
	if o.hold && ctx.Err() == nil {
		_, _ = fmt.Fprintf(stdout, "The database is at %s until Ctrl-C\n", c.postgres.owner())
		<-ctx.Done()
	}
	return 1
}

// campaign is one run, with its processes and findings.
type campaign struct {
	options
	out        io.Writer
	dir        string
	random     *rand.Rand
	postgres   *postgres
	peers      *peers
	replicas   []*replica
	faultSet   []fault
	reached    map[string]int // crash points
	checker    *checker
	done       int
	binary     string
	missedGoal bool
	diskErr    error // why the database's disk cannot be filled
	// slowestRecovery is the longest time from a failover until every replica worked again.
	slowestRecovery time.Duration
}

func newCampaign(ctx context.Context, o options, out io.Writer) (c *campaign, err error) {
	c = &campaign{options: o, out: out, random: rand.New(rand.NewPCG(o.seed, 0)), reached: make(map[string]int)}
	if c.faultSet, err = chosen(strings.FieldsFunc(o.faults, func(r rune) bool { return r == ',' })); err != nil && o.measure == "" {
		return nil, err
	}
	if o.patroni != "" {
		c.faultSet = patroniFaults()
	}
	if c.dir, err = harness.TempDir("crash"); err != nil {
		return nil, err
	}
	started := c
	defer func() {
		if err != nil {
			started.end()
		}
	}()
	if c.binary, err = build(ctx, c.dir, o); err != nil {
		return nil, err
	}
	if o.measure == "exhaustion" {
		c.diskErr = mountSmallDisk(ctx, postgresDir(c.dir))
	}
	if o.patroni != "" {
		c.postgres, err = startPatroni(ctx, c.dir, o.patroni)
	} else {
		c.postgres, err = startPostgres(ctx, c.dir)
	}
	if err != nil {
		return nil, err
	}
	if c.peers, err = newPeers(ctx, c.dir); err != nil {
		return nil, err
	}
	if c.checker, err = newChecker(c.postgres, c.peers); err != nil {
		return nil, err
	}
	if o.measure != "" {
		return c, nil
	}
	return c, c.startReplicas(ctx, 2, c.postgres.login)
}

// startReplicas replaces the running replicas with a number of new ones.
func (c *campaign) startReplicas(ctx context.Context, count int, database string) error {
	for _, r := range c.replicas {
		if r.Running() {
			if err := r.Drain(ctx); err != nil {
				return err
			}
		}
	}
	c.replicas = nil
	for n := range count {
		r, err := newReplica(ctx, n+1, c.binary, c.dir, database, c.peers)
		if err != nil {
			return err
		}
		c.replicas = append(c.replicas, r)
		if err := r.Start(ctx); err != nil {
			return err
		}
	}
	c.peers.connect(c.replicas)
	return nil
}

// end stops all processes.
func (c *campaign) end() {
	for _, r := range c.replicas {
		r.Kill()
	}
	if c.postgres != nil {
		c.postgres.stop()
	}
	if c.measure == "exhaustion" && c.diskErr == nil {
		_ = exec.Command("umount", "--lazy", postgresDir(c.dir)).Run()
	}
}
