package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"
)

// turnFor is the length of a turn. The speed of a shared machine can halve within a minute, but changes little
// within a second.
const turnFor = time.Second

// figures are the results of one turn, by name. All are above zero.
type figures map[string]float64

// probe measures one turn. Each turn has a different label.
type probe func(ctx context.Context, label string) (figures, error)

// pairs are the values of one figure in adjacent turns of the two sides.
type pairs [][2]float64

// byTurns measures two sides for a number of turns each, after one turn to warm up. The side that goes first
// alternates, so that a drift in speed favours neither.
func byTurns(ctx context.Context, name string, turns int, probes [2]probe) (map[string]pairs, error) {
	out := make(map[string]pairs)
	for turn := range turns + 1 {
		var got [2]figures
		for _, side := range []int{turn % 2, 1 - turn%2} {
			var err error
			if got[side], err = probes[side](ctx, fmt.Sprintf("%s-%d-%d", name, turn, side)); err != nil {
				return nil, err
			}
		}
		for figure := range got[0] {
			if turn > 0 {
				out[figure] = append(out[figure], [2]float64{got[0][figure], got[1][figure]})
			}
		}
	}
	return out, nil
}

// mean returns the geometric mean of a side.
func (p pairs) mean(side int) float64 {
	sum := 0.0
	for _, pair := range p {
		sum += math.Log(pair[side])
	}
	return math.Exp(sum / float64(len(p)))
}

// ratio returns the second side divided by the first, and the range of two standard errors around it (about 95%).
func (p pairs) ratio() (ratio, low, high float64) {
	ratio = p.mean(1) / p.mean(0)
	n, squares := float64(len(p)), 0.0
	for _, pair := range p {
		off := math.Log(pair[1] / pair[0] / ratio)
		squares += off * off
	}
	spread := math.Exp(2 * math.Sqrt(squares/(n-1)/n))
	return ratio, ratio / spread, ratio * spread
}

// turns returns the number of turns of each side.
func (b *bench) turns() int { return max(2*int(b.duration/turnFor), 2) }

// briefly returns a copy of b whose measurements last one turn.
func (b *bench) briefly() *bench {
	short := *b
	short.duration = turnFor
	return &short
}

// beside calls do with a second run of a binary, which has its own peers and an empty Postgres.
func (b *bench) beside(ctx context.Context, binary string, do func(ctx context.Context, other *bench) error) (err error) {
	other := &bench{options: b.options, out: b.out, step: b.step + "-beside"}
	other.binary = binary
	defer other.close()
	if err := other.prepare(ctx); err != nil {
		return err
	}
	return other.runStep(ctx, step{other.step, func(other *bench, ctx context.Context) error { return do(ctx, other) }})
}

// submitting is a probe of submits over conns connections.
func (b *bench) submitting(p *process, conns int) probe {
	return func(ctx context.Context, label string) (figures, error) {
		got, err := b.briefly().submits(ctx, p, conns, label)
		return got.figures(err)
	}
}

// reading is a probe of polls.
func (b *bench) reading(p *process, ids []string) probe {
	return func(ctx context.Context, _ string) (figures, error) {
		got, err := b.briefly().reads(ctx, p, ids)
		return got.figures(err)
	}
}

// The figures of every load.
const (
	perSecond   = "per_second"
	medianMS    = "p50_ms"
	processorUS = "cpu_us"
)

func (l load) figures(err error) (figures, error) {
	if err == nil && len(l.latencies) == 0 {
		err = errors.New("no request succeeded in a whole turn")
	}
	return figures{perSecond: l.rate, medianMS: ms(quantile(l.latencies, .5)), processorUS: 1000 * ms(l.cpu+l.own)}, err
}
