// Command bench compares this tree with the last release, and prints the table of docs/contributing/performance.md. It fails if
// a figure misses its limit beyond the noise.
//
// In each trial, both builds get a new Postgres with full durability, and take turns under the same load. This process
// plays the callers, the upstream, Slack and the callback receiver.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"countersign/db/embedded"
	"countersign/test/harness"
)

// options are the flags.
type options struct {
	turns, rate                    int
	only, binary, against, profile string
	tour                           string
	verbose                        bool
}

func main() {
	embedded.RunChildIfAsked()
	var o options
	flag.IntVar(&o.turns, "turns", 16, "turns of one second for each build, in each trial")
	flag.IntVar(&o.rate, "rate", 0, "tickets a second in the paced trials, instead of 15 without a standby and 5 with one")
	flag.StringVar(&o.only, "only", "", "run only these trials, such as paced,polls: "+strings.Join(trialNames(), ", "))
	flag.StringVar(&o.binary, "binary", "", "measure this build of countersign instead of this tree")
	flag.StringVar(&o.against, "against", "last", "compare with this release, such as 0.5.0, or with the binary at this path")
	flag.StringVar(&o.profile, "profile", "", "write CPU profiles and pg_stat_statements to this directory")
	flag.StringVar(&o.tour, "tour", "", "instead of comparing, time what users call with this many tickets, such as 1000,100000; -only is then a pattern of steps")
	flag.BoolVar(&o.verbose, "v", false, "show the log of the service")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	if o.tour != "" {
		return runTour(ctx, o)
	}
	chosen, err := choose(o.only)
	if err != nil {
		return err
	}
	if o.turns < 2 || o.rate < 0 {
		return errors.New("-turns must be at least 2, and -rate must not be negative")
	}
	dir, err := harness.TempDir("bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	binaries, err := build(ctx, o, dir)
	if err != nil {
		return fmt.Errorf("build the service: %w", err)
	}
	table := fmt.Sprintf("| figure | %s | this version | ratio | two standard errors |\n|---|---|---|---|---|\n", filepath.Base(binaries[0]))
	var missed []string
	for _, t := range chosen {
		got, err := t.run(ctx, o, binaries)
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		for _, f := range slices.Sorted(maps.Keys(got)) { // as progress, and with the figures that the table leaves out
			fmt.Fprint(os.Stderr, row{t.name + " " + string(f), f, noLimit}.format(got[f]))
		}
		for _, r := range t.rows {
			table += r.format(got[r.figure])
			if got[r.figure].misses(r.figure, r.limit) {
				missed = append(missed, fmt.Sprintf("%s (trial %s, limit %g)", r.label, t.name, r.limit))
			}
		}
	}
	fmt.Print("\n", table)
	if len(missed) > 0 {
		return fmt.Errorf("over the budget against %s: %s", filepath.Base(binaries[0]), strings.Join(missed, "; "))
	}
	return nil
}

// build returns the binary to compare with and the one to measure. It builds those that no flag gives as a path.
func build(ctx context.Context, o options, dir string) (binaries [2]string, err error) {
	binaries = [2]string{o.against, cmp.Or(o.binary, filepath.Join(dir, "countersign"))}
	if release, ok := harness.FindRelease(o.against); ok {
		binaries[0] = filepath.Join(dir, release.Version)
		if err := release.Build(ctx, binaries[0]); err != nil {
			return binaries, err
		}
	} else if _, err := exec.LookPath(o.against); err != nil {
		return binaries, fmt.Errorf("-against: %q is neither a release nor a binary. UPGRADING.md lists the releases", o.against)
	}
	if o.binary == "" {
		err = harness.Build(ctx, "", binaries[1])
	}
	return binaries, err
}

// row is a row of the table.
type row struct {
	label  string
	figure figure
	limit  float64 // see pairs.misses
}

func (r row) format(p pairs) string {
	number := func(value float64) string {
		if value < 50 {
			return fmt.Sprintf("%.3g", value)
		}
		return fmt.Sprintf("%.0f", value)
	}
	ratio, low, high := p.ratio()
	interval := ""
	if len(p) > 1 {
		interval = fmt.Sprintf("%.2f to %.2f ", low, high)
	}
	return fmt.Sprintf("| %s | %s | %s | %.2f | %s|\n", r.label, number(p.mean(0)), number(p.mean(1)), ratio, interval)
}
