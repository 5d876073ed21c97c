package jobs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestWhoComesWhileOthersAreAtWorkGoesWithTheNext and nobody is left out.
func TestWhoComesWhileOthersAreAtWorkGoesWithTheNext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var rounds [][]int
		goOn := make(chan struct{})
		g := gatherer[int]{work: func(_ context.Context, some []int) error {
			rounds = append(rounds, some)
			<-goOn
			return nil
		}}
		for n := range 4 {
			go func() { _ = g.do(t.Context(), n) }()
			synctest.Wait()
		}
		for range 2 {
			goOn <- struct{}{}
			synctest.Wait()
		}
		require.Equal(t, [][]int{{0}, {1, 2, 3}}, rounds)
	})
}

// idle lets the time of a bubble pass.
func idle(d time.Duration) { <-time.After(d) } //nolint:forbidigo // of a bubble

// TestWhoWorksMuchRests and whoever comes meanwhile goes together; after a pause of its own nobody waits.
func TestWhoWorksMuchRests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var rounds [][]int
		var began []time.Duration
		start := time.Now() //nolint:forbidigo // that of the bubble
		g := gatherer[int]{rest: 4, work: func(_ context.Context, some []int) error {
			rounds, began = append(rounds, some), append(began, time.Since(start)) //nolint:forbidigo // likewise
			idle(30 * time.Millisecond)
			return nil
		}}
		var all sync.WaitGroup
		for n := range 5 { // at 0, 40, 80, 120 and 160 ms
			all.Go(func() { _ = g.do(t.Context(), n) })
			idle(40 * time.Millisecond)
		}
		all.Wait()
		idle(time.Second)
		_ = g.do(t.Context(), 5)
		require.Equal(t, [][]int{{0}, {1, 2, 3}, {4}, {5}}, rounds)
		require.Equal(t, []time.Duration{0, 150 * time.Millisecond, 300 * time.Millisecond, 1330 * time.Millisecond}, began)
	})
}

// TestOneThatCannotBeWorkedHarmsNobodyElse: those who came with it are worked by themselves, and told their own end.
func TestOneThatCannotBeWorkedHarmsNobodyElse(t *testing.T) {
	t.Parallel()
	failed := errors.New("of the test")
	for name, end := range map[string]func() error{"fails": func() error { return failed }, "panics": func() error { panic(failed) }} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				goOn := make(chan struct{})
				g := gatherer[int]{work: func(_ context.Context, some []int) error {
					<-goOn
					if slices.Contains(some, 2) {
						return end()
					}
					return nil
				}}
				var mu sync.Mutex
				told := map[int]any{}
				for n := range 4 {
					go func() {
						var got any
						defer func() {
							if p := recover(); p != nil {
								got = p
							}
							mu.Lock()
							defer mu.Unlock()
							told[n] = got
						}()
						if err := g.do(t.Context(), n); err != nil {
							got = err
						}
					}()
					synctest.Wait()
				}
				close(goOn)
				synctest.Wait()
				require.Equal(t, map[int]any{0: nil, 1: nil, 2: failed, 3: nil}, told)
			})
		})
	}
}

func TestARoundOutlivesTheOneWhoCameFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		goOn := make(chan struct{})
		g := gatherer[int]{work: func(ctx context.Context, _ []int) error {
			<-goOn
			return ctx.Err()
		}}
		first, leave := context.WithCancel(t.Context())
		go func() { _ = g.do(first, 1) }()
		synctest.Wait()
		leave()
		second := make(chan error, 1)
		go func() { second <- g.do(t.Context(), 2) }()
		goOn <- struct{}{}
		goOn <- struct{}{}
		require.NoError(t, <-second)
	})
}

func TestWorkThatPanicsLeavesNobodyWaiting(t *testing.T) {
	t.Parallel()
	g := gatherer[int]{work: func(context.Context, []int) error { panic("of the test") }}
	require.Panics(t, func() { _ = g.do(t.Context(), 1) })
	require.Panics(t, func() { _ = g.do(t.Context(), 2) }, "and the next is not held up")
}

func TestTheJobsOfOneFetchAreOneRound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var rounds [][]int
		g := gatherer[int]{linger: gatherFor, work: func(_ context.Context, some []int) error {
			rounds = append(rounds, some)
			return nil
		}}
		var all sync.WaitGroup
		for n := range 3 {
			all.Go(func() { _ = g.do(t.Context(), n) })
			synctest.Wait()
		}
		all.Wait()
		require.Equal(t, [][]int{{0, 1, 2}}, rounds)
	})
}
