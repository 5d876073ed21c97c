// Command compat checks that the working tree opens the data of every release, and keeps the interfaces of the last one.
// Run it from the root of the repository. Its arguments select releases and parts, and the default is all. A release is
// named by its version, by its commit, or as "last". The parts are:
//
//	openapi    breaking changes in openapi.yaml (oasdiff)
//	cli        commands and flags
//	config     config keys
//	views      columns of the audit views
//	metrics    names, types and labels of metrics
//	data       a database, backup, bundle and receipt that the release wrote
//	unique     invoices that the release paid under a rule with unique
//
// It prints one line for each incompatibility and exits 1 if there is any.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"countersign/db/embedded"
	"countersign/test/harness"
)

// release says which features a release has.
type release struct{ harness.Release }

// hasFeatures reports whether it has grants, budgets, batches, previews, held requests, access records and MCP.
func (r release) hasFeatures() bool { return r.AtLeast("0.2.0") }

// hasRuns reports whether it has runs, late_approval and backups.
func (r release) hasRuns() bool { return r.AtLeast("0.3.0") }

// hasLapses reports whether it records lapsed approvals and late delegates, and has the view audit.approvals.
func (r release) hasLapses() bool { return r.AtLeast("0.4.0") }

// hasUnique reports whether it has rules with unique.
func (r release) hasUnique() bool { return r.AtLeast("0.10.0") }

// hasDefaults reports whether it has default callbacks, and copies that ask.
func (r release) hasDefaults() bool { return r.AtLeast("0.12.0") }

// part is one check. It returns the incompatibilities it found, and an error if it could not finish.
type part struct {
	name  string
	check func(context.Context, *builds) ([]string, error)
	// everyRelease is set for the parts about stored data. The others compare only with the last release.
	everyRelease bool
}

var parts = []part{
	{name: "openapi", check: checkOpenAPI},
	{name: "cli", check: checkCLI},
	{name: "config", check: checkConfig},
	{name: "views", check: checkViews},
	{name: "metrics", check: checkMetrics},
	{name: "data", check: checkData, everyRelease: true},
	{name: "unique", check: checkUnique, everyRelease: true},
}

func main() {
	embedded.RunChildIfAsked()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, names []string) error {
	selectedReleases, selectedParts, err := parseArgs(names)
	if err != nil {
		return err
	}
	root, err := harness.TempDir("compat")
	if err != nil {
		return err
	}
	var failed []string
	for _, r := range selectedReleases {
		b, err := newBuilds(ctx, root, release{r})
		if err != nil {
			return errors.Join(err, os.RemoveAll(root))
		}
		for _, p := range selectedParts {
			if !p.everyRelease && r != harness.LastRelease() {
				continue
			}
			if !p.run(ctx, b) {
				failed = append(failed, r.Version+" "+p.name)
			}
		}
	}
	if len(failed) == 0 {
		return os.RemoveAll(root)
	}
	return fmt.Errorf("not compatible: %s. Binaries, databases and logs are in %s", strings.Join(failed, ", "), root)
}

// parseArgs returns the named releases and parts. If it finds none of a kind, it returns all.
func parseArgs(names []string) (selectedReleases []harness.Release, selectedParts []part, err error) {
	for _, name := range names {
		if r, ok := harness.FindRelease(name); ok {
			selectedReleases = append(selectedReleases, r)
		} else if i := slices.IndexFunc(parts, func(p part) bool { return p.name == name }); i >= 0 {
			selectedParts = append(selectedParts, parts[i])
		} else {
			return nil, nil, fmt.Errorf("%q is neither a part nor a release. UPGRADING.md lists the releases, and test/README.md the parts", name)
		}
	}
	if selectedReleases == nil {
		selectedReleases = harness.Releases
	}
	if selectedParts == nil {
		selectedParts = parts
	}
	return selectedReleases, selectedParts, nil
}

// run prints the result of the part and reports whether it passed.
func (p part) run(ctx context.Context, b *builds) bool {
	problems, err := p.check(ctx, b)
	if err != nil {
		problems = append(problems, err.Error())
	}
	for _, problem := range problems {
		fmt.Printf("FAIL %s %s: %s\n", b.release.Version, p.name, problem)
	}
	if len(problems) == 0 {
		fmt.Printf("ok   %s %s\n", b.release.Version, p.name)
	}
	return len(problems) == 0
}
