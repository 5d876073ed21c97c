package duration

import (
	"regexp"
	"strings"
	"time"
)

// Unit returns the length of a unit such as s, min or hours. M is refused: it may mean months.
func Unit(name string) (time.Duration, bool) {
	switch strings.ToLower(name) {
	case "ms":
		return time.Millisecond, true
	case "s", "sec", "secs", "second", "seconds":
		return time.Second, true
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute, name != "M"
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour, true
	case "d", "day", "days":
		return day, true
	case "w", "week", "weeks":
		return 7 * day, true
	}
	v, err := time.ParseDuration("1" + name)
	return v, err == nil
}

var durationPart = regexp.MustCompile(`^([0-9]+\.?[0-9]*|\.[0-9]+) *(\pL+) *`)

// Parse reads numbers with units, such as 1h30m, "30 s" or "2 weeks".
func Parse(text string) (time.Duration, bool) {
	const longest = 1 << 21 * time.Hour
	var total time.Duration
	for rest := text; rest != "" && rest != "0"; {
		m := durationPart.FindStringSubmatch(rest)
		if m == nil {
			return 0, false
		}
		unit, known := Unit(m[2])
		scale := time.Duration(1)
		if unit > time.Hour {
			unit, scale = time.Hour, unit/time.Hour
		}
		v, err := time.ParseDuration(m[1] + goUnits[unit])
		if !known || err != nil || v > (longest-total)/scale {
			return 0, false
		}
		total, rest = total+v*scale, rest[len(m[0]):]
	}
	return total, text != ""
}

var goUnits = map[time.Duration]string{
	time.Nanosecond: "ns", time.Microsecond: "us", time.Millisecond: "ms", time.Second: "s", time.Minute: "m", time.Hour: "h",
}
