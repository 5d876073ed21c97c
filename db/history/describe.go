package history

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"countersign/policy"
)

// Setting names the changed setting, such as rules.refund.expires_in.
func (c Change) Setting() string { return strings.Join(c.Path, ".") }

// maxWholeList is the longest list that a change shows in full.
const maxWholeList = 10

// Describe says how the setting changed, with its old and its new value.
func (c Change) Describe() string {
	was, is := c.shown()
	switch {
	case c.Secret:
		return "changed"
	case was == nil && isObject(is):
		return strings.TrimSpace("added "+c.Place) + ": " + text(is)
	case is == nil && isObject(was):
		return "removed: " + text(was)
	}
	return text(was) + " → " + text(is)
}

// shown returns the old and the new value for a reader. A flag that is off is false, and long lists lose what they share.
func (c Change) shown() (was, is any) {
	before, after := listOf(c.Old), listOf(c.New)
	switch {
	case c.Old == true && c.New == nil:
		return true, false
	case c.Old == nil && c.New == true:
		return false, true
	case max(len(before), len(after)) > maxWholeList && before != nil && after != nil:
		return withoutCommonItems(before, after)
	}
	return c.Old, c.New
}

func isObject(value any) bool {
	_, ok := value.(map[string]any)
	return ok
}

// withoutCommonItems replaces the items that two lists share with one "…". If only their order differs, it keeps the
// part from the first to the last difference.
func withoutCommonItems(was, is []any) (_, _ []any) {
	removed, added := missingFrom(is, was), missingFrom(was, is)
	if len(removed)+len(added) > 0 || len(was) != len(is) {
		return append([]any{"…"}, removed...), append([]any{"…"}, added...)
	}
	first, end := 0, len(was)
	for first < end && text(was[first]) == text(is[first]) {
		first++
	}
	for first < end && text(was[end-1]) == text(is[end-1]) {
		end--
	}
	return slices.Concat([]any{"…"}, was[first:end], []any{"…"}), slices.Concat([]any{"…"}, is[first:end], []any{"…"})
}

// missingFrom returns the items that a list does not have.
func missingFrom(list, items []any) (out []any) {
	has := make(map[string]bool, len(list))
	for _, item := range list {
		has[text(item)] = true
	}
	for _, item := range items {
		if !has[text(item)] {
			out = append(out, item)
		}
	}
	return out
}

var fingerprint = regexp.MustCompile(`"` + policy.FingerprintField + `":"[0-9a-f]{16}"`)

// text returns a value as JSON for people to read, without the fingerprints of secrets.
func text(value any) string {
	if value == nil {
		return "none"
	}
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(value) // it came from JSON
	return fingerprint.ReplaceAllString(strings.TrimSpace(b.String()), `"value":"***"`)
}

// namedSections are the sections that list named items, in the order of a summary.
var namedSections = []string{"rules", "runs", "forms", "people", "groups", "callers", "upstreams", "logins"}

// Summary names what changed, without any value. It is safe for the log and for signed events.
type Summary []Names

// Names are the items of a section that were added, removed or changed.
type Names struct {
	// What is the section and the verb, such as rules_added.
	What string
	// Names is nil for rules_reordered.
	Names []string
}

// maxNamed bounds the names of one kind in a summary.
const maxNamed = 20

// Summarize groups changes by their section.
func Summarize(changes []Change) (out Summary) {
	names := make(map[string][]string)
	add := func(section, verb, name string) {
		if what := section + "_" + verb; len(names[what]) == 0 || names[what][len(names[what])-1] != name { // changes are sorted
			names[what] = append(names[what], name)
		}
	}
	reordered := false
	for _, c := range changes {
		switch section := c.Path[0]; {
		case section == "operators" || section == "auditors":
			for _, name := range missingFrom(listOf(c.Old), listOf(c.New)) {
				add(section, "added", fmt.Sprint(name))
			}
			for _, name := range missingFrom(listOf(c.New), listOf(c.Old)) {
				add(section, "removed", fmt.Sprint(name))
			}
		case !slices.Contains(namedSections, section):
			add("settings", "changed", section)
		case c.Path[1] == orderStep:
			reordered = true
		default:
			add(section, c.verb(), c.Path[1])
		}
	}
	for _, section := range slices.Concat(namedSections, []string{"operators", "auditors", "settings"}) {
		for _, what := range []string{section + "_added", section + "_removed", section + "_changed"} {
			if len(names[what]) > 0 {
				out = append(out, Names{what, shownNames(names[what])})
			}
		}
	}
	if reordered {
		out = append(out, Names{What: "rules_reordered"})
	}
	return out
}

// verb says what happened to the item of a section that the change is in.
func (c Change) verb() string {
	switch {
	case len(c.Path) > 2:
		return "changed"
	case c.Old == nil:
		return "added"
	}
	return "removed"
}

// shownNames bounds a list of names. It only counts those that may be e-mail addresses.
func shownNames(all []string) []string {
	shown := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return strings.Contains(name, "@") })
	shown = shown[:min(len(shown), maxNamed)]
	switch more := len(all) - len(shown); {
	case len(shown) == 0:
		return []string{fmt.Sprintf("%d not named here", more)}
	case more > 0:
		return append(shown, fmt.Sprintf("and %d more", more))
	}
	return shown
}

// String returns the summary as one line.
func (s Summary) String() string {
	var out []string
	for _, n := range s {
		words := strings.ReplaceAll(n.What, "_", " ")
		if n.Names != nil {
			words += ": " + strings.Join(n.Names, ", ")
		}
		out = append(out, words)
	}
	if len(out) == 0 {
		return "no policy changes"
	}
	return strings.Join(out, "; ")
}
