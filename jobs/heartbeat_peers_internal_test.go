package jobs

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/execution"
)

func TestSilenceIsBoundedByWhatWasObserved(t *testing.T) {
	t.Parallel()
	const lease = 10 * time.Second
	now := time.Unix(1_000_000, 0)
	for age, believed := range map[time.Duration]time.Duration{-time.Hour: 0, time.Second: time.Second, time.Hour: 2 * time.Second} {
		beat := execution.Beat{Worker: "w1", At: time.Unix(5, 0), Age: age}
		s := peerHeartbeats{}.after([]execution.Beat{beat}, now, lease)
		require.Equal(t, believed, now.Sub(s["w1"].since), "of a heartbeat that seems %s old", age)

		later := now.Add(time.Minute)
		beat.Age += time.Hour
		s = s.after([]execution.Beat{beat}, later, lease)
		require.Equal(t, time.Minute+believed, later.Sub(s["w1"].since), "whatever the database says by then")

		s = s.after([]execution.Beat{{Worker: "w1", At: time.Unix(4, 0)}}, later, lease)
		require.Equal(t, later, s["w1"].since, "any other heartbeat ends it, also an earlier one")
		require.Empty(t, s.after(nil, later, lease), "who is gone is forgotten")
	}
}
