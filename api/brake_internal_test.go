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
	s.now = s.now.Add(floodFor)
	for range 100 {
		s.took("calm", usual, s.now)
	}
	require.Less(t, s.after(2, usual), 2*leastShare, "at first")
	require.Greater(t, s.after(20, usual), 300, "nobody is held up")
	require.Equal(t, leastShare, s.after(2, 4*usual), "somebody is")
	require.Equal(t, leastShare, s.after(60, 4*usual), "and that does not become usual")
	require.Equal(t, 1000, s.after(62, 0), "the other has gone")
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
