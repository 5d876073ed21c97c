package duration_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/text/duration"
)

func TestTwoUnitsRounds(t *testing.T) {
	t.Parallel()
	for span, want := range map[time.Duration]string{
		0: "0 ms", 20 * time.Millisecond: "20 ms", 1234 * time.Millisecond: "1.2 s", 30 * time.Second: "30 s", 15 * time.Minute: "15 min",
		90 * time.Second: "1 min 30 s", 4*time.Hour + 30*time.Minute: "4 h 30 min", 24 * time.Hour: "24 h", 72 * time.Hour: "3 days",
		60 * time.Hour: "2 days 12 h", // a tier's delay must not be rounded to 3 days
	} {
		require.Equal(t, want, duration.TwoUnits(span))
	}
}

func TestFormatsDifferInRounding(t *testing.T) {
	t.Parallel()
	for d, want := range map[time.Duration][]string{
		1500 * time.Millisecond: {"1.5s", "1 s", "1.5 s", "1s"},
		90 * time.Minute:        {"1h30m", "1 h 30 min", "1 h 30 min", "1h"},
		24 * time.Hour:          {"1d", "1 d", "24 h", "24h"},
		50*time.Hour + 40*time.Minute + 5*time.Second: {"50h40m5s", "2 d 2 h 40 min", "2 days 3 h", "2d"},
	} {
		require.Equal(t, want, []string{duration.AsConfigured(d), duration.AllUnits(d), duration.TwoUnits(d), duration.OneUnit(d)})
	}
}
