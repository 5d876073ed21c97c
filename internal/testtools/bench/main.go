// Command bench measures Countersign and prints one line per figure: NAME value, then goal ok|short if it has a goal.
//
// The step "compare" runs this tree and the release by turns, and the command fails if this tree is too much slower.
// The other steps measure against pgbench in the same run, or measure latencies, and only report.
//
// Postgres runs with full durability and the service is a separate process. This process plays the callers, the
// upstream, Slack and the callback receiver.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"countersign/db/embedded"
	"countersign/internal/testtools/harness"
)

// options are the lengths of a run.
type options struct {
	duration time.Duration
	conns    int
	rate     int
	verbose  bool
	profile  string
	waiters  int
	only     string
	// binary is the service; "": it is built from this tree.
	binary string
	// against is the build to compare it with; "": the release.
	against string
	// statements is how many of the dearest are shown; zero: none are counted.
	statements int
	// sizes are numbers of tickets at which to measure, the smallest first.
	sizes []int
}

func main() {
	embedded.RunChildIfAsked()
	runPlainProxyIfAsked()
	var o options
	flag.DurationVar(&o.duration, "duration", 8*time.Second, "length of each measurement")
	flag.IntVar(&o.conns, "conns", 64, "connections of the submit load")
	flag.IntVar(&o.rate, "rate", 50, "tickets per second in the lifecycle measurement")
	flag.StringVar(&o.profile, "profile", "", "write CPU profiles of the service to this directory")
	flag.IntVar(&o.waiters, "waiters", 10_000, "clients that wait at one process at the same time; 0: leave that out")
	flag.StringVar(&o.only, "only", "", "run these measurements alone, such as submit,poll: "+strings.Join(stepNames(), ", "))
	flag.StringVar(&o.binary, "binary", "", "measure this build of countersign, such as that of another commit, instead of this tree")
	flag.StringVar(&o.against, "against", "", "compare with this build of countersign instead of the release")
	flag.Func("tickets", "also measure with so many tickets in the database, such as 1000000,10000000 (with -only large: that alone)", func(list string) error {
		for _, word := range strings.Split(list, ",") {
			n, err := strconv.Atoi(word)
			if err != nil || n < pendingTickets {
				return fmt.Errorf("%q is no number of at least %d", word, pendingTickets)
			}
			o.sizes = append(o.sizes, n)
		}
		slices.Sort(o.sizes)
		return nil
	})
	flag.IntVar(&o.statements, "statements", 0, "also show the N statements that cost Postgres most, during submits and whole tickets")
	flag.BoolVar(&o.verbose, "v", false, "show what the parts log")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench is one run.
type bench struct {
	options
	out      io.Writer
	dir      string
	pgbench  string
	postgres *embedded.Database
	world    *world
	step     string   // the name of the one under way
	served   int      // processes started so far
	filled   int      // times that tickets were copied
	slower   []string // figures that missed their goal in the comparison
}

func run(ctx context.Context, o options, out io.Writer) error {
	level := slog.LevelError
	if o.verbose {
		level = slog.LevelInfo
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})))
	chosen, err := choose(o)
	if err != nil {
		return err
	}
	b := &bench{options: o, out: out}
	defer b.close()
	if err := b.prepare(ctx); err != nil {
		return err
	}
	for _, s := range chosen {
		if err := b.take(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	if len(b.slower) > 0 {
		return fmt.Errorf("too much slower than the build compared with: %s", strings.Join(b.slower, ", "))
	}
	return nil
}

// prepare builds the service and starts the world around it.
func (b *bench) prepare(ctx context.Context) (err error) {
	if b.dir, err = os.MkdirTemp("", "countersign-bench-"); err != nil {
		return err
	}
	if err := os.Chmod(b.dir, 0o755); err != nil {
		return err
	}
	if b.profile != "" {
		if err := os.MkdirAll(b.profile, 0o755); err != nil {
			return err
		}
	}
	if b.pgbench, err = findPgbench(); err != nil {
		return err
	}
	if b.world, err = newWorld(ctx); err != nil || b.binary != "" {
		return err
	}
	b.binary = filepath.Join(b.dir, "countersign")
	return build(ctx, "", b.binary)
}

func build(ctx context.Context, tree, binary string) error {
	if err := harness.Build(ctx, tree, binary, "-ldflags", "-s -w"); err != nil {
		return fmt.Errorf("build the service: %w", err)
	}
	return nil
}

// startPostgres starts an empty one, with the schema of the build that is measured.
func (b *bench) startPostgres(ctx context.Context) (err error) {
	preload := ""
	if b.statements > 0 {
		preload = "pg_stat_statements"
	}
	b.postgres, err = embedded.Start(ctx, embedded.Config{
		Dir: filepath.Join(b.dir, "data"), MaxConnections: 200, Throwaway: true, Preload: preload,
		Getenv: func(name string) string {
			if name == "DATABASE_URL" {
				return "" // never somebody's own database
			}
			return os.Getenv(name)
		},
	})
	if err != nil {
		return err
	}
	migrate := exec.CommandContext(ctx, b.binary, "migrate")
	migrate.Env = append(os.Environ(), "DATABASE_URL="+b.postgres.URL.Reveal())
	if said, err := migrate.CombinedOutput(); err != nil {
		return fmt.Errorf("migrate: %w: %s", err, said)
	}
	return nil
}

// dropPostgres stops it, and removes its files.
func (b *bench) dropPostgres(ctx context.Context) error {
	if b.postgres == nil {
		return nil
	}
	err := b.postgres.Stop(context.WithoutCancel(ctx))
	b.postgres = nil
	return errors.Join(err, os.RemoveAll(filepath.Join(b.dir, "data")))
}

func (b *bench) close() {
	if b.dir != "" {
		_ = os.RemoveAll(b.dir)
	}
}

// findPgbench looks where the embedded database looks for its server.
func findPgbench() (string, error) {
	if dir := os.Getenv("EMBEDDED_PG_BIN"); dir != "" {
		return filepath.Join(dir, "pgbench"), nil
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench") // the pattern is good
	if len(found) > 0 {
		return found[len(found)-1], nil
	}
	path, err := exec.LookPath("pgbench")
	if err != nil {
		return "", fmt.Errorf("pgbench is the yardstick and is not here: install Debian's postgresql package, or set EMBEDDED_PG_BIN: %w", err)
	}
	return path, nil
}
