// Package ticketlist is the list of tickets: its filters, its rows and its spreadsheet, for the console and GET /v1/tickets.
//
// Indexes serve the state, the caller and the time. The other filters are checked ticket by ticket, on what the viewer
// is shown, so a filter cannot reveal a hidden value.
package ticketlist

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/text/fold"
	"countersign/internal/text/lenient"
	"countersign/policy"
)

// Parameters are the names of the filters in a URL.
var Parameters = []string{"q", "state", "rule", "upstream", "caller", "person", "path", "report", "metadata", "took_effect", "created_after", "created_before"}

// maxValue bounds the characters of a filter. maxMetadata has room for any key and value.
const maxValue, maxMetadata = 200, 600

// Query is a set of filters. A ticket must match all of them, and an empty one matches every ticket.
type Query struct {
	// States is sorted, and has no duplicates.
	States        []approvals.State
	Caller        string
	After, Before time.Time
	Unindexed

	// aliases are the stored names that Person stands for. An unknown person has none, but may still have tickets.
	aliases []string
}

// Unindexed are the filters that [Read] checks on each ticket.
type Unindexed struct {
	Rule, Upstream string
	// Person has decided on the ticket, or is one of its requesters.
	Person string
	// Path is a part of the path. Each of the [terms] of Text is in one of the ticket's texts. Both are folded.
	Path, Text string
	// Report is a whole value of the ticket's report. An index finds a rare one, for a reader who sees every ticket.
	Report string
	// Metadata is a key, a colon and the key's whole value. An index finds a rare pair, as for Report.
	Metadata string
	// TookEffect has the wanted values of took_effect, separated by spaces.
	TookEffect string
}

// Error is an invalid filter.
type Error struct{ Parameter, Message string }

func (e *Error) Error() string { return e.Message }

// Parse reads the filters of a URL, and ignores its other parameters. The error is an [*Error].
func Parse(values url.Values) (q Query, err error) {
	get := func(name string) string { return strings.TrimSpace(values.Get(name)) }
	for _, name := range Parameters {
		limit := maxValue
		if name == "metadata" {
			limit = maxMetadata
		}
		if text := get(name); utf8.RuneCountInString(text) > limit || !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			return q, &Error{name, fmt.Sprintf("%s must be text of at most %d characters", name, limit)}
		}
	}
	q.Caller = get("caller")
	q.Unindexed = Unindexed{Rule: get("rule"), Upstream: get("upstream"), Person: get("person"), Path: fold.Text(get("path")), Text: fold.Text(get("q"))}
	q.Report, q.Metadata = get("report"), get("metadata")
	if q.Metadata != "" && !strings.Contains(q.Metadata, ":") {
		return q, &Error{"metadata", "metadata must be a key, a colon and a value, such as invoice:12"}
	}
	if q.TookEffect, err = parseEffects(get("took_effect")); err != nil {
		return q, err
	}
	if q.States, err = parseStates(values["state"]); err != nil {
		return q, err
	}
	if q.After, err = parseTime("created_after", get("created_after")); err != nil {
		return q, err
	}
	q.Before, err = parseTime("created_before", get("created_before"))
	return q, err
}

