package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"countersign/internal/testtools/harness"
)

// The goals of the comparison, as ratios of this tree to the other build.
const (
	minRate    = 0.85
	maxLatency = 1.2
)

const decisionMS = "decision_to_upstream_p50_ms"

// trial is a load under which two builds are compared.
type trial struct {
	name    string
	workers bool
	// tickets is how many pending tickets exist before the trial.
	tickets int
	probe   func(b *bench, p *process, tickets []string) probe
	// guarded is the figure that has a goal, if any.
	guarded string
}

var trials = []trial{
	{name: "paced", workers: true, guarded: decisionMS, probe: func(b *bench, p *process, _ []string) probe { return b.pacing(p) }},
	{name: "complete", workers: true, guarded: perSecond, probe: func(b *bench, p *process, _ []string) probe { return b.completing(p) }},
	{name: "poll", tickets: polledTickets, guarded: perSecond, probe: (*bench).reading},
	{name: "submit_1", probe: func(b *bench, p *process, _ []string) probe { return b.submitting(p, 1) }},
	{name: "submit", guarded: perSecond, probe: func(b *bench, p *process, _ []string) probe { return b.submitting(p, b.conns) }},
}

// compare measures this tree and another build in alternating turns. Separate runs on a shared machine cannot resolve
// a difference of a tenth.
func (b *bench) compare(ctx context.Context) error {
	other, err := b.otherBuild(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, "# %-38s %10s %10s %7s  %s\n", fmt.Sprintf("%d turns each", b.turns()), "before", "now", "ratio", "95% interval")
	return b.beside(ctx, other, func(ctx context.Context, before *bench) error {
		for _, t := range trials {
			if err := t.run(ctx, before, b); err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
		return nil
	})
}

// otherBuild returns the binary that -against names, or builds the release.
func (b *bench) otherBuild(ctx context.Context) (string, error) {
	if b.against != "" {
		return b.against, nil
	}
	tree, err := harness.Checkout(ctx, harness.FirstRelease)
	if err != nil {
		return "", err
	}
	binary := filepath.Join(b.dir, "released")
	return binary, build(ctx, tree, binary)
}

func (t trial) run(ctx context.Context, before, now *bench) (err error) {
	var probes [2]probe
	for i, b := range []*bench{before, now} {
		p, failed := b.serve(ctx, t.workers)
		if failed != nil {
			return failed
		}
		stop := b.startApproving(ctx, p)
		defer func() { // both run until the trial is over
			stop()
			err = errors.Join(err, p.stop())
		}()
		tickets, failed := b.openMany(ctx, p, t.tickets)
		if failed != nil {
			return failed
		}
		probes[i] = t.probe(b, p, tickets)
	}
	got, err := byTurns(ctx, t.name, now.turns(), probes)
	for _, figure := range slices.Sorted(maps.Keys(got)) {
		name, goal := t.name+"_"+figure, ""
		ratio, low, high := got[figure].ratio()
		if figure == t.guarded {
			goal = now.guard(name, figure, ratio)
		}
		fmt.Fprintf(now.out, "%-40s %10.1f %10.1f %6.2fx  %.2f to %.2f%s\n", name, got[figure].mean(0), got[figure].mean(1), ratio, low, high, goal)
	}
	return err
}

// guard returns the goal and the verdict for a ratio, and records a miss.
func (b *bench) guard(name, figure string, ratio float64) string {
	goal, met := fmt.Sprintf("  <=%.2fx", maxLatency), ratio <= maxLatency
	if figure == perSecond {
		goal, met = fmt.Sprintf("  >=%.2fx", minRate), ratio >= minRate
	}
	if met {
		return goal + " ok"
	}
	b.slower = append(b.slower, name)
	return goal + " short"
}

// pacing is a probe of whole tickets at a steady rate.
func (b *bench) pacing(p *process) probe {
	return func(ctx context.Context, label string) (figures, error) {
		postgres, service := b.postgresCPU(), p.cpu()
		s, err := b.briefly().wholeTickets(ctx, p, float64(b.rate), label)
		n := float64(len(s.whole))
		return figures{
			decisionMS: ms(quantile(s.decision, .5)), "response_to_callback_p50_ms": ms(quantile(s.callback, .5)),
			"slowest_ms":      ms(quantile(s.whole, 1)),
			"postgres_cpu_ms": ms(perRequest(b.postgresCPU()-postgres, n)), "service_cpu_ms": ms(perRequest(p.cpu()-service, n)),
		}, err
	}
}

// completing is a probe of whole tickets at the top rate.
func (b *bench) completing(p *process) probe {
	return func(ctx context.Context, label string) (figures, error) {
		completed, took, err := b.briefly().sustained(ctx, p, label)
		return figures{perSecond: float64(completed) / took.Seconds()}, err
	}
}
