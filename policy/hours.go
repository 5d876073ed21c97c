package policy

import (
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// Hours are the working hours of a group.
type Hours struct {
	// Timezone is an IANA name, such as Europe/Berlin.
	Timezone string
	// Days are the working days, ordered from Monday. Default Monday to Friday.
	Days []time.Weekday
	// From and To are local clock times, as durations since the midnight that begins a working day. To is later than From,
	// and above 24 h if the hours pass midnight.
	From, To time.Duration
	// Holidays are dates, such as 2026-12-25, in order.
	Holidays []string

	zone *time.Location
	// closed are the holidays, as midnight in UTC.
	closed []time.Time
}

const (
	maxHolidays = 500
	// maxSpans bounds the working intervals of one stage over the longest ticket lifetime. A stage with at most
	// fewGroups groups cannot exceed it, because each group adds one interval a day.
	maxSpans  = 128
	fewGroups = 4
)

var weekdays = []string{"mon", "tue", "wed", "thu", "fri", "sat", "sun"}

func (d *decoder) hours(g *groupDraft) yamlfile.Field {
	return func(n ast.Node) {
		h := &Hours{Days: []time.Weekday{time.Monday, time.Tuesday, time.Wednesday, time.Thursday, time.Friday}}
		var zone, to yamlfile.Word
		var days, holidays []yamlfile.Word
		before := len(d.Problems)
		d.Object(n, "hours", yamlfile.Fields{
			"timezone": d.Word(&zone),
			"days":     d.CappedList("days", len(weekdays), d.weekday(&days)),
			"from":     d.clock(&h.From, new(yamlfile.Word), 0),
			"to":       d.clock(&h.To, &to, day),
			"holidays": d.CappedList("holidays", maxHolidays, d.date(&holidays)),
		}, "timezone", "from", "to")
		d.timezone(h, zone)
		if len(days) > 0 {
			h.Days = nil
		}
		for i, name := range weekdays {
			if slices.Contains(yamlfile.Texts(days), name) {
				h.Days = append(h.Days, time.Weekday((i+1)%len(weekdays)))
			}
		}
		h.Holidays = sorted(yamlfile.Texts(holidays))
		for _, text := range h.Holidays {
			date, _ := time.Parse(time.DateOnly, text) // it has just been parsed
			h.closed = append(h.closed, date)
		}
		if len(d.Problems) > before {
			return
		}
		if h.To == h.From {
			d.Problem(to.At, `write from: "00:00" and to: "24:00" for a whole day`, "from and to are the same time")
			return
		}
		if h.To < h.From {
			h.To += day
		}
		g.hours = h
	}
}

// weekday decodes one day of the week.
func (d *decoder) weekday(dst *[]yamlfile.Word) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		d.Word(&w)(n)
		w.Text = shortWeekday(w.Text)
		switch {
		case w.Text == "":
		case !slices.Contains(weekdays, w.Text):
			d.Problem(w.At, phrase.DidYouMean(w.Text, weekdays), "days are %s", strings.Join(weekdays, ", "))
		case slices.Contains(yamlfile.Texts(*dst), w.Text):
			d.Problem(w.At, "", "days has %q twice", w.Text)
		default:
			*dst = append(*dst, w)
		}
	}
}

// shortWeekday turns Mon, Tues or Wednesday into the form of weekdays, and leaves other text alone.
func shortWeekday(text string) string {
	lower := strings.ToLower(text)
	for weekday := range time.Weekday(len(weekdays)) {
		if len(lower) >= len("mon") && strings.HasPrefix(strings.ToLower(weekday.String()), lower) {
			return lower[:len("mon")]
		}
	}
	return text
}

// date decodes one date. Go's YAML libraries write a date as midnight UTC.
func (d *decoder) date(dst *[]yamlfile.Word) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		d.Word(&w)(n)
		w.Text = strings.TrimSuffix(w.Text, "T00:00:00Z")
		_, err := time.Parse(time.DateOnly, w.Text)
		switch {
		case w.Text == "":
		case err != nil:
			d.Problem(w.At, "write 2026-12-25", "this is not a date")
		case slices.Contains(yamlfile.Texts(*dst), w.Text):
			d.Problem(w.At, "", "holidays has %q twice", w.Text)
		default:
			*dst = append(*dst, w)
		}
	}
}

// clock decodes a time of day. late is 24 h if 24:00 is allowed, and otherwise 0.
func (d *decoder) clock(dst *time.Duration, w *yamlfile.Word, late time.Duration) yamlfile.Field {
	return func(n ast.Node) {
		d.Word(w)(n)
		if w.Text == "" {
			return
		}
		text := w.Text
		if strings.Count(text, ":") == 2 {
			text = strings.TrimSuffix(text, ":00")
		}
		t, err := time.Parse("15:04", text)
		_, number := n.(*ast.IntegerNode)
		switch {
		case late > 0 && text == "24:00":
			*dst = late
		case number:
			d.Problem(w.At, `write "17:30" in quotes: YAML 1.1 tools turn an unquoted 17:30 into 1050`, "%s is a number, not a time of day", d.Label)
		case err != nil:
			d.Problem(w.At, `write "09:00"`, "%s is not a time of day", d.Label)
		default:
			*dst = time.Duration(t.Hour())*time.Hour + time.Duration(t.Minute())*time.Minute
		}
	}
}

