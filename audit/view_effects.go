package audit

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/account"
)

// effectViewRow returns the ticket's row in audit.effects.
func effectViewRow(t approvals.Ticket) viewRow {
	r := viewRow{"ticket": t.ID, "took_effect": orNull(account.FinalEffect(t)), "finding": nil, "finding_reason": nil, "found_by": nil, "found_at": nil}
	if f := t.NewestFinding(); f != nil {
		r["finding"], r["finding_reason"] = f.Outcome, f.Reason
		r["found_by"], r["found_at"] = f.By.Name, BundleTime(f.At)
	}
	return r
}

// effectsCheck checks audit.effects. A bundle has the findings after all tickets, so the rows are read twice: with each
// ticket, and at the end for the tickets with a finding. Only those stay in memory. A nil *effectsCheck checks nothing.
type effectsCheck struct {
	rows *viewReader
	// unexplained says how rows differ from their tickets, where a finding could explain that.
	unexplained map[string]string
	// newest has the last finding of each ticket. It is nil after a faulty event, which has been reported.
	newest map[string]*approvals.Finding
}

func newEffectsCheck(rows *viewReader) *effectsCheck {
	return &effectsCheck{rows: rows, unexplained: make(map[string]string), newest: make(map[string]*approvals.Finding)}
}

// ticket checks the row of a ticket, unless it shows a finding that the ticket's own events lack.
func (c *effectsCheck) ticket(t approvals.Ticket) {
	if c == nil {
		return
	}
	key, want := rowKey{name: t.ID}, effectViewRow(t)
	if row := c.rows.peek(); row != nil && row.key() == key && t.TakesFinding() && !equalJSON(nil, row.Columns["finding"]) {
		if difference := differenceOf(want, row); difference != "" {
			c.unexplained[t.ID] = difference
		}
		c.rows.next() // a second row of the ticket is then unexpected
		return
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
	c.newest[id] = nil
	var data Checked
	if !faulty && json.Unmarshal(x.record.Data, &data) == nil {
		c.newest[id] = &approvals.Finding{Outcome: data.Outcome, Reason: data.Reason, By: x.record.Actor, At: x.record.At}
	}
}

// finish compares the rows with the findings. A selection may lack the events of a ticket's findings.
func (c *effectsCheck) finish() {
	if c == nil || c.rows.rows.failed {
		return
	}
	v := c.rows.v
	for _, id := range slices.Sorted(maps.Keys(c.unexplained)) {
		if _, found := c.newest[id]; !found && v.b.Manifest.Selection == "" {
			c.rows.report(rowKey{name: id}, c.unexplained[id])
		}
	}
	if len(c.newest) == 0 {
		return
	}
	again := &viewReader{v: v, view: effectsView, rows: newParsedLines[BundleViewRow](v, viewPart(effectsView))}
	for row := again.peek(); row != nil; row = again.next() {
		f := c.newest[row.Key]
		if f == nil {
			continue
		}
		want := effectViewRow(approvals.Ticket{ID: row.Key, State: f.Outcome, Finding: f}) // a finding overrules the rest of its ticket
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
