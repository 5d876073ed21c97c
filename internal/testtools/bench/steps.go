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
	{"submit", (*bench).withoutWorkers},
	{"workers", (*bench).withWorkers},
	{"proxy", (*bench).proxying},
	{"log", (*bench).auditLog},
}

func stepNames() (names []string) {
	for _, s := range steps {
		names = append(names, s.name)
	}
	return names
}

// choose returns the steps that -only selects.
func choose(o options) (chosen []step, err error) {
	if o.only == "" {
		return steps, nil
	}
	for name := range strings.SplitSeq(o.only, ",") {
		at := slices.Index(stepNames(), name)
		if at < 0 {
			return nil, fmt.Errorf("-only: unknown step %q. Choose from %s", name, strings.Join(stepNames(), ", "))
		}
		chosen = append(chosen, steps[at])
	}
	return chosen, nil
}

// runStep runs a step on its own Postgres. A shared one would have a backlog of signatures, cards and checkpoints.
func (b *bench) runStep(ctx context.Context, s step) (err error) {
	defer func() {
		for _, p := range b.started { // a step that fails may leave some running
			p.Kill()
		}
		err = errors.Join(err, b.dropPostgres(ctx))
	}()
	if err := b.startPostgres(ctx); err != nil {
		return err
	}
	b.step = s.name
	return s.run(b, ctx)
}

// warmFor is how long a load runs before it is measured.
const warmFor = 2 * time.Second

// warming returns a copy of b that measures briefly and prints nothing. A new process must first open its connections
// and plan its statements, and pgbench does not count that time either.
func (b *bench) warming() *bench {
	short := *b
	short.duration, short.out = warmFor, io.Discard
	return &short
}
