package slack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// batchVerdicts maps the buttons of a batch's message, and their lists, to verdicts.
var batchVerdicts = map[string]approvals.Verdict{render.ActionApproveBatch: approvals.Approve, render.ActionDenyBatch: approvals.Deny}

// rowActions are the actions that a list offers for one ticket. Each opens a dialog.
var rowActions = []string{render.ActionView, render.ActionAsk, render.ActionBreakGlass, render.ActionSimilar}

// maxListedBytes bounds the calls of one list. Each is read and laid out within the 3 s that Slack gives a dialog to open.
const maxListedBytes = 1 << 20

// handleBatch opens the list of a batch, or decides on the tickets that were selected in it.
func (d *Desk) handleBatch(ctx context.Context, in *interaction) error {
	all, err := d.batchCards(ctx, in)
	if err != nil {
		return err
	}
	cards := make(map[string]slackstate.Card, len(all)) // by ticket
	selected := in.Selected()
	for _, c := range all {
		if in.Type == inbound.BlockActions || selected[c.Handle] != "" {
			cards[c.TicketID] = c
		}
	}
	switch {
	case in.Type == inbound.BlockActions:
		return d.openList(ctx, in, cards)
	case in.View.Stale:
		in.userText = "Slack sent the selection of an earlier list, so nothing was counted. Close this list, and open it again."
		return &approvals.Error{Code: approvals.CodeConflict, Message: "the state names a block that the list lacks"}
	case len(cards) == 0 && len(in.View.Omitted) > 0:
		in.userText = "Your decision was counted for 0 calls." + in.omittedRows()
		return &approvals.Error{Code: approvals.CodeInvalid, Message: "Slack reported no selected row"}
	case len(cards) == 0:
		return &approvals.Error{Code: approvals.CodeInvalid, Message: "please select at least one call"}
	}
	return d.decideSelected(ctx, in, cards, selected)
}

// forCard returns a copy of the interaction that concerns another card of the batch.
func (in *interaction) forCard(card slackstate.Card, now time.Time) *interaction {
	own := *in
	own.card, own.now = card, now
	return &own
}

// openList lists the tickets that wait for the user, largest first.
func (d *Desk) openList(ctx context.Context, in *interaction, cards map[string]slackstate.Card) error {
	in.now = d.c.Now()
	outlines, err := d.store.Outlines(ctx, slices.Collect(maps.Keys(cards)))
	if err != nil {
		return err
	}
	first := d.view(in, in.ticket)
	var ids []string
	for _, t := range (render.Batch{First: first, Tickets: outlines}).Waiting() {
		if in.listable(t) {
			ids = append(ids, t.ID)
		}
	}
	if len(ids) == 0 {
		in.refusal = &approvals.Error{Code: approvals.CodeNotApprover, Message: "no call of the batch is waiting for this person"}
		in.userText = "None of these calls is waiting for your decision."
		_, err := d.advance(ctx, in, nil)
		return err
	}
	listed, err := d.store.FirstWithin(ctx, ids[:min(len(ids), render.MaxRows)], maxListedBytes)
	if err != nil {
		return err
	}
	rows, err := d.listRows(ctx, in, cards, listed)
	if err != nil {
		return err
	}
	if in.clearsList() {
		in.outcome = "cleared"
		list := render.ClearedList(first, in.action(), rows, len(ids), in.View.Hash)
		return d.outlastAck(ctx, in, func(ctx context.Context, in *interaction) error { return d.updateModal(ctx, in, list) })
	}
	return d.openModal(ctx, in, render.List(first, in.ActionID, rows, len(ids)), nil)
}

// listRows lays out the rows of some tickets, in the order of their ids.
func (d *Desk) listRows(ctx context.Context, in *interaction, cards map[string]slackstate.Card, ids []string) ([]render.Row, error) {
	tickets, err := d.store.TicketsByID(ctx, ids)
	if err != nil {
		return nil, err
	}
	briefings, err := d.reader(in).BriefAll(ctx, tickets)
	if err != nil {
		return nil, err
	}
	rows := make([]render.Row, len(tickets))
	for _, t := range tickets {
		v := d.view(in.forCard(cards[t.ID], in.now), t)
		rows[slices.Index(ids, t.ID)] = render.NewRow(render.Briefed(v, briefings[t.ID]))
	}
	return rows, nil
}

// decideSelected makes one decision for each selected ticket, each in that ticket's own transition. If it fails part of
// the way, the stored request is retried and the decisions that were made are skipped.
func (d *Desk) decideSelected(ctx context.Context, in *interaction, cards map[string]slackstate.Card, proofs map[string]string) error {
	tickets, err := d.store.TicketsByID(ctx, slices.Collect(maps.Keys(cards)))
	if err != nil {
		return err
	}
	if err := in.checkReason(tickets); err != nil {
		return err
	}
	if err := d.resolveUser(ctx, in, factsNeededForAll(tickets, in.config)); err != nil {
		return err
	}
	if in.refusal != nil {
		_, err := d.advance(ctx, in, nil)
		return err
	}
	submission, err := actions.NewSubmission(ctx, d.reader(in), batchVerdicts[in.action()], tickets)
	if err != nil {
		return err
	}
	refusals, err := actions.InSubmitOrder(tickets, func(t approvals.Ticket) error {
		card := cards[t.ID]
		return d.decideRow(ctx, in.forCard(card, d.c.Now()), submission, t, proofs[card.Handle])
	})
	if err != nil {
		return err
	}
	in.userText = in.listResult(refusals, len(tickets))
	in.next = new(d.afterList(ctx, in, cards, refusals))
	if len(refusals) > 0 {
		return &approvals.Error{Code: approvals.CodeConflict, Message: "some of the selected calls were refused"}
	}
	return nil
}

