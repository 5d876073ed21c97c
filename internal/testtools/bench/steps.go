package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// step is a measurement that can be run alone.
type step struct {
	name string
	run  func(*bench, context.Context) error
}

var steps = []step{
	{"compare", (*bench).compare},
	{"start", (*bench).sizeAndStart},
	{"lifecycle", (*bench).lifecycle},
	{"poll", (*bench).polling},
	{"waiters", (*bench).waiting},
	{"submit", (*bench).yardstickAndSubmit},
	{"workers", (*bench).withWorkers},
	{"proxy", (*bench).proxying},
	{"log", (*bench).auditLog},
	{"large", (*bench).large},
}

func stepNames() (names []string) {
	for _, s := range steps {
		names = append(names, s.name)
	}
	return names
}

// choose lists the steps that were asked for.
func choose(o options) (chosen []step, err error) {
	if o.only == "" {
		return steps, nil
	}
	for name := range strings.SplitSeq(o.only, ",") {
		at := slices.Index(stepNames(), name)
		if at < 0 {
			return nil, fmt.Errorf("-only: there is no measurement %q, but %s", name, strings.Join(stepNames(), ", "))
		}
		chosen = append(chosen, steps[at])
	}
	return chosen, nil
}

// take runs a step on a Postgres of its own. On a shared one it would pay for what the steps before it have left: events whose
// signatures nobody has checked, cards that are owed, a checkpoint that is due.
func (b *bench) take(ctx context.Context, s step) (err error) {
	ctx, end := context.WithCancel(ctx) // of the processes that a step which fails leaves behind
	defer end()
	defer func() { err = errors.Join(err, b.dropPostgres(ctx)) }()
	if err := b.startPostgres(ctx); err != nil {
		return err
	}
	b.step = s.name
	return s.run(b, ctx)
}

// warmFor is how long a load runs before it is measured.
const warmFor = 2 * time.Second

// warming is the same run with measurements that are short and say nothing. A process that has just started opens its connections
// and has its statements planned; pgbench, too, does not count its connecting.
func (b *bench) warming() *bench {
	short := *b
	short.duration, short.out = warmFor, io.Discard
	return &short
}
