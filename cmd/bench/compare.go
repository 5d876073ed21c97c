package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// trial is a load under which two builds are compared.
type trial struct {
	name    string
	workers bool
	probe   func(*bench, *process) probe
}

var trials = []trial{
	{"paced", true, (*bench).pacing},
	{"complete", true, (*bench).completing},
	{"submit_1", false, func(b *bench, p *process) probe { return b.submitting(p, 1) }},
	{"submit_8", false, func(b *bench, p *process) probe { return b.submitting(p, 8) }},
	{"submit", false, func(b *bench, p *process) probe { return b.submitting(p, b.conns) }},
}

// compare says what has changed since another build. Two runs one after the other cannot tell a tenth from nothing.
func (b *bench) compare(ctx context.Context) error {
	if b.against == "" {
		return nil
	}
	fmt.Fprintf(b.out, "# %-38s %10s %10s %7s  %s\n", fmt.Sprintf("%d turns each", b.turns()), "before", "now", "ratio", "95 % between")
	return b.beside(ctx, b.against, func(ctx context.Context, before *bench) error {
		for _, t := range trials {
			if err := t.run(ctx, before, b); err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
		return nil
	})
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
		probes[i] = t.probe(b, p)
	}
	got, err := byTurns(ctx, t.name, now.turns(), probes)
	for _, name := range slices.Sorted(maps.Keys(got)) {
		ratio, low, high := got[name].ratio()
		fmt.Fprintf(now.out, "%-40s %10.1f %10.1f %6.2fx  %.2f and %.2f\n", t.name+"_"+name, got[name].mean(0), got[name].mean(1), ratio, low, high)
	}
	return err
}

// pacing is a probe of whole tickets at a steady rate.
func (b *bench) pacing(p *process) probe {
	return func(ctx context.Context, label string) (figures, error) {
		postgres, service := b.postgresCPU(), processCPU(p.cmd.Process.Pid)
		s, err := b.briefly().lives(ctx, p, float64(b.rate), label)
		n := float64(len(s.whole))
		return figures{
			"decision_to_upstream_p50_ms": ms(quantile(s.decision, .5)), "answer_to_callback_p50_ms": ms(quantile(s.callback, .5)),
			"slowest_ms":      ms(quantile(s.whole, 1)),
			"postgres_cpu_ms": ms(perRequest(b.postgresCPU()-postgres, n)), "service_cpu_ms": ms(perRequest(processCPU(p.cmd.Process.Pid)-service, n)),
		}, err
	}
}

// completing is a probe of as many whole tickets as there can be.
func (b *bench) completing(p *process) probe {
	return func(ctx context.Context, label string) (figures, error) {
		lives, took, err := b.briefly().sustained(ctx, p, label)
		return figures{perSecond: float64(lives) / took.Seconds()}, err
	}
}
