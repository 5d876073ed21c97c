package console

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/amounts"
	"countersign/internal/call/briefing"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render" //nolint:depguard // see shownRow
)

// maxBatchRows bounds the rows of one batch in the inbox, and maxBatches the batches that are listed with checkboxes.
const maxBatchRows, maxBatches = 50, 5

// batchList is the tickets of one caller that wait for the visitor at the same stage of a rule.
type batchList struct {
	Caller, Rule string
	// Count and Totals cover all these tickets. Rows are the largest of them.
	Count   int
	Totals  []string
	Without int
	Rows    []batchRow
	// Shared are the facts that all rows have. Newest is the latest ticket, by which the script tells that the list has changed.
	Shared, Newest string
}

// batchRow is a ticket with a checkbox.
type batchRow struct {
	ID, Title, Facts, Notice string
	Lines                    []string
	Briefing                 briefing.Briefing
	// Value is what the checkbox submits: the ticket, its stage, its digest and the row's proof.
	Value string
	// NeedsOwnTick means that Select all skips the row.
	Approvable, NeedsOwnTick bool
}

// splitBatches takes the batches out of the waiting tickets, and returns the other tickets too.
func (v *visit) splitBatches(ctx context.Context, waiting []approvals.Ticket) (lists []batchList, rest []approvals.Ticket, err error) {
	groups := make(map[string][]approvals.Ticket)
	keyOf := func(t approvals.Ticket) string { return fmt.Sprintf("%q %q %d", t.Caller, t.Plan.Rule, t.Stage) }
	for _, t := range waiting {
		if v.batches(t) {
			groups[keyOf(t)] = append(groups[keyOf(t)], t)
		}
	}
	listed := make(map[string]bool)
	for _, t := range waiting {
		key := keyOf(t)
		if len(groups[key]) > 1 && !listed[key] && len(lists) < maxBatches {
			list, err := v.batchList(ctx, groups[key])
			if err != nil {
				return nil, nil, err
			}
			listed[key], lists = true, append(lists, list)
		}
		if !listed[key] || !v.batches(t) {
			rest = append(rest, t)
		}
	}
	return lists, rest, nil
}

// batches is [policy.Config.Batches] for a ticket that was read without its body.
func (v *visit) batches(t approvals.Ticket) bool {
	hasBody := slices.Contains([]string{http.MethodPost, http.MethodPut, http.MethodPatch}, t.Call.Method)
	if t.Plan.Sensitive && hasBody {
		return false
	}
	return v.config.Batches(t)
}

// shownRow lays out a ticket as Slack's list does. A row is approvable only if the card has room for the whole call, and its
// proof and its stored evidence are made from Slack's blocks.
func shownRow(s describe.Subject) checks.Row {
	return render.ShownRow(render.NewRow(render.NewView(s)))
}

func (v *visit) batchList(ctx context.Context, outlines []approvals.Ticket) (batchList, error) {
	amounts.Sort(outlines)
	list := batchList{Caller: outlines[0].Caller, Rule: outlines[0].Plan.Rule, Count: len(outlines)}
	list.Totals, list.Without = amounts.Totals(outlines)
	var ids []string
	for _, t := range outlines[:min(len(outlines), maxBatchRows)] {
		ids = append(ids, t.ID)
	}
	tickets, err := v.store.TicketsByID(ctx, ids)
	if err != nil {
		return list, err
	}
	briefings, err := v.reader().BriefAll(ctx, tickets)
	if err != nil {
		return list, err
	}
	amounts.Sort(tickets)
	rows := make([]render.Row, len(tickets))
	for i, t := range tickets {
		rows[i] = render.NewRow(render.Briefed(render.NewView(v.subject(t)), briefings[t.ID]))
	}
	shared := render.SharedFacts(rows)
	list.Shared = strings.Join(shared, " · ")
	for _, t := range outlines {
		list.Newest = max(list.Newest, t.ID)
	}
	for i, t := range tickets {
		row := rows[i]
		_, notice := row.Lines()
		facts, lines := render.OwnFacts(row, shared)
		list.Rows = append(list.Rows, batchRow{
			ID: t.ID, Title: row.Title, Facts: facts, Lines: lines, Notice: notice, Briefing: render.Beside(row),
			Approvable: row.Approvable, NeedsOwnTick: !row.Preselected(),
			Value: fmt.Sprintf("%s %d %s %s", t.ID, t.Stage, t.Digest, row.Proof()),
		})
	}
	return list, nil
}

