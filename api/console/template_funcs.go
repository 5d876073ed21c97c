package console

import (
	"cmp"
	"fmt"
	"html/template"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/execution"
	"countersign/internal/call/describe"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
	"countersign/internal/text/shorten"
)

// funcs are the functions that templates can call.
var funcs = template.FuncMap{
	"asset": assetURL, "clock": clock, "exact": exact, "iso": iso, "grouped": plural.Number, "bytes": inBytes, "bytes64": func(n int) string { return inBytes(int64(n)) }, "state": story.Word, "tone": toneOf, "statusTone": statusTone,
	"plural": plural.Count, "spelled": describe.Spelled, "capital": describe.Capital, "short": short, "via": via, "cut": func(most int, text string) string { return shorten.Runes(text, most) }, "dict": dict, "initial": initial,
	"grouped64": func(n int64) string { return plural.Number(int(n)) }, "plural64": func(n int64, one, many string) string { return plural.Count(int(n), one, many) },
	"shortID": approvals.ShortenID, "path": shortPath, "pathAndQuery": pathAndQuery, "found": story.Found, "resolution": story.Resolution, "line": describe.DataLine,
	"list": func(items ...any) []any { return items }, "budget": describe.BudgetLimit, "budgetUnit": func() string { return describe.BudgetUnit }, "span": duration.TwoUnits, "share": share, "slowest": slowest, "tones": toneWord, "differ": execution.Differ, "browser": browserName, "spaced": func(code string) string { return strings.ReplaceAll(code, "_", " ") }, "sentence": sentence,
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

// short escapes a text, joins its lines and cuts it to a number of characters.
func short(most int, text string) string {
	return shorten.Runes(strings.Join(strings.Fields(describe.Spelled(text)), " "), most)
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

// statusTone is [toneOf] for a status.
func statusTone(s story.Status) string {
	if s.Caveat {
		return "doubt"
	}
	return toneOf(s.State)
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

// via says which interface an actor used. It returns "" for the service's own jobs.
func via(name string) string {
	switch name {
	case "", "job", "process":
		return ""
	case "slack":
		return "in Slack"
	case "console":
		return "in the console"
	case "api":
		return "over the API"
	case "mcp":
		return "over MCP"
	case "command":
		return "on the command line"
	}
	return "through the " + name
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
