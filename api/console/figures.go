package console

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db/reports"
)

// figuresPage charts ticket volume, outcomes and approval times.
type figuresPage struct {
	Days int
	// Since is the first day.
	Since time.Time
	reports.Figures
	Volume   []column
	Segments []segment
	// Most is the number of tickets on the busiest day, and Total the number on all days.
	Most, Total int64
	// Scale labels the vertical axis from the top down, and Ticks the horizontal one.
	Scale  [3]int64
	Ticks  []time.Time
	ByRule []ruleFigure
}

// column is one day's stacked bar, in a view box of 100 by 100.
type column struct {
	Day   time.Time
	X, W  string
	Parts []part
	Total int64
}

// part is one segment of a column. Link lists its tickets.
type part struct {
	Tone, Link string
	Y, H       string
	Tickets    int64
}

// segment is the states that share a colour in the chart. Tone is its CSS class.
type segment struct{ Tone, Word, States string }

// segments are in the order of a column, from the bottom up.
var segments = []segment{
	{"good", "succeeded", "succeeded"},
	{"go", "approved or sending", "approved,executing"},
	{"wait", "approval needed or question open", "pending,needs_info"},
	{"still", "expired or cancelled", "expired,cancelled"},
	{"denied", "denied", "denied"},
	{"bad", "failed", "failed"},
	{"doubt", "outcome unknown", "outcome_unknown"},
}

func (s segment) has(state approvals.State) bool {
	return slices.Contains(strings.Split(s.States, ","), string(state))
}

// ruleFigure is what a rule asked of approvers, and whether that was worth their attention.
type ruleFigure struct{ reports.RuleFigure }

const (
	// enoughCards is how many cards must have ended before a rule is pointed out.
	enoughCards = 5
	// quickApproval is the time in which nine of ten approvals must come.
	quickApproval = 30 * time.Second
)

// Ended counts the cards that were approved or denied, or expired.
func (r ruleFigure) Ended() int64 { return r.Approved + r.Denied + r.Expired }

// ApprovedPercent is the share of Ended that was approved. It is rounded down, so 100 means all.
func (r ruleFigure) ApprovedPercent() int64 { return 100 * r.Approved / max(r.Ended(), 1) }

// AlwaysApproved reports whether every card was approved, and nearly all within seconds.
func (r ruleFigure) AlwaysApproved() bool {
	return r.Approved >= enoughCards && r.Approved == r.Ended() && r.Slow <= quickApproval
}

// OftenExpires reports whether a fifth of the cards or more expired, and not just one.
func (r ruleFigure) OftenExpires() bool {
	return r.Ended() >= enoughCards && r.Expired > 1 && 5*r.Expired >= r.Ended()
}

// Link returns the address of the period's tickets that match more filters, given as pairs of a name and a value.
func (p figuresPage) Link(pairs ...string) string {
	filters := url.Values{"created_after": {p.Since.Format(time.DateOnly)}}
	for pair := range slices.Chunk(pairs, 2) {
		filters.Set(pair[0], pair[1])
	}
	return ticketsURL(filters)
}

// figures counts the tickets of the last days.
func (v *visit) figures() error {
	days, known := map[string]int{"": 30, "7": 7, "30": 30, "90": 90}[v.r.URL.Query().Get("days")]
	if !known {
		return errForm
	}
	today := v.now.UTC().Truncate(24 * time.Hour)
	since := today.AddDate(0, 0, 1-days)
	counted, err := v.store.Figures(v.ctx(), since)
	if err != nil {
		return err
	}
	page := figuresPage{Days: days, Since: since, Figures: counted, Segments: segments}
	for _, r := range counted.Attention {
		page.ByRule = append(page.ByRule, ruleFigure{r})
	}
	page.draw()
	return v.render(http.StatusOK, "figures", page)
}

func (p *figuresPage) draw() {
	by, totals := make(map[time.Time]map[segment]int64), make(map[time.Time]int64)
	for _, d := range p.Figures.Days {
		day := d.Day.UTC()
		if by[day] == nil {
			by[day] = make(map[segment]int64)
		}
		by[day][segments[slices.IndexFunc(segments, func(s segment) bool { return s.has(d.State) })]] += d.Tickets
		totals[day] += d.Tickets
		p.Total += d.Tickets
		p.Most = max(p.Most, totals[day])
	}
	half := roundUp((p.Most + 1) / 2)
	p.Scale = [3]int64{2 * half, half, 0}
	width := 100 / float64(p.Days)
	for i := range p.Days {
		day := p.Since.AddDate(0, 0, i)
		if i%(p.Days/6) == 0 {
			p.Ticks = append(p.Ticks, day)
		}
		c := column{Day: day, X: decimal((float64(i) + 0.1) * width), W: decimal(width * 0.8), Total: totals[day]}
		top := 100.0
		for _, s := range segments {
			if n := by[day][s]; n > 0 {
				h := 100 * float64(n) / float64(p.Scale[0])
				top -= h
				link := p.Link("created_after", day.Format(time.DateOnly), "created_before", day.AddDate(0, 0, 1).Format(time.DateOnly), "state", s.States)
				c.Parts = append(c.Parts, part{Tone: s.Tone, Link: link, Y: decimal(top), H: decimal(h), Tickets: n})
			}
		}
		p.Volume = append(p.Volume, c)
	}
}

// roundUp returns the lowest positive number with one significant digit that is at least n.
func roundUp(n int64) int64 {
	unit := int64(1)
	for n > 10*unit {
		unit *= 10
	}
	return max((n+unit-1)/unit, 1) * unit
}

func decimal(f float64) string { return strconv.FormatFloat(f, 'f', 2, 64) }

// share returns n as a percentage of whole, for the width of a bar. It is 0 if whole is 0.
func share(n, whole any) string {
	a, b := number(n), number(whole)
	if b <= 0 {
		return "0"
	}
	return decimal(min(100*a/b, 100))
}

func number(v any) float64 {
	switch n := v.(type) {
	case int:
		return float64(n)
	case int64:
		return float64(n)
	case time.Duration:
		return float64(n)
	}
	return 0
}

// slowest returns the longest time in a list, which sets the scale of the bars.
func slowest(paces []reports.PaceFigure) (most time.Duration) {
	for _, p := range paces {
		most = max(most, p.Slow)
	}
	return most
}

// toneWord returns the legend text of a tone.
func toneWord(tone string) string {
	return segments[slices.IndexFunc(segments, func(s segment) bool { return s.Tone == tone })].Word
}