// parseStates parses repeated or comma-separated states.
func parseStates(values []string) (out []approvals.State, _ error) {
	for word := range strings.SplitSeq(strings.Join(values, ","), ",") {
		switch state := approvals.State(strings.TrimSpace(word)); {
		case slices.Contains(approvals.States(), state):
			out = append(out, state)
		case state != "":
			var names []string
			for _, s := range approvals.States() {
				names = append(names, string(s))
			}
			return nil, &Error{"state", "there is no state " + problem.Quote(word) + "; use one of: " + strings.Join(names, ", ")}
		}
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// parseEffects parses comma-separated values of took_effect.
func parseEffects(text string) (string, error) {
	words := strings.Fields(strings.ReplaceAll(strings.ToLower(text), ",", " "))
	for _, word := range words {
		if !slices.Contains([]story.Effect{story.TookEffect, story.NoEffect, story.EffectUnknown}, story.Effect(word)) {
			return "", &Error{"took_effect", "took_effect cannot be " + problem.Quote(word) + "; use yes, no or unknown"}
		}
	}
	slices.Sort(words)
	return strings.Join(slices.Compact(words), " "), nil
}

// parseTime parses a time, or a date as the start of that day in UTC.
func parseTime(name, text string) (time.Time, error) {
	t, valid := lenient.Time(text)
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		t, valid = day, true
	}
	if text != "" && (!valid || t.Year() < 1970) {
		return time.Time{}, &Error{name, name + " must be a time such as 2026-03-02T09:00:00Z, or a date"}
	}
	return t, nil
}

// matches reports whether a ticket, as the viewer is shown it, matches. The ticket needs its decisions.
func (q Query) matches(t approvals.Ticket, dir approvals.Directory) bool {
	return (len(q.States) == 0 || slices.Contains(q.States, t.State)) && // it may have changed during the scan
		(q.Rule == "" || q.Rule == t.Plan.Rule) && (q.Upstream == "" || q.Upstream == t.Call.Upstream) &&
		(q.TookEffect == "" || slices.Contains(strings.Fields(q.TookEffect), string(story.FinalEffect(t)))) &&
		(q.Report == "" || hasReported(t, q.Report)) && (q.Person == "" || q.involves(t, dir)) && q.matchesTexts(t) &&
		q.matchesMetadata(t)
}

func (q Query) matchesMetadata(t approvals.Ticket) bool {
	for key, value := range t.Metadata {
		if key+":"+value == q.Metadata {
			return true
		}
	}
	return q.Metadata == ""
}

// Decisions returns the decisions that count for a ticket: its own, or those of the grant or run that approved it.
func Decisions(t approvals.Ticket) []approvals.Decision {
	if t.UsesGrant() {
		return t.Grant.Approvals
	}
	return t.Decisions
}

func (q Query) involves(t approvals.Ticket, dir approvals.Directory) bool {
	person := fold.Text(q.Person)
	was := func(name string, at time.Time) bool {
		byName := fold.Text(name) == person // that also finds its earlier holders, whom nothing else may find
		return byName || dir.Register.Acted(q.aliases, name, at)
	}
	is := func(name string) bool { return was(name, t.CreatedAt) }
	decided := slices.ContainsFunc(Decisions(t), func(d approvals.Decision) bool { return was(d.Person, d.At) || was(d.For, d.At) })
	if decided || is(t.OnBehalfOf) || slices.ContainsFunc(t.Requesters(), is) {
		return true
	}
	behalf, _ := policy.PersonOf(dir, t.OnBehalfOf)
	return is(behalf)
}

// matchesTexts checks Path and Text.
func (u Unindexed) matchesTexts(t approvals.Ticket) bool {
	if u.Path != "" && !strings.Contains(searchable(withDecoded(t.Call.Path)), u.Path) {
		return false
	}
	if u.Text == "" {
		return true
	}
	summary := t.ShownSummary()
	texts := []string{summary.Title, t.Justification, withDecoded(t.Call.Path)}
	for _, part := range display.Mask(t).Query() {
		texts = append(texts, withDecoded(part.Text))
	}
	for _, f := range summary.Fields {
		texts = append(texts, f.Value)
	}
	for _, value := range t.Metadata {
		texts = append(texts, value)
	}
	all := searchable(strings.Join(texts, "\n"))
	for term := range terms(u.Text) {
		if !namesID(term.text, t.ID) && !term.in(all) {
			return false
		}
	}
	return true
}

// namesID reports whether a word is a ticket's id, whole or as a card shortens it. Any other part would match by chance.
func namesID(word, id string) bool {
	short, isShort := approvals.ParseShortID(word)
	return word == id || isShort && short.Names(id)
}

// searchable folds a text. It adds the form that cards show, in which invisible and imitating characters are spelled out.
func searchable(text string) string {
	if !fold.IsASCII(text) {
		text += "\n" + describe.Spelled(text)
	}
	return fold.Text(text)
}

// withDecoded returns a part of a URL as it is sent, followed by its decoded form if that differs.
func withDecoded(text string) string {
	if !strings.Contains(text, "%") {
		return text
	}
	decoded, _ := url.PathUnescape(text) // "" if it is malformed
	return text + "\n" + decoded
}
