package execution

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheDatabasesTimeIsKnownHoweverWrongTheClockHereAndSlowTheAnswer(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC)
	for _, off := range []time.Duration{-5 * time.Minute, 0, 5 * time.Minute} {
		truth := start
		c := newClock(func() time.Time { return truth.Add(off) })
		// ask is answered after there and back.
		ask := func(there, back time.Duration) {
			asked := c.elapsed()
			truth = truth.Add(there)
			theirs := truth
			truth = truth.Add(back)
			c.observe(asked, theirs)
		}
		ask(10*time.Millisecond, 30*time.Millisecond)
		require.WithinDuration(t, truth, c.now(), 40*time.Millisecond, "a clock that is off by %s", off)
		ask(0, 40*time.Second)
		ask(40*time.Second, 0)
		require.WithinDuration(t, truth, c.now(), 40*time.Millisecond, "what took long says nothing new")
		truth = truth.Add(time.Hour)
		require.WithinDuration(t, truth, c.now(), 40*time.Millisecond)
	}
}

func TestTheClockOfTheDatabaseIsFollowedWhenItIsSet(t *testing.T) {
	t.Parallel()
	truth := time.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC)
	c := newClock(func() time.Time { return truth })
	for _, set := range []time.Duration{time.Hour, -time.Hour} {
		c.observe(c.elapsed(), truth.Add(set))
		require.Equal(t, truth.Add(set), c.now())
	}
}
