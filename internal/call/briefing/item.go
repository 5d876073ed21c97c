package briefing

import (
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
	"countersign/internal/text/shorten"
)

// Item is one thing that an approver must know.
type Item struct {
	Kind Kind
	// Words are Countersign's own. They are sentences, or else the heading of Quote, List or Changes.
	Words []Span
	// List has a line for each of some other tickets.
	List [][]Span
	// Quote is a person's text, or "".
	Quote string
	// Changes are the values that differ, old and new. They can be long. MoreChanges counts those that are left out.
	Changes     []approvals.FieldChange
	MoreChanges int
	// Copy is set if the same call waits on an earlier ticket, or if another caller's can differ only in a hidden value.
	Copy bool

	// comparison is what Changes were made from.
	comparison *comparison
	// also has the grave kinds that the item has besides that of its Kind.
	also Graves
}

func (i Item) graves() Graves { return graves[i.Kind].grave | i.also }

// Span is a part of an item's words. No text is escaped.
type Span struct {
	Style Style
	Text  string
	// At is the time of a span with the style [Time] or [Date].
	At time.Time
}

// Style says what a span holds.
type Style string

// The styles of a span.
const (
	Plain  Style = "plain"
	Strong Style = "strong"
	Code   Style = "code"
	// Names is a plain text that can have people's names, and Person is one name.
	Names  Style = "names"
	Person Style = "person"
	// Ticket is the id of another ticket.
	Ticket Style = "ticket"
	// Time says when something happened. Its layout includes what joins it to the words before it.
	Time Style = "time"
	// Date is a time that stands alone.
	Date Style = "date"
	// Quoted is a text that a person or a caller has written.
	Quoted Style = "quoted"
)

func plain(text string) Span  { return Span{Style: Plain, Text: text} }
func strong(text string) Span { return Span{Style: Strong, Text: text} }
func names(text string) Span  { return Span{Style: Names, Text: text} }

func say(kind Kind, words ...Span) Item { return Item{Kind: kind, Words: words} }

// Heading returns an item's words as plain text.
func (i Item) Heading(dir approvals.Directory) string { return plainText(i.Words, dir) }

// Listed returns the lines of an item's list as plain text.
func (i Item) Listed(dir approvals.Directory) (lines []string) {
	for _, line := range i.List {
		lines = append(lines, plainText(line, dir))
	}
	return lines
}

func plainText(words []Span, dir approvals.Directory) string {
	const layout = "2006-01-02 15:04 UTC"
	var b strings.Builder
	for _, s := range words {
		switch s.Style {
		case Time:
			b.WriteString(" on " + s.At.UTC().Format(layout))
		case Date:
			b.WriteString(s.At.UTC().Format(layout))
		case Names, Person:
			b.WriteString(dir.WithNames(s.Text))
		case Plain, Strong, Code, Ticket, Quoted:
			b.WriteString(s.Text)
		}
	}
	return b.String()
}

// Lines returns an item's changes as plain text, with long values cut around their differences.
func (i Item) Lines() (lines []string) {
	const roomName, roomValue = 80, 500
	for _, c := range i.Changes {
		c.Old, c.New = shorten.Pair(c.Old, c.New, roomValue)
		before, after := describe.ChangeSides(c)
		lines = append(lines, shorten.Middle(c.Name, roomName)+": "+before+" → "+after)
	}
	if i.MoreChanges > 0 {
		lines = append(lines, "and "+plural.Number(i.MoreChanges)+" more")
	}
	return lines
}

// Sentence returns a whole item as plain text.
func (i Item) Sentence(dir approvals.Directory) string {
	if lines := i.Lines(); lines != nil {
		return i.Heading(dir) + ": " + strings.Join(lines, "; ")
	}
	if i.List != nil {
		return i.Heading(dir) + " " + strings.Join(i.Listed(dir), "; ") + "."
	}
	return i.Heading(dir) + i.Quote
}
