package slack

import (
	"countersign/approvals"
	"countersign/internal/actions/checks"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render"
)

// List renders the dialog that a button of a batch's message opens. first is the view of the batch's first card. rows are
// the first of the approver's waiting tickets, and it lists as many as fit. Every row that can be decided starts selected.
func List(first View, action string, rows []Row, waiting int) ModalView {
	laidOut := make([]render.Row, len(rows))
	for i, r := range rows {
		laidOut[i] = r.current()
	}
	return render.List(first, action, laidOut, waiting)
}

// Row is one ticket in a list from which several are decided at once. It shows what the ticket's card would show.
type Row struct {
	// Title is the summary's title, or else the method and the path. It is escaped, and is not markup.
	Title string
	// Approvable is false if the request must be approved by itself: the row does not show all of it, or its rule or a
	// warning calls for the full view.
	Approvable bool

	row     render.Row
	subject describe.Subject
}

// NewRow lays out v.Ticket for a list. The result does not depend on the progress of the ticket, so it can be compared
// with the row that an approver saw.
func NewRow(v View) Row {
	row := render.NewRow(v)
	return Row{Title: row.Title, Approvable: row.Approvable, row: row, subject: render.SubjectOf(v)}
}

// current returns the layout with the exported fields, which the caller may have changed.
func (r Row) current() render.Row {
	row := r.row
	row.Title, row.Approvable = r.Title, r.Approvable
	return row
}

// Preselected reports whether the row's checkbox starts selected.
func (r Row) Preselected() bool { return r.current().Preselected() }

// Message returns the row's content, to store as the evidence of what an approver saw.
func (r Row) Message() Message { return r.current().Message() }

// Lines returns the text below the title, and the notice, for a web page.
func (r Row) Lines() (lines []string, notice string) { return r.current().Lines() }

// Proof binds a checkbox to the ticket, its digest, the stage and the content of the row. Only a holder of the ticket's
// key can compute it.
func (r Row) Proof() string { return r.current().Proof() }

// Decide returns the transition for one ticket of a list. r must be laid out from the locked ticket, and proof is the
// value of the checkbox that the approver selected. Repeating a decision changes nothing, so a list can be retried.
func (r Row) Decide(actor approvals.Actor, d approvals.Decision, proof string) (approvals.Transition, error) {
	return checks.DecideRow(r.subject, render.ShownRow(r.current()), actor, d, proof)
}
