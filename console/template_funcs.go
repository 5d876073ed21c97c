package console

import (
	"cmp"
	"fmt"
	"html/template"
	"math"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/plural"
	"countersign/internal/render"
)

// funcs are the functions that templates can call.
var funcs = template.FuncMap{
	"asset": assetURL, "clock": clock, "exact": exact, "iso": iso, "grouped": plural.Number, "bytes": inBytes, "bytes64": func(n int) string { return inBytes(int64(n)) }, "state": stateWord, "tone": toneOf,
	"seal": seal, "hue": hue, "plural": plural.Count, "spelled": render.Spelled, "short": short, "dict": dict, "rings": rings, "initial": initial,
	"grouped64": func(n int64) string { return plural.Number(int(n)) }, "plural64": func(n int64, one, many string) string { return plural.Count(int(n), one, many) },
	"noun": noun, "path": shortPath, "line": inline,
	"list": func(items ...any) []any { return items }, "about": aboutRule, "span": span, "share": share, "slowest": slowest, "tones": toneWord, "differ": db.Differ, "browser": browserName, "within": within, "tier": tierWords, "spaced": func(code string) string { return strings.ReplaceAll(code, "_", " ") }, "sentence": sentence,
}

// clock formats a time to the minute. The page's script replaces it with a relative time.
func clock(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2 Jan 2006, 15:04 UTC")
}

// exact formats a time to the second, in UTC, for auditors and operators.
func exact(t time.Time) string { return t.UTC().Format("2 Jan 2006, 15:04:05") }

func iso(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func inBytes(n int64) string { return plural.Count(int(n), "byte", "bytes") }

// noun is plural without the number.
func noun(n int64, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// short escapes a text, joins its lines and cuts it to a number of characters.
func short(most int, text string) string {
	runes := []rune(strings.Join(strings.Fields(render.Spelled(text)), " "))
	if len(runes) <= most {
		return string(runes)
	}
	return string(runes[:most-1]) + "…"
}

func initial(name string) string { return strings.ToUpper(string([]rune(cmp.Or(name, "?"))[:1])) }

// dict passes several named values to a template.
func dict(pairs ...any) (map[string]any, error) {
	out := make(map[string]any, len(pairs)/2)
	for i := 0; i+1 < len(pairs); i += 2 {
		name, ok := pairs[i].(string)
		if !ok {
			return nil, fmt.Errorf("dict: key %v is not a string", pairs[i])
		}
		out[name] = pairs[i+1]
	}
	return out, nil
}

// stateWord returns a state's label.
func stateWord(s approvals.State) string {
	switch s {
	case approvals.Pending:
		return "waiting"
	case approvals.NeedsInfo:
		return "question open"
	case approvals.OutcomeUnknown:
		return "outcome unknown"
	case approvals.Approved, approvals.Executing, approvals.Succeeded, approvals.Failed, approvals.Denied,
		approvals.Expired, approvals.Cancelled:
	}
	return string(s)
}

// toneOf returns the CSS class that colours a state: wait, go, good, bad, doubt or still.
func toneOf(s approvals.State) string {
	switch s {
	case approvals.Pending, approvals.NeedsInfo:
		return "wait"
	case approvals.Approved, approvals.Executing:
		return "go"
	case approvals.Succeeded:
		return "good"
	case approvals.Denied, approvals.Failed:
		return "bad"
	case approvals.OutcomeUnknown:
		return "doubt"
	case approvals.Expired, approvals.Cancelled:
	}
	return "still"
}

// seal draws a fingerprint as a rosette: an SVG path of two curves that depend on its digits. The same request looks
// the same on every page. It is only a visual aid; the digits are what counts.
func seal(fingerprint string) string {
	digits := strings.ReplaceAll(fingerprint, " ", "")
	d := func(i int) float64 {
		n, err := strconv.ParseUint(digits[min(i, len(digits)):min(i+1, len(digits))], 16, 8)
		if err != nil {
			return 0
		}
		return float64(n)
	}
	var b strings.Builder
	const steps = 90
	for curve := range 2 {
		k := 8 * curve
		petals, waves := 3+math.Mod(d(k), 6), 7+math.Mod(d(k+1), 9)
		deep, fine := 4+d(k+2)/3, 1.5+d(k+3)/5
		turn, shift := d(k+4)/16*2*math.Pi, d(k+5)/16*2*math.Pi
		x, y := 0, 0
		for i := range steps {
			a := 2 * math.Pi * float64(i) / steps
			r := 21 + deep*math.Cos(petals*a+turn) + fine*math.Sin(waves*a+shift)
			// Relative integer steps, in quarter units, keep the path short. A list has a hundred seals.
			toX, toY := int(math.Round(4*(32+r*math.Cos(a)))), int(math.Round(4*(32+r*math.Sin(a))))
			if i < 2 {
				b.WriteByte("Ml"[i])
			}
			b.WriteString(step(toX-x, i > 1) + step(toY-y, true))
			x, y = toX, toY
		}
		b.WriteString("Z")
	}
	return b.String()
}

// step formats a number of a path, with a leading space only where one is needed.
func step(n int, follows bool) string {
	if n >= 0 && follows {
		return " " + strconv.Itoa(n)
	}
	return strconv.Itoa(n)
}

// hue picks one of six colours for a fingerprint.
func hue(fingerprint string) int {
	n, _ := strconv.ParseUint(strings.ReplaceAll(fingerprint, " ", ""), 16, 64) // 0 for none
	return int(n % 6)
}

// arc is one required approval in a stage's ring.
type arc struct {
	Path string
	Done bool
}

// rings draws a stage as a ring with one arc for each required approval. The arcs of given approvals are filled.
func rings(have, needed int) []arc {
	if needed < 1 || needed > 24 { // more arcs would be too small to see
		have, needed = have/max(needed, 1), 1
	}
	gap := 0.0
	if needed > 1 {
		gap = 0.16
	}
	out := make([]arc, 0, needed)
	for i := range needed {
		from := 2*math.Pi*float64(i)/float64(needed) - math.Pi/2 + gap
		to := 2*math.Pi*float64(i+1)/float64(needed) - math.Pi/2 - gap
		if needed == 1 {
			to -= 0.001 // an SVG arc cannot be a full circle
		}
		large := 0
		if to-from > math.Pi {
			large = 1
		}
		out = append(out, arc{Done: i < have, Path: fmt.Sprintf("M%.2f %.2fA12 12 0 %d 1 %.2f %.2f",
			16+12*math.Cos(from), 16+12*math.Sin(from), large, 16+12*math.Cos(to), 16+12*math.Sin(to))})
	}
	return out
}

// browserName shortens a User-Agent to a name such as "Firefox on Linux".
func browserName(agent string) string {
	first := func(names ...string) string { // pairs of a substring and its name
		for i := 0; i+1 < len(names); i += 2 {
			if strings.Contains(agent, names[i]) {
				return names[i+1]
			}
		}
		return ""
	}
	// The order matters: most browsers also send the names that follow their own in this list.
	name := first("Edg", "Edge", "OPR/", "Opera", "Firefox/", "Firefox", "FxiOS/", "Firefox", "Chrome/", "Chrome", "CriOS/", "Chrome", "Safari/", "Safari")
	system := first("iPhone", "iPhone", "iPad", "iPad", "Android", "Android", "Windows", "Windows", "Mac OS", "macOS", "CrOS", "ChromeOS", "Linux", "Linux")
	if name == "" || system == "" {
		return short(70, agent)
	}
	return name + " on " + system
}

// within reports whether a page is below a menu item.
func within(path, menu string) bool { return menu != home && strings.HasPrefix(path, menu+"/") }
