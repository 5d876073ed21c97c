package policy

import (
	"maps"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/text/lenient"
	"countersign/policy/internal/yamlfile"
)

// maxDelegates bounds a chain of delegates. Package approvals has the same limit.
const maxDelegates = 10

// away decodes a person's absence and their delegate.
func (d *decoder) away(p *personDraft) yamlfile.Field {
	return func(n ast.Node) {
		var a awayDraft
		var until yamlfile.Word
		d.Object(n, "away", yamlfile.Fields{"until": d.Word(&until), "delegate": d.Word(&a.delegate)}, "until")
		if until.Text != "" {
			a.until = d.instant(until)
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
	circular := make(map[string]bool)
	for _, p := range d.draft.people {
		at, seen := p.name.Text, map[string]bool{p.name.Text: true}
		for hops := 1; next[at].Text != "" && !circular[at]; hops++ {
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
		out[p.name.Text] = approvals.Absence{Until: p.away.until, Delegate: p.away.delegate.Text}
	}
	return out
}
