package approvals

import (
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Ordered reports whether the call has a place in the order of its upstream's calls. It has one if people approved it
// singly or in a batch, until it ends or reopens. So has a write under a budget, whose retry could otherwise undo a later one.
func (t Ticket) Ordered() bool {
	approved := t.State == Approved || t.State == Executing
	byPeople := len(t.Decisions) > 0 && t.Plan.Run == nil
	return approved && (byPeople || t.budgetedWrite())
}

// ReadyAt returns the time that gives an approved call its place in a queue: its approval, or its scheduled time.
func (t Ticket) ReadyAt() time.Time { return later(t.ApprovedAt, t.NotBefore) }

// Target returns a text that is equal for calls that must be sent one after another, or "" if the call overwrites
// nothing. It has no redacted value.
//
// Spellings of a URL that an upstream may take for one object have the same target. Two different objects can therefore
// share one, which only makes a call wait.
func (t Ticket) Target() string {
	switch call := t.Folded().Call; call.Method {
	case "PUT", "PATCH", "DELETE":
		return call.Upstream + " " + normalPath(call.Path) + "?" + normalQuery(call.Query)
	}
	return ""
}

var (
	pathParameters = regexp.MustCompile(`;[^/]*`)
	// formatSuffixes matches an ending such as .json, but not a version such as 1.2 or a name such as .env.
	formatSuffixes = regexp.MustCompile(`([^/])(\.[a-z][^./]*)+$`)
	// delimiters escapes what would give a target another meaning. Servers disagree on whether + is a space.
	delimiters = strings.NewReplacer("%", "%25", "&", "%26", "?", "%3f", "+", " ")
)

// normalPath removes what some servers ignore in a path: escapes, letter case, ";parameters", empty and dot segments, a
// trailing slash and a format suffix. Package policy matches rules against the same readings.
func normalPath(escaped string) string {
	plain := pathParameters.ReplaceAllString(normalText(escaped), "")
	return formatSuffixes.ReplaceAllString(path.Clean("/"+plain), "$1")
}

// normalQuery returns the distinct parameters of a query, unescaped and sorted.
func normalQuery(query string) string {
	var pairs []string
	for pair := range strings.SplitSeq(query, "&") {
		if pair != "" {
			pairs = append(pairs, strings.TrimRight(normalText(pair), "="))
		}
	}
	slices.Sort(pairs)
	return strings.Join(slices.Compact(pairs), "&")
}

// normalText unescapes a part of a URL, and folds its letter case.
func normalText(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		text = plain
	}
	return delimiters.Replace(strings.ToLower(strings.ToUpper(text)))
}
