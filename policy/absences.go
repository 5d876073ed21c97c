package policy

import (
	"maps"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/text/lenient"
	"countersign/policy/yamlfile"
)

// maxDelegates bounds a chain of delegates. Package approvals has the same limit.
const maxDelegates = 10

// away decodes a person's absence and their delegate.
func (d *decoder) away(p *personDraft) yamlfile.Field {
	return func(n ast.Node) {
		var a awayDraft
		var from, until yamlfile.Word
		d.Object(n, "away", yamlfile.Fields{"from": d.Word(&from), "until": d.Word(&until), "delegate": d.Word(&a.delegate)}, "until")
		if until.Text != "" {
			a.until = d.instant(until)
		}
		if from.Text != "" {
			a.from = d.instant(from)
		}
		if !a.until.IsZero() && !a.from.Before(a.until) {
			d.Problem(from.At, "until is the day on which they are back", "from must be before until")
		}
		p.away = &a
	}
}

// instant parses a time. A date alone means midnight UTC.
func (d *decoder) instant(w yamlfile.Word) time.Time {
	if t, ok := lenient.Time(w.Text); ok {
		return t
	}
	if t, err := time.Parse(time.DateOnly, w.Text); err == nil {
		return t
	}
	d.Problem(w.At, "write 2026-12-24 or 2026-12-24T09:00:00+01:00", "this is not a date, or a time with a zone")
	return time.Time{}
}

// checkAway checks that delegates exist and that their chains end. It does not check the dates, because whether a file
// loads must not depend on the day. A call that cannot be approved because of absences is refused at submit.
func (d *decoder) checkAway() {
	people, next := d.personNames(), make(map[string]yamlfile.Word)
	for _, p := range d.draft.people {
		if p.away == nil || p.away.delegate.Text == "" {
			continue
		}
		to := p.away.delegate
		if to.Text == p.name.Text {
			d.Problem(to.At, "", "%q cannot be their own delegate", to.Text)
			continue
		}
		d.isPerson(to, people, "a delegate is one person")
		next[p.name.Text] = to
	}
	d.checkChains(next)
}

// checkChains reports each cycle of delegates once, and chains that are too long.
func (d *decoder) checkChains(next map[string]yamlfile.Word) {
	circular, absences := make(map[string]bool), d.absences()
	for _, p := range d.draft.people {
		at, seen, all := p.name.Text, map[string]bool{p.name.Text: true}, absences[p.name.Text]
		for hops := 1; next[at].Text != "" && !circular[at]; hops++ {
			if all = overlap(all, absences[at]); !all.Until.IsZero() && !all.From.Before(all.Until) {
				break // they are never all away, so two people can stand in for each other
			}
			to := next[at]
			if seen[to.Text] {
				d.Problem(to.At, "", "the delegates form a cycle: %q ends up as their own delegate", to.Text)
				maps.Copy(circular, seen)
				break
			}
			if hops > maxDelegates {
				d.Problem(next[p.name.Text].At, "", "the chain of delegates that begins here is longer than %d", maxDelegates)
				break
			}
			at, seen[to.Text] = to.Text, true
		}
	}
}

// absences returns the absences by person, or nil if there are none.
func (d *decoder) absences() map[string]approvals.Absence {
	var out map[string]approvals.Absence
	for _, p := range d.draft.people {
		if p.away == nil {
			continue
		}
		if out == nil {
			out = make(map[string]approvals.Absence)
		}
		out[p.name.Text] = approvals.Absence{From: p.away.from, Until: p.away.until, Delegate: p.away.delegate.Text}
	}
	return out
}

// overlap returns the time in which two people are both away.
func overlap(a, b approvals.Absence) approvals.Absence {
	if b.From.After(a.From) {
		a.From = b.From
	}
	if b.Until.Before(a.Until) {
		a.Until = b.Until
	}
	return a
}
