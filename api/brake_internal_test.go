package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// street is a brake with a caller who floods it a thousand times a second.
type street struct {
	brake
	now time.Time
}

// second returns how many of the flood were taken. The other caller submits twenty times, which takes so long each; zero: it does not.
func (s *street) second(others time.Duration) (taken int) {
	for ms := range 1000 {
		s.now = s.now.Add(time.Millisecond)
		if s.refused("wild", s.now); s.admits("wild", s.now) {
			s.took("wild", time.Millisecond, s.now)
			taken++
		}
		if others > 0 && ms%50 == 0 {
			s.took("calm", others, s.now)
		}
	}
	return taken
}

func (s *street) after(seconds int, others time.Duration) (taken int) {
	for range seconds {
		taken = s.second(others)
	}
	return taken
}

func TestAFloodGetsAsMuchAsOthersDoNotNotice(t *testing.T) {
	t.Parallel()
	const usual = 20 * time.Millisecond // a database far away
	s := &street{now: time.Unix(1_700_000_000, 0)}
	require.Equal(t, 1000, s.after(2, 0), "alone")
	s.now = s.now.Add(2 * floodFor)
	for range 100 {
		s.took("calm", usual, s.now)
	}
	require.Less(t, s.after(2, usual), 2*leastShare, "at first")
	require.Greater(t, s.after(27, usual), 300, "nobody is held up")
	require.InDelta(t, leastShare, s.after(4, 10*usual), 1, "somebody is")
}

// What the brake refuses is refused too, and must not be what keeps it on.
func TestTheBrakeLetsGoOfASteadyCallerAfterAStall(t *testing.T) {
	t.Parallel()
	for name, other := range map[string]struct {
		everyMS int
		takes   time.Duration
	}{
		"beside one that submits seldom":          {30_000, time.Millisecond},
		"beside one that is seldom and slow":      {10_000, time.Second},
		"beside one that is always slow":          {500, time.Second},
		"beside a new one, far from the database": {50, 20 * time.Millisecond},
	} {
		var b brake
		now := time.Unix(1_700_000_000, 0)
		for range floodFrom {
			b.refused("steady", now)
		}
		last := 0
		for ms := range 60_000 {
			if now = now.Add(time.Millisecond); ms%other.everyMS == 0 {
				b.took("other", other.takes, now)
			}
			for range 3 {
				if !b.admits("steady", now) {
					b.refused("steady", now)
					last = ms
				}
			}
		}
		require.Less(t, last, 35_000, name)
	}
}

func TestWhoIsRefusedNowAndThenIsNoFlood(t *testing.T) {
	t.Parallel()
	var b brake
	now := time.Unix(1_700_000_000, 0)
	for range 10 * floodFrom {
		now = now.Add(2 * time.Second / floodFrom)
		require.False(t, b.refused("busy", now))
	}
}

func TestAFloodHoldsUpLessThanOneInAHundred(t *testing.T) {
	t.Parallel()
	const seconds, bearable = 600, 100
	s := &street{now: time.Unix(1_700_000_000, 0)}
	held, taken := 0, 0
	for ms := range seconds * 1000 {
		s.now = s.now.Add(time.Millisecond)
		if s.refused("wild", s.now); s.admits("wild", s.now) {
			taken++
		}
		if took := firstUsual; ms%50 == 0 {
			if s.share > bearable {
				took, held = 10*took, held+1
			}
			s.took("calm", took, s.now)
		}
	}
	require.Less(t, held, seconds*20/200)
	require.Greater(t, taken, seconds*bearable/5, "and is not shut out")
}

func TestAFloodThatIsSlowedByWaitingIsStillOne(t *testing.T) {
	t.Parallel()
	var b brake
	now := time.Unix(1_700_000_000, 0)
	for range floodFrom {
		b.refused("wild", now)
	}
	for range 1000 {
		now = now.Add(giveWayFor / 4) // four connections
		b.refused("wild", now)
		require.Equal(t, besideFlood, b.stands("other", now))
	}
}
