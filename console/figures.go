package console

import (
	"net/http"
	"strconv"
	"time"

	"countersign/db"
)

// figuresPage charts ticket volume, outcomes and approval times.
type figuresPage struct {
	Days int
	db.Figures
	Volume []column
	// Most is the number of tickets on the busiest day, and Total the number on all days.
	Most, Total int64
}

// column is one day's stacked bar, in a view box of 100 by 100.
type column struct {
	Day   time.Time
	X, W  string
	Parts []part
	Total int64
}

// part is the segment of a column for the states of one tone.
type part struct {
	Tone    string
	Y, H    string
	Tickets int64
}

// figures counts the tickets of the last days.
func (v *visit) figures() error {
	days, known := map[string]int{"": 30, "7": 7, "30": 30, "90": 90}[v.r.URL.Query().Get("days")]
	if !known {
		return errForm
	}
	today := v.now.UTC().Truncate(24 * time.Hour)
	since := today.AddDate(0, 0, 1-days)
	counted, err := v.c.Store.Figures(v.ctx(), since)
	if err != nil {
		return err
	}
	page := figuresPage{Days: days, Figures: counted}
	page.draw(since)
	return v.render(http.StatusOK, "figures", page)
}

// tones orders the segments of a column, from the bottom up.
var tones = []string{"good", "go", "wait", "still", "bad", "doubt"}

func (p *figuresPage) draw(since time.Time) {
	by := make(map[time.Time]map[string]int64)
	totals := make(map[time.Time]int64)
	for _, d := range p.Figures.Days {
		day := d.Day.UTC()
		if by[day] == nil {
			by[day] = make(map[string]int64)
		}
		by[day][toneOf(d.State)] += d.Tickets
		totals[day] += d.Tickets
		p.Total += d.Tickets
		p.Most = max(p.Most, totals[day])
	}
	width := 100 / float64(p.Days)
	for i := range p.Days {
		day := since.AddDate(0, 0, i)
		c := column{Day: day, X: decimal(float64(i) * width), W: decimal(width * 0.8), Total: totals[day]}
		top := 100.0
		for _, tone := range tones {
			if n := by[day][tone]; n > 0 {
				h := 100 * float64(n) / float64(p.Most)
				top -= h
				c.Parts = append(c.Parts, part{Tone: tone, Y: decimal(top), H: decimal(h), Tickets: n})
			}
		}
		p.Volume = append(p.Volume, c)
	}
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
func slowest(paces []db.PaceFigure) (most time.Duration) {
	for _, p := range paces {
		most = max(most, p.Slow)
	}
	return most
}

// toneWord returns the legend text of a tone.
func toneWord(tone string) string {
	return map[string]string{
		"good": "succeeded", "go": "in progress", "wait": "waiting", "still": "expired or withdrawn", "bad": "denied or failed", "doubt": "unknown",
	}[tone]
}
