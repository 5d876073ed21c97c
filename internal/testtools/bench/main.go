// Command bench measures Countersign and prints one line per figure: NAME value, then goal ok|short if it has a goal.
//
// The step "compare" runs this tree and the first release in alternating turns, and the command fails if this tree is
// too much slower. The other steps measure against pgbench in the same run, or measure latencies, and only report.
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
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"countersign/db/embedded"
	"countersign/internal/testtools/harness"
)

// options are the flags.
type options struct {
	duration time.Duration
	conns    int
	rate     int
	verbose  bool
	profile  string
	waiters  int
	only     string
	// binary is the service to measure. By default it is built from this tree.
	binary string
	// against is the build to compare it with. The default is the first release.
	against string
}

func main() {
	embedded.RunChildIfAsked()
	runPlainProxyIfAsked()
	var o options
	flag.DurationVar(&o.duration, "duration", 8*time.Second, "length of each measurement")
	flag.IntVar(&o.conns, "conns", 64, "connections of the submit load")
	flag.IntVar(&o.rate, "rate", 50, "tickets per second in the lifecycle measurement")
	flag.StringVar(&o.profile, "profile", "", "write CPU profiles of the service to this directory")
	flag.IntVar(&o.waiters, "waiters", 10_000, "concurrent long polls at one process; 0 skips that step")
	flag.StringVar(&o.only, "only", "", "run only these steps, such as submit,poll: "+strings.Join(stepNames(), ", "))
	flag.StringVar(&o.binary, "binary", "", "measure this build of countersign, such as that of another commit, instead of this tree")
	flag.StringVar(&o.against, "against", "", "compare with this build of countersign instead of the first release")
	flag.BoolVar(&o.verbose, "v", false, "show the log of the service")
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
	peers    *peers
	step     string // the current step
	started  []*process
	slower   []string // figures that missed their goal in the comparison
}

func run(ctx context.Context, o options, out io.Writer) error {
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
		if err := b.runStep(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	if len(b.slower) > 0 {
		return fmt.Errorf("too much slower than the other build: %s", strings.Join(b.slower, ", "))
	}
	return nil
}

// prepare builds the service and starts its peers.
func (b *bench) prepare(ctx context.Context) (err error) {
	if b.dir, err = harness.TempDir("bench"); err != nil {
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
	if b.peers, err = newPeers(); err != nil || b.binary != "" {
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

// startPostgres starts an empty Postgres with the schema of the measured build.
func (b *bench) startPostgres(ctx context.Context) (err error) {
	if b.postgres, err = embedded.Start(ctx, harness.PostgresConfig(b.postgresDir())); err != nil {
		return err
	}
	return harness.Migrate(ctx, b.binary, b.postgres.URL.Reveal())
}

func (b *bench) postgresDir() string { return filepath.Join(b.dir, "data") }

// postgresCPU returns the CPU time that Postgres has used, including its finished backends.
func (b *bench) postgresCPU() (total time.Duration) {
	pid, _ := harness.PostmasterPID(b.postgresDir())
	for _, p := range harness.Family(pid) {
		total += p.CPU
	}
	return total
}

// dropPostgres stops Postgres and removes its files.
func (b *bench) dropPostgres(ctx context.Context) error {
	if b.postgres == nil {
		return nil
	}
	err := b.postgres.Stop(context.WithoutCancel(ctx))
	b.postgres = nil
	return errors.Join(err, os.RemoveAll(b.postgresDir()))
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
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench") // the pattern is valid
	if len(found) > 0 {
		return found[len(found)-1], nil
	}
	path, err := exec.LookPath("pgbench")
	if err != nil {
		return "", fmt.Errorf("pgbench was not found. Install Debian's postgresql package, or set EMBEDDED_PG_BIN: %w", err)
	}
	return path, nil
}