// timezone loads a zone by name. It refuses the local zone and the leap-second variants, which differ between machines.
func (d *decoder) timezone(h *Hours, w yamlfile.Word) {
	if w.Text == "" {
		return
	}
	h.Timezone = w.Text
	var err error
	h.zone, err = time.LoadLocation(w.Text)
	first, _, _ := strings.Cut(w.Text, "/")
	if err != nil || slices.Contains([]string{"Local", "localtime", "posixrules", "Factory", "posix", "right"}, first) {
		d.Problem(w.At, "write an IANA name, such as Europe/Berlin or UTC", "unknown time zone %q", phrase.Shorten(w.Text))
	}
}

// checkHours bounds the working intervals in the plan of a stage.
func (d *decoder) checkHours(s stageDraft, known map[string]*Hours) {
	some := atWork(sets(s.need), known)
	if len(some) <= fewGroups {
		return
	}
	if n := len(spans(some, anyMonday, anyMonday.Add(maxExpires))); n > maxSpans {
		d.Problem(s.at, "make their hours overlap, or ask fewer groups", "the hours of the groups asked here make %d separate working periods in 30 days, at most %d are allowed", n, maxSpans)
	}
}

// groupHours returns the working hours by group.
func (d *decoder) groupHours() map[string]*Hours {
	out := make(map[string]*Hours)
	for _, g := range d.draft.groups {
		if g.hours != nil {
			out[g.name.Text] = g.hours
		}
	}
	return out
}

var anyMonday = time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC)

// hoursOf returns the working intervals of a stage's approvers between two times. It returns nil, meaning always, if
// the stage names a person or a group without hours.
func (c *Config) hoursOf(stage approvals.Stage, from, to time.Time) []approvals.Interval {
	if len(c.hours) == 0 {
		return nil
	}
	return spans(atWork(stage.Need, c.hours), from, to)
}

// atWork returns the hours of the groups asked, or nil if any approver has no hours.
func atWork(need []approvals.ApproverSet, known map[string]*Hours) []*Hours {
	var out []*Hours
	for _, set := range need {
		for _, name := range set.From {
			h := known[name]
			if h == nil {
				return nil
			}
			if !slices.Contains(out, h) {
				out = append(out, h)
			}
		}
	}
	return out
}

// early extends the intervals before the start time, because the database's clock may be behind.
const early = time.Hour

// never is an interval in the past. It represents no working time, because an empty list means always.
var never = approvals.Interval{From: time.Unix(0, 0).UTC(), To: time.Unix(1, 0).UTC()}

// spans merges working hours into sorted, disjoint intervals. It returns nil if there are no hours.
func spans(some []*Hours, from, to time.Time) []approvals.Interval {
	var all []approvals.Interval
	for _, h := range some {
		all = h.appendSpans(all, from.Add(-early), to)
	}
	if len(all) == 0 && len(some) > 0 {
		return []approvals.Interval{never}
	}
	slices.SortFunc(all, func(a, b approvals.Interval) int { return a.From.Compare(b.From) })
	var out []approvals.Interval
	for _, next := range all {
		if last := len(out) - 1; last >= 0 && !next.From.After(out[last].To) {
			if next.To.After(out[last].To) {
				out[last].To = next.To
			}
			continue
		}
		out = append(out, next)
	}
	return out
}

// Between implements [approvals.WorkingHours].
func (h *Hours) Between(from, to time.Time) []approvals.Interval { return h.appendSpans(nil, from, to) }

// appendSpans appends the working interval of each day that overlaps the period.
func (h *Hours) appendSpans(out []approvals.Interval, from, to time.Time) []approvals.Interval {
	y, m, first := from.In(h.zone).Date()
	// The offset rarely changes in the period, so one lookup is usually enough.
	steady, same := unchanged(h.zone, from.Add(-4*day), to.Add(4*day))
	when := func(shown time.Time, last bool) time.Time {
		if same {
			return shown.Add(-steady)
		}
		return wallClock(shown, h.zone, last)
	}
	for date := time.Date(y, m, first-1, 0, 0, 0, 0, time.UTC); date.Before(to.Add(2 * day)); date = date.Add(day) {
		if !h.workday(date) {
			continue
		}
		span := approvals.Interval{From: when(date.Add(h.From), false), To: when(date.Add(h.To), true)}
		if span.From.Before(span.To) && span.To.After(from) && span.From.Before(to) {
			out = append(out, span)
		}
	}
	return out
}

func (h *Hours) workday(date time.Time) bool {
	_, closed := slices.BinarySearchFunc(h.closed, date, time.Time.Compare)
	return !closed && slices.Contains(h.Days, date.Weekday())
}

// unchanged returns the offset of a zone, if it is the same between two moments.
func unchanged(zone *time.Location, from, to time.Time) (time.Duration, bool) {
	_, end := from.In(zone).ZoneBounds()
	return offset(from, zone), end.IsZero() || end.After(to)
}

// wallClock returns the instant at which a zone's clock shows the time that shown has in UTC. If the clock shows it
// twice, last selects the later instant. If the clock skips it, the result is the instant of the jump.
func wallClock(shown time.Time, zone *time.Location, last bool) time.Time {
	// A day is longer than any offset, so these are the offsets before and after.
	before, after := offset(shown.Add(-day), zone), offset(shown.Add(day), zone)
	a, b := shown.Add(-before), shown.Add(-after)
	one, other := offset(a, zone) == before, offset(b, zone) == after
	switch {
	case one && (!other || !last):
		return a
	case other:
		return b
	}
	jump, _ := a.In(zone).ZoneBounds()
	return jump.UTC()
}

func offset(at time.Time, zone *time.Location) time.Duration {
	_, seconds := at.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}
