package main

import (
	"context"
	"fmt"
	"math"
	"time"
)

// turnFor is the length of a turn. The speed of a shared machine can halve within a minute, but changes little
// within a second.
const turnFor = time.Second

// warmTurns are not counted. A new process must first open its connections and plan its statements.
const warmTurns = 2

// The budget: the limits on the ratio to the last release. Two processes of one build can differ by about a tenth.
const (
	leastRate = 0.9
	mostDelay = 1.15
	mostUsage = 1.15 // of idle processor time, and of peak memory
	noLimit   = 0
)

// figure names a result. More is better only for perSecond.
type figure string

const (
	perSecond   figure = "a second"
	medianMS    figure = "median ms"
	decisionMS  figure = "decision to upstream ms"
	callbackMS  figure = "response to callback ms"
	serviceCPU  figure = "service CPU ms"
	postgresCPU figure = "Postgres CPU ms"
	memoryMiB   figure = "peak memory MiB"
	storedKB    figure = "stored KB"

	// These are measured once, by usageOfBoth.
	totalCPU     figure = "service and Postgres CPU ms"
	ownCPU       figure = "service's part of that CPU ms"
	transactions figure = "transactions"
	writes       figure = "commits that write"
	statements   figure = "statements"
	roundTrips   figure = "round trips"
	walKB        figure = "WAL KB"
)

// figures are the results of one turn. All are above zero.
type figures map[figure]float64

// probe measures one turn. Each turn has a different label.
type probe func(ctx context.Context, label string) (figures, error)

// pairs are the values of one figure in adjacent turns of the two sides.
type pairs [][2]float64

// byTurns measures two sides for a number of turns each, after warmTurns. The side that goes first
// alternates, so that a drift in speed favours neither.
//
// A side goes on working after its turn: it updates cards and adds events to the log. That slows the next turn. So each
// counted turn follows a turn of the same side, and each side pays for its own work.
func byTurns(ctx context.Context, turns int, probes [2]probe) (map[figure]pairs, error) {
	out := make(map[figure]pairs)
	for turn := range warmTurns + turns {
		var got [2]figures
		first := turn % 2 // it went second in the last round
		second := 1 - first
		for step, side := range []int{first, second, second} { // the last step replaces the figures of the one before
			var err error
			if got[side], err = probes[side](ctx, fmt.Sprintf("turn-%d-%d", turn, step)); err != nil {
				return nil, err
			}
		}
		for f := range got[0] {
			if turn >= warmTurns {
				out[f] = append(out[f], [2]float64{got[0][f], got[1][f]})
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

// misses reports whether the second side is beyond a limit on its ratio. The limit is the least ratio for a rate, and the
// greatest for any other figure. Noise is no miss, so the whole range must be beyond the limit. A figure that was measured
// once has only its ratio. The limit 0 is never missed.
func (p pairs) misses(f figure, limit float64) bool {
	ratio, low, high := p.ratio()
	if len(p) == 1 {
		low, high = ratio, ratio
	}
	if f == perSecond {
		return high < limit
	}
	return limit > 0 && low > limit
}