// afterList returns what replaces a submitted list: its result, and the rows that did not count because of a warning.
func (d *Desk) afterList(ctx context.Context, in *interaction, cards map[string]slackstate.Card, refusals map[string]error) render.ModalView {
	warned := slices.DeleteFunc(slices.Sorted(maps.Keys(refusals)), func(id string) bool { return !actions.IsUnwarned(refusals[id]) })
	if len(warned) == 0 {
		return render.Notice(in.userText)
	}
	in.now = d.c.Now()
	rows, err := d.listRows(ctx, in, cards, warned)
	if err != nil { // the result matters more
		return render.Notice(in.userText)
	}
	return render.ListAfter(d.view(in, in.ticket), rows, in.View.Hash, in.userText)
}

// listable reports whether the user's list has a ticket. An approver whose approval is not needed may still deny.
func (in *interaction) listable(t approvals.Ticket) bool {
	dir := in.dir.At(in.now)
	if in.action() != render.ActionDenyBatch {
		return waitsFor(t, dir, in.actor.Name)
	}
	return slices.ContainsFunc(t.Eligible(dir), func(e approvals.Eligibility) bool {
		mayDeny := e.Can || e.Code == approvals.CodeNotNeeded || e.Code == approvals.CodeNeededLater
		return e.Person == in.actor.Name && mayDeny
	})
}

// checkReason requires a reason for a denial if any of the tickets needs one.
func (in *interaction) checkReason(tickets []approvals.Ticket) error {
	required := slices.ContainsFunc(tickets, func(t approvals.Ticket) bool { return checks.CommentRequired(t, in.card.Stage, approvals.Deny) })
	if in.action() != render.ActionDenyBatch || !required || strings.TrimSpace(in.Typed()) != "" {
		return nil
	}
	return &approvals.Error{Code: approvals.CodeInvalid, Message: "please give a reason"}
}

// decideRow applies the user's verdict to one selected ticket.
func (d *Desk) decideRow(ctx context.Context, in *interaction, submission *actions.Submission, t approvals.Ticket, proof string) error {
	if err := d.refreshOnCall(ctx, in, t, func() bool { return true }); err != nil {
		return err
	}
	return d.user(in).DecideRow(ctx, d.store, submission, actions.Row{
		Ticket: t, Decision: in.decision(batchVerdicts[in.action()], strings.TrimSpace(in.Typed())), Proof: proof,
		Subject: func(t approvals.Ticket) describe.Subject { return d.subject(in, t) },
		LayOut:  func(s describe.Subject) checks.Row { return render.ShownRow(render.NewRow(d.viewOf(in, s))) },
	})
}

// listResult says how many of the selected calls counted, and why the others did not.
func (in *interaction) listResult(refusals map[string]error, selected int) string {
	text := fmt.Sprintf("Your decision was counted for %d of the %d selected calls.", selected-len(refusals), selected)
	if len(refusals) == 0 {
		return "Your decision was counted for " + plural.Count(selected, "selected call", "selected calls") + "." + in.omittedRows()
	}
	reasons := make(map[string]int)
	for _, err := range refusals {
		if actions.IsUnwarned(err) { // its row follows, and has the warning
			reasons["a warning must be read first"]++
		} else if refusal, ok := errors.AsType[*approvals.Error](err); ok {
			reasons[refusal.Message]++
		}
	}
	text += " It was not counted for the others:"
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		text += fmt.Sprintf("\n• %d × %s", reasons[reason], reason)
	}
	return text + in.omittedRows()
}

// omittedRows tells of the rows that started selected, and that Slack left out of the submission. It returns "" for none.
func (in *interaction) omittedRows() string {
	if len(in.View.Omitted) == 0 {
		return ""
	}
	return "\nSlack did not report " + plural.Count(len(in.View.Omitted), "row", "rows") +
		" that started selected. Such a row does not count. To decide on it, clear it in the list and select it again."
}

// factsNeededForAll is factsNeeded for several tickets.
func factsNeededForAll(tickets []approvals.Ticket, config *policy.Config) (need FreshNeed) {
	for _, t := range tickets {
		one := factsNeeded(t, config)
		need.Users, need.Groups = append(need.Users, one.Users...), append(need.Groups, one.Groups...)
	}
	slices.Sort(need.Users)
	slices.Sort(need.Groups)
	return FreshNeed{Users: slices.Compact(need.Users), Groups: slices.Compact(need.Groups)}
}
