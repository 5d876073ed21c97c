// Package extid builds and parses the identifiers of people and groups that come from Slack or PagerDuty. They appear in
// signed plans and events, so their form must not change. Each has a colon, which a configured name cannot have.
package extid

import (
	"regexp"
	"strings"
)

// Slack is the kind of a member ID. It starts the stored name of a person who is not listed, as in slack:U0123ABCD.
const Slack = "slack"

// IsGuest is why a guest's account may not act. A caller may still submit calls for that account.
const IsGuest = "this Slack account is a guest"

const (
	personPrefix   = Slack + ":"
	schedulePrefix = "pagerduty:"
)

// Person returns the name of the person who is enrolled with a Slack account.
func Person(account string) string { return personPrefix + account }

// Account returns the Slack account in an enrolled person's name. It returns false for any other name.
func Account(name string) (string, bool) { return strings.CutPrefix(name, personPrefix) }

var personName = regexp.MustCompile(`\b` + personPrefix + `[UW][A-Z0-9]+\b`)

// IsPerson reports whether a name is that of an enrolled person, with a well-formed member ID.
func IsPerson(name string) bool { return name != "" && personName.FindString(name) == name }

// ReplacePeople replaces each enrolled person's name in a text.
func ReplacePeople(text string, replace func(name string) string) string {
	if !strings.Contains(text, personPrefix) { // much faster than the regular expression
		return text
	}
	return personName.ReplaceAllStringFunc(text, replace)
}

// Group returns the ID of a PagerDuty schedule as a live group. Slack user groups use their own IDs.
func Group(schedule string) string { return schedulePrefix + schedule }

// Schedule returns the PagerDuty schedule in the ID of a live group. It returns false for a Slack user group.
func Schedule(group string) (string, bool) { return strings.CutPrefix(group, schedulePrefix) }
