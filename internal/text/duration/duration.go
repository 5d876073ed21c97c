// Package duration parses durations, and formats them for people. The formats differ in how much they round.
package duration

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// AsConfigured is exact, and uses the notation of the configuration: 500ms, 1h30m, 3d.
func AsConfigured(d time.Duration) string {
	if d >= day && d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	text := d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}

// AllUnits gives the days, hours and minutes that are not zero: 15 min, 2 h 30 min, 3 d 5 min. It gives seconds only
// below a minute. Its text is part of digests, and must not change.
func AllUnits(d time.Duration) string {
	if d < time.Minute {
		return fmt.Sprintf("%d s", int(d/time.Second))
	}
	var parts []string
	for _, u := range []struct {
		size time.Duration
		name string
	}{{day, "d"}, {time.Hour, "h"}, {time.Minute, "min"}} {
		if n := d / u.size; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, u.name))
			d -= n * u.size
		}
	}
	return strings.Join(parts, " ")
}

// TwoUnits rounds to at most two units: 20 ms, 1.2 s, 15 min, 4 h 30 min, 3 days, 2 days 12 h.
func TwoUnits(d time.Duration) string {
	switch {
	case d >= 2*day:
		d = d.Round(time.Hour)
		return twoParts(d/day, "days", d%day/time.Hour, "h")
	case d >= time.Hour:
		d = d.Round(time.Minute)
		return twoParts(d/time.Hour, "h", d%time.Hour/time.Minute, "min")
	case d >= time.Minute:
		d = d.Round(time.Second)
		return twoParts(d/time.Minute, "min", d%time.Minute/time.Second, "s")
	case d >= time.Second:
		return strconv.FormatFloat(d.Round(100*time.Millisecond).Seconds(), 'f', -1, 64) + " s"
	}
	return strconv.FormatInt(d.Round(time.Millisecond).Milliseconds(), 10) + " ms"
}

func twoParts(n time.Duration, unit string, rest time.Duration, smaller string) string {
	out := strconv.Itoa(int(n)) + " " + unit
	if rest > 0 {
		out += " " + strconv.Itoa(int(rest)) + " " + smaller
	}
	return out
}

// OneUnit rounds down to one unit, for a column of a table: 40s, 15m, 36h, 3d.
func OneUnit(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", max(int(d/time.Second), 0))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d/time.Minute))
	case d < 2*day:
		return fmt.Sprintf("%dh", int(d/time.Hour))
	}
	return fmt.Sprintf("%dd", int(d/day))
}
