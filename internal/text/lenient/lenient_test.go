package lenient_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/text/lenient"
)

func TestTime(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"2030-01-07T12:00:00Z", "2030-01-07 12:00:00+0000", "2030-01-07t12:00:00z", "2030-01-07 13:00:00+01", "2030-01-07 12:00 UTC",
		"2030-01-07 13:00:00 +0100 CET", "2030-01-07T06:30:00.000000-05:30", "2030-01-07T12:00:00,000+00:00",
	} {
		got, ok := lenient.Time(text)
		require.True(t, ok, text)
		require.Equal(t, time.Date(2030, 1, 7, 12, 0, 0, 0, time.UTC), got, text)
	}
	for _, text := range []string{"", "2030-01-07", "2030-01-07 12:00:00", "2030-01-07 12:00:00 CST", "2030-13-07 12:00Z", "1894017600"} {
		_, ok := lenient.Time(text)
		require.False(t, ok, text)
	}
}

func TestUTF8(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{"[ö", "\ufeff[ö", "\xff\xfe[\x00\xf6\x00", "\xfe\xff\x00[\x00\xf6"} {
		require.Equal(t, "[ö", string(lenient.UTF8([]byte(raw))), "%q", raw)
	}
	for _, raw := range []string{"", "[\xf6", "[\x00\xf6\x00"} {
		require.Equal(t, raw, string(lenient.UTF8([]byte(raw))), "%q", raw)
	}
	require.Equal(t, "[\xf6", string(lenient.UTF8([]byte("\ufeff[\xf6"))), "invalid UTF-8 is not replaced")
}
