package audit

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/story"
)

// effect is what a ticket's events and its findings say about its call.
type effect struct {
	now    story.Effect
	newest *approvals.Finding
	// wasYes is true if the call has counted as having taken effect at any time.
	wasYes bool
}

func effectOf(t approvals.Ticket) effect {
	now := story.FinalEffect(t)
	return effect{now: now, newest: t.NewestFinding(), wasYes: now == story.TookEffect}
}

// after returns the effect after a finding, which overrules the rest of its ticket.
func (e effect) after(f approvals.Finding) effect {
	next := effectOf(approvals.Ticket{State: f.Outcome, Finding: &f})
	next.wasYes = next.wasYes || e.wasYes
	return next
}

// effectColumns returns the columns of audit.effects that a finding changes.
func effectColumns(e effect) viewRow {
	r := viewRow{"took_effect": orNull(e.now), "finding": nil, "finding_reason": nil, "found_by": nil, "found_at": nil}
	if f := e.newest; f != nil {
		r["finding"], r["finding_reason"] = f.Outcome, f.Reason
		r["found_by"], r["found_at"] = f.By.Name, BundleTime(f.At)
	}
	return r
}

// effectsCheck checks a view that shows findings. A bundle has the findings after all tickets, so the rows are read twice:
// with each ticket, and at the end for the tickets with a finding. Only those stay in memory. A nil *effectsCheck checks nothing.
type effectsCheck struct {
	rows    *viewReader
	columns func(effect) viewRow
	// effects has the tickets whose row or whose events show a finding.
	effects map[string]effect
	// unexplained says how rows differ from their tickets, where a finding could explain that.
	unexplained map[string]string
	// found has the tickets with a finding's event. It is false after a faulty one, which has been reported.
	found map[string]bool
}

func newEffectsCheck(rows *viewReader, columns func(effect) viewRow) *effectsCheck {
	return &effectsCheck{rows: rows, columns: columns, effects: make(map[string]effect), unexplained: make(map[string]string), found: make(map[string]bool)}
}

// ticket checks the row of a ticket. want has the columns that need no finding. If the row shows a finding, the others wait.
func (c *effectsCheck) ticket(t approvals.Ticket, want viewRow) {
	if c == nil {
		return
	}
	key, own := rowKey{name: t.ID}, effectOf(t)
	maps.Copy(want, c.columns(own))
	if row := c.rows.peek(); row != nil && row.key() == key && t.TakesFinding() && !equalJSON(nil, row.Columns["finding"]) {
		c.effects[t.ID], c.unexplained[t.ID] = own, differenceOf(want, row)
		for name := range c.columns(own.after(approvals.Finding{})) {
			want[name] = unsigned{}
		}
	}
	c.rows.expect(key, want)
}

// event applies a service event.
func (c *effectsCheck) event(x *parsedEvent, faulty bool) {
	id, ofTicket := strings.CutPrefix(x.row.Stream, "ticket/")
	isFinding := x.row.Type == TypeChecked || x.row.Type == TypeCorrected
	if c == nil || !ofTicket || !isFinding {
		return
	}
	var data Checked
	c.found[id] = !faulty && json.Unmarshal(x.record.Data, &data) == nil
	c.effects[id] = c.effects[id].after(approvals.Finding{Outcome: data.Outcome, Reason: data.Reason, By: x.record.Actor, At: x.record.At})
}

// finish compares the rows with the findings. A selection may lack the events of a ticket's findings.
func (c *effectsCheck) finish() {
	if c == nil || c.rows.rows.failed {
		return
	}
	v := c.rows.v
	for _, id := range slices.Sorted(maps.Keys(c.unexplained)) {
		if _, found := c.found[id]; !found && c.unexplained[id] != "" && v.b.Manifest.Selection == "" {
			c.rows.report(rowKey{name: id}, c.unexplained[id])
		}
	}
	if len(c.found) == 0 {
		return
	}
	again := &viewReader{v: v, view: c.rows.view, rows: newParsedLines[BundleViewRow](v, viewPart(c.rows.view))}
	for row := again.peek(); row != nil; row = again.next() {
		if !c.found[row.Key] {
			continue
		}
		want := make(viewRow)
		for name := range row.Columns { // the first reading has checked the others
			want[name] = unsigned{}
		}
		maps.Copy(want, c.columns(c.effects[row.Key]))
		if difference := differenceOf(want, row); difference != "" {
			again.report(row.key(), difference)
		}
	}
}

// differenceOf describes how a row differs from the expected one, or returns "".
func differenceOf(want viewRow, row *BundleViewRow) string {
	if _, columns := closest([]viewRow{want}, row.Columns); len(columns) > 0 {
		return want.describe(row.Columns, columns)
	}
	return ""
}
