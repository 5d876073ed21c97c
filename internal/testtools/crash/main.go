// Command crash does to Countersign what can happen to it: it builds the real program, runs two replicas
// of it on a real Postgres, gives them work, and in every cycle kills, stops or cuts off something. When all
// has come to rest it holds the database and what the world outside has seen against what must always be true.
//
//	go run ./internal/testtools/crash -cycles 100
//	go run ./internal/testtools/crash -seed 42 -faults kill,zombie     the same faults at the same places again
//
// It prints a line for each cycle and one in the end, and exits 0 only when nothing was broken. Otherwise
// it leaves its directory, with logs, ledgers and the database.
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
)

func main() {
	embedded.RunChildIfAsked()
	if len(os.Args) == 3 && os.Args[1] == stubCommand {
		_, _ = fmt.Fprintln(os.Stderr, "crash:", serveStub(os.Args[2]))
		os.Exit(1)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// options are what the command line says.
type options struct {
	cycles, tickets int
	seed            uint64
	faults, measure string
	from            string
	lasts           time.Duration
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
	flags.IntVar(&o.cycles, "cycles", 20, "how many cycles")
	flags.IntVar(&o.tickets, "tickets", 24, "tickets submitted in each")
	flags.Uint64Var(&o.seed, "seed", 0, "draws the faults; 0: another one each time")
	flags.StringVar(&o.faults, "faults", "", "only these, by the first word that is printed, such as kill,zombie, or of overload flood,disk")
	flags.StringVar(&o.measure, "measure", "", "no faults at random, but figures: overload, replicas, upgrade or soak")
	flags.DurationVar(&o.lasts, "for", 30*time.Minute, "how long a soak lasts")
	flags.StringVar(&o.from, "from", "", "the git revision that upgrade begins with; without it the last one before the newest migration")
	flags.BoolVar(&o.hold, "hold", false, "when something is broken, keep everything running until Ctrl-C")
	flags.BoolVar(&o.keep, "keep", false, "leave the directory in any case")
	if err := flags.Parse(args); err != nil || flags.NArg() > 0 || (o.measure != "" && measures[o.measure] == nil) {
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
	if err == nil && c.sound() && !c.short && !o.keep {
		c.end()
		_ = os.RemoveAll(c.dir)
		return 0
	}
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "crash:", err)
	}
	_, _ = fmt.Fprintf(stdout, "\nlogs, ledgers and database are in %s; once more: -seed %d\n", c.dir, o.seed)
	if err == nil && c.sound() && !c.short {
		return 0
	}
	if o.hold && ctx.Err() == nil {
		_, _ = fmt.Fprintf(stdout, "the database is at %s until Ctrl-C\n", c.postgres.owner())
		<-ctx.Done()
	}
	return 1
}

// campaign is everything that runs, and what was found.
type campaign struct {
	options
	out      io.Writer
	dir      string
	random   *rand.Rand
	postgres *postgres
	world    *world
	replicas []*replica
	faultSet []fault
	reached  map[string]int // crash points
	judge    *judge
	done     int
	binary   string
	older    string // the binary that is upgraded from
	short    bool   // a goal was missed
	cramped  error  // why the database's disk cannot be filled
}

func newCampaign(ctx context.Context, o options, out io.Writer) (c *campaign, err error) {
	c = &campaign{options: o, out: out, random: rand.New(rand.NewPCG(o.seed, 0)), reached: make(map[string]int)}
	if c.faultSet, err = chosen(strings.FieldsFunc(o.faults, func(r rune) bool { return r == ',' })); err != nil && o.measure == "" {
		return nil, err
	}
	if c.dir, err = os.MkdirTemp("", "countersign-crash-"); err != nil {
		return nil, err
	}
	if err := os.Chmod(c.dir, 0o711); err != nil { // the account of the database must be able to enter
		return nil, err
	}
	begun := c
	defer func() {
		if err != nil {
			begun.end()
		}
	}()
	if c.binary, err = build(ctx, c.dir, o.measure == ""); err != nil {
		return nil, err
	}
	if o.measure == "overload" {
		c.cramped = small(ctx, postgresDir(c.dir))
	}
	if o.measure == "upgrade" {
		if err := c.buildOlder(ctx); err != nil {
			return nil, err
		}
	}
	if c.postgres, err = startPostgres(ctx, c.dir, c.migrate); err != nil {
		return nil, err
	}
	if c.world, err = newWorld(ctx, c.dir, c.older != ""); err != nil {
		return nil, err
	}
	if c.judge, err = newJudge(ctx, c.postgres, c.world); err != nil {
		return nil, err
	}
	if o.measure != "" {
		return c, nil
	}
	return c, c.enlist(ctx, 2, c.postgres.login)
}

// enlist starts so many replicas, in place of those that there are.
func (c *campaign) enlist(ctx context.Context, many int, database string) error {
	for _, r := range c.replicas {
		if r.Running() {
			if err := r.Drain(ctx); err != nil {
				return err
			}
		}
	}
	c.replicas = nil
	for n := range many {
		r, err := newReplica(ctx, n+1, c.binary, c.dir, database, c.world)
		if err != nil {
			return err
		}
		c.replicas = append(c.replicas, r)
		if err := r.Start(ctx); err != nil {
			return err
		}
	}
	c.world.knows(c.replicas)
	return nil
}

// end stops what runs, whatever state it is in.
func (c *campaign) end() {
	for _, r := range c.replicas {
		r.Kill()
	}
	if c.postgres != nil {
		c.postgres.stop()
	}
	if c.measure == "overload" && c.cramped == nil {
		_ = exec.Command("umount", "--lazy", postgresDir(c.dir)).Run()
	}
}
