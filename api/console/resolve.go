package console

import (
	"fmt"
	"net/http"
	"slices"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/tickets"
)

// maxResolved is how many calls in doubt System lists with a checkbox.
const maxResolved = 200

// doubtRow is a call in doubt.
type doubtRow struct {
	Item                 item
	Resolvable, Selected bool
}

// mayResolve reports whether the visitor can record a finding on a ticket.
func (v *visit) mayResolve(t approvals.Ticket) bool {
	return story.AwaitsFinding(t) && v.may(operator) && !v.config.Requester(v.name, t)
}

// mayCorrect reports whether the visitor can record a finding that needs a confirmation.
func (v *visit) mayCorrect(t approvals.Ticket) bool {
	return t.TakesFinding() && !story.AwaitsFinding(t) && v.may(operator) && !v.config.Requester(v.name, t)
}

// callsInDoubt lists the calls that wait for an operator's finding. Beyond maxResolved, it has only their IDs.
func (v *visit) callsInDoubt(selected []string) (rows []doubtRow, more []string, err error) {
	ids, err := v.store.CallsInDoubt(v.ctx())
	if err != nil || len(ids) == 0 {
		return nil, nil, err
	}
	n := min(len(ids), maxResolved)
	tickets, err := v.store.Outlines(v.ctx(), ids[:n])
	slices.SortFunc(tickets, func(a, b approvals.Ticket) int { return slices.Index(ids, a.ID) - slices.Index(ids, b.ID) })
	for _, t := range tickets {
		item := v.item(t)
		if story.MayCompleteLate(t) {
			item.Note = "An API may still complete a request that got a 500"
		}
		rows = append(rows, doubtRow{Item: item, Resolvable: v.mayResolve(t), Selected: slices.Contains(selected, t.ID)})
	}
	return rows, ids[n:], err
}

// resolve records the real outcome of a call. Its route admits every person, so that an attempt
// without the operator role is audited.
func (v *visit) resolve() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	outcome := approvals.State(v.r.PostFormValue("outcome"))
	if v.may(operator) && outcome != approvals.Succeeded && outcome != approvals.Failed {
		return errForm
	}
	report := make(map[string]string)
	for name := range t.Plan.ResponseReport {
		if value := v.typed("report." + name); value != "" {
			report[name] = value
		}
	}
	record := v.user().Resolve
	if v.r.PostFormValue("correct") == "true" {
		record = v.user().Correct
	}
	_, err = v.store.Advance(v.ctx(), tickets.Ref{ID: t.ID}, record(outcome == approvals.Succeeded, v.typed("reason"), report))
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotOperator:
		return v.forbidden(operator)
	case err != nil:
		return err
	}
	return v.redirect("/console/t/" + t.ID)
}

// resolveSelected records one finding for each ticked call, and shows System with the result.
func (v *visit) resolveSelected() error {
	ids := slices.Compact(slices.Sorted(slices.Values(v.r.PostForm["row"]))) //nolint:forbidigo // a field of the request, not a call
	outcome, reason := approvals.State(v.r.PostFormValue("outcome")), v.typed("reason")
	askAgain := func(trouble string) error {
		return v.showOperations(http.StatusBadRequest, batchResult{Trouble: trouble, Comment: reason, Selected: ids})
	}
	switch {
	case outcome != approvals.Succeeded && outcome != approvals.Failed,
		slices.ContainsFunc(ids, func(id string) bool { return !approvals.ValidTicketID(id) }):
		return errForm
	case len(ids) == 0, len(ids) > maxResolved:
		return askAgain(fmt.Sprintf("Select from 1 to %d calls.", maxResolved))
	}
	tried := make(map[string]error)
	var failure error
	for _, id := range ids {
		_, err := v.store.Advance(v.ctx(), tickets.Ref{ID: id}, v.user().Resolve(outcome == approvals.Succeeded, reason, nil))
		tried[id] = rowRefusal(err)
		if err != nil && approvals.ErrorCode(tried[id]) == "" {
			failure = err
			break
		}
	}
	v.list = v.listResult("Your finding is recorded", ids, tried)
	if failure != nil {
		return failure
	}
	if v.list.Selected != nil {
		v.list.Comment = reason
	}
	return v.showOperations(v.list.status(), v.list)
}