// selection is a parsed checkbox value.
type selection struct {
	stage         int
	digest, proof string
}

// selections returns the selected rows of the form, by ticket.
func (v *visit) selections() (map[string]selection, error) {
	out := make(map[string]selection)
	for _, value := range v.r.PostForm["row"] { //nolint:forbidigo // a field of the request, not a call
		var id string
		var s selection
		if _, err := fmt.Sscanf(value, "%s %d %s %s", &id, &s.stage, &s.digest, &s.proof); err != nil || !approvals.ValidTicketID(id) || len(out) == maxBatchRows {
			return nil, &approvals.Error{Code: approvals.CodeInvalid, Message: "the selection is not valid; reload the inbox and select again"}
		}
		out[id] = s
	}
	return out, nil
}

// decideBatch makes one decision for each selected ticket, and shows the inbox with the result.
func (v *visit) decideBatch() error {
	verdict := approvals.Verdict(v.r.PostFormValue("verdict"))
	selected, err := v.selections()
	switch {
	case err != nil:
		return err
	case verdict != approvals.Approve && verdict != approvals.Deny:
		return &approvals.Error{Code: approvals.CodeInvalid, Message: "choose Approve selected or Deny selected"}
	case len(selected) == 0:
		return v.showInbox(http.StatusBadRequest, batchResult{Trouble: "Select at least one call.", Comment: v.typed("comment")})
	}
	tickets, missing, err := v.selectedTickets(selected)
	if err != nil {
		return err
	}
	submission, err := actions.NewSubmission(v.ctx(), v.reader(), verdict, tickets)
	if err != nil {
		return err
	}
	tried := make(map[string]error)
	for _, id := range missing {
		tried[id] = &approvals.Error{Code: approvals.CodeNotFound, Message: "there is no such ticket"}
	}
	_, err = actions.InSubmitOrder(tickets, func(t approvals.Ticket) error {
		row := selected[t.ID]
		d := approvals.Decision{Verdict: verdict, Comment: v.typed("comment"), Stage: row.stage, Digest: row.digest}
		selected := actions.Row{Ticket: t, Decision: d, Proof: row.proof, Subject: v.subject, LayOut: shownRow}
		tried[t.ID] = rowRefusal(v.approver(t).DecideRow(v.ctx(), v.store, submission, selected))
		return tried[t.ID]
	})
	word := map[approvals.Verdict]string{approvals.Approve: "approval", approvals.Deny: "denial"}[verdict]
	v.list = v.listResult("Your "+word+" is counted", slices.Sorted(maps.Keys(selected)), tried)
	if err != nil {
		return err
	}
	if v.list.Selected != nil {
		v.list.Comment = v.typed("comment")
	}
	return v.showInbox(v.list.status(), v.list)
}

// selectedTickets reads the selected tickets. missing has the ids of those that the visitor cannot see.
func (v *visit) selectedTickets(selected map[string]selection) (all []approvals.Ticket, missing []string, _ error) {
	for id := range selected {
		switch t, err := v.store.Ticket(v.ctx(), tickets.Ref{ID: id}); {
		case approvals.ErrorCode(err) == approvals.CodeNotFound, err == nil && !v.sees(t):
			missing = append(missing, id)
		case err != nil:
			return nil, nil, err
		default:
			all = append(all, t)
		}
	}
	return all, missing, nil
}
