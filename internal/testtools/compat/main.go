// Command compat checks that the working tree is compatible with the last release. Run it from the
// root of the repository, with the names of the parts to run, or with none to run all:
//
//	api        exported Go names (apidiff)
//	openapi    breaking changes in openapi.yaml (oasdiff)
//	cli        commands and flags
//	config     config keys
//	views      columns of the audit views
//	metrics    names, types and labels of metrics
//	data       a database, bundle and receipt that the release wrote
//
// It prints one line for each incompatibility and exits 1 if there is any.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"countersign/db/embedded"
	"countersign/internal/testtools/harness"
)

// release is the commit that the working tree must stay compatible with.
const release = harness.Release

// part is one check. It returns the incompatibilities it found, and an error if it could not finish.
type part struct {
	name  string
	check func(context.Context, *builds) ([]string, error)
}

var parts = []part{
	{"api", checkGoAPI},
	{"openapi", checkOpenAPI},
	{"cli", checkCLI},
	{"config", checkConfig},
	{"views", checkViews},
	{"metrics", checkMetrics},
	{"data", checkData},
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
	selected, err := selectParts(names)
	if err != nil {
		return err
	}
	b, err := newBuilds(ctx)
	if err != nil {
		return err
	}
	var failed []string
	for _, p := range selected {
		if !p.run(ctx, b) {
			failed = append(failed, p.name)
		}
	}
	if len(failed) == 0 {
		return os.RemoveAll(b.dir)
	}
	if os.Remove(b.dir) != nil { // it is not empty
		fmt.Printf("Binaries, databases and logs are in %s\n", b.dir)
	}
	return fmt.Errorf("not compatible with release %s: %v", release, failed)
}

func selectParts(names []string) ([]part, error) {
	if len(names) == 0 {
		return parts, nil
	}
	var known []string
	for _, p := range parts {
		known = append(known, p.name)
	}
	var selected []part
	for _, name := range names {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("unknown part %q. Choose from %v", name, known)
		}
		selected = append(selected, parts[i])
	}
	return selected, nil
}

// run prints the result of the part and reports whether it passed.
func (p part) run(ctx context.Context, b *builds) bool {
	problems, err := p.check(ctx, b)
	if err != nil {
		problems = append(problems, err.Error())
	}
	for _, problem := range problems {
		fmt.Printf("FAIL %s: %s\n", p.name, problem)
	}
	if len(problems) == 0 {
		fmt.Printf("ok   %s\n", p.name)
	}
	return len(problems) == 0
}
