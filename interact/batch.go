package interact

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/actions"
	"countersign/internal/actions/checks"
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
func (d *Desk) handleBatch(ctx context.Context, p *interaction) error {
	all, err := d.store.BatchCards(ctx, p.card.Handle)
	if err != nil {
		return err
	}
	cards := make(map[string]db.Card, len(all)) // by ticket
	selected := p.Selected()
	for _, c := range all {
		if p.Type == inbound.BlockActions || selected[c.Handle] != "" {
			cards[c.TicketID] = c
		}
	}
	switch {
	case p.Type == inbound.BlockActions:
		return d.openList(ctx, p, cards)
	case p.View.Stale:
		p.userText = "Slack sent the selection of an earlier list, so nothing was counted. Close this list, and open it again."
		return &approvals.Error{Code: approvals.CodeConflict, Message: "the state names a block that the list lacks"}
	case len(cards) == 0 && len(p.View.Omitted) > 0:
		p.userText = "Your decision was counted for 0 calls." + p.omittedRows()
		return &approvals.Error{Code: approvals.CodeInvalid, Message: "Slack reported no selected row"}
	case len(cards) == 0:
		return &approvals.Error{Code: approvals.CodeInvalid, Message: "please select at least one call"}
	}
	return d.decideSelected(ctx, p, cards, selected)
}

// forCard returns a copy of the interaction that concerns another card of the batch.
func (p *interaction) forCard(card db.Card, now time.Time) *interaction {
	own := *p
	own.card, own.now = card, now
	return &own
}

// openList lists the tickets that wait for the user, largest first.
func (d *Desk) openList(ctx context.Context, p *interaction, cards map[string]db.Card) error {
	p.now = d.c.Now()
	outlines, err := d.store.Outlines(ctx, slices.Collect(maps.Keys(cards)))
	if err != nil {
		return err
	}
	first := d.view(p, p.ticket)
	var ids []string
	for _, t := range (render.Batch{First: first, Tickets: outlines}).Waiting() {
		if p.listable(t) {
			ids = append(ids, t.ID)
		}
	}
	if len(ids) == 0 {
		p.refusal = &approvals.Error{Code: approvals.CodeNotApprover, Message: "no call of the batch is waiting for this person"}
		p.userText = "None of these calls is waiting for your decision."
		_, err := d.advance(ctx, p, nil)
		return err
	}
	listed, err := d.store.FirstWithin(ctx, ids[:min(len(ids), render.MaxRows)], maxListedBytes)
	if err != nil {
		return err
	}
	rows, err := d.listRows(ctx, p, cards, listed)
	if err != nil {
		return err
	}
	if p.clearsList() {
		p.outcome = "cleared"
		list := render.ClearedList(first, p.action(), rows, len(ids), p.View.Hash)
		return d.outlastAck(ctx, p, func(ctx context.Context, p *interaction) error { return d.updateModal(ctx, p, list) })
	}
	return d.openModal(ctx, p, render.List(first, p.ActionID, rows, len(ids)), nil)
}

// listRows lays out the rows of some tickets, in the order of their ids.
func (d *Desk) listRows(ctx context.Context, p *interaction, cards map[string]db.Card, ids []string) ([]render.Row, error) {
	tickets, err := d.store.TicketsByID(ctx, ids)
	if err != nil {
		return nil, err
	}
	briefings, err := d.reader(p).BriefAll(ctx, tickets)
	if err != nil {
		return nil, err
	}
	rows := make([]render.Row, len(tickets))
	for _, t := range tickets {
		v := d.view(p.forCard(cards[t.ID], p.now), t)
		rows[slices.Index(ids, t.ID)] = render.NewRow(render.Briefed(v, briefings[t.ID]))
	}
	return rows, nil
}

// decideSelected makes one decision for each selected ticket, each in that ticket's own transition. If it fails part of
// the way, the stored request is retried and the decisions that were made are skipped.
func (d *Desk) decideSelected(ctx context.Context, p *interaction, cards map[string]db.Card, proofs map[string]string) error {
	tickets, err := d.store.TicketsByID(ctx, slices.Collect(maps.Keys(cards)))
	if err != nil {
		return err
	}
	if err := p.checkReason(tickets); err != nil {
		return err
	}
	if err := d.resolveUser(ctx, p, factsNeededForAll(tickets, p.config)); err != nil {
		return err
	}
	if p.refusal != nil {
		_, err := d.advance(ctx, p, nil)
		return err
	}
	submission, err := d.reader(p).NewSubmission(ctx, batchVerdicts[p.action()], tickets)
	if err != nil {
		return err
	}
	refusals, err := actions.InSubmitOrder(tickets, func(t approvals.Ticket) error {
		card := cards[t.ID]
		return d.decideRow(ctx, p.forCard(card, d.c.Now()), submission, t, proofs[card.Handle])
	})
	if err != nil {
		return err
	}
	p.userText = p.listResult(refusals, len(tickets))
	p.next = new(d.afterList(ctx, p, cards, refusals))
	if len(refusals) > 0 {
		return &approvals.Error{Code: approvals.CodeConflict, Message: "some of the selected calls were refused"}
	}
	return nil
}

// afterList returns what replaces a submitted list: its result, and the rows that did not count because of a warning.
func (d *Desk) afterList(ctx context.Context, p *interaction, cards map[string]db.Card, refusals map[string]error) render.ModalView {
	warned := slices.DeleteFunc(slices.Sorted(maps.Keys(refusals)), func(id string) bool { return !actions.IsUnwarned(refusals[id]) })
	if len(warned) == 0 {
		return render.Notice(p.userText)
	}
	p.now = d.c.Now()
	rows, err := d.listRows(ctx, p, cards, warned)
	if err != nil { // the result matters more
		return render.Notice(p.userText)
	}
	return render.ListAfter(d.view(p, p.ticket), rows, p.View.Hash, p.userText)
}

// listable reports whether the user's list has a ticket. An approver whose approval is not needed may still deny.
func (p *interaction) listable(t approvals.Ticket) bool {
	dir := p.dir.At(p.now)
	if p.action() != render.ActionDenyBatch {
		return waitsFor(t, dir, p.actor.Name)
	}
	return slices.ContainsFunc(t.Eligible(dir), func(e approvals.Eligibility) bool {
		mayDeny := e.Can || e.Code == approvals.CodeNotNeeded || e.Code == approvals.CodeNeededLater
		return e.Person == p.actor.Name && mayDeny
	})
}

// checkReason requires a reason for a denial if any of the tickets needs one.
func (p *interaction) checkReason(tickets []approvals.Ticket) error {
	required := slices.ContainsFunc(tickets, func(t approvals.Ticket) bool { return checks.CommentRequired(t, p.card.Stage, approvals.Deny) })
	if p.action() != render.ActionDenyBatch || !required || strings.TrimSpace(p.Typed()) != "" {
		return nil
	}
	return &approvals.Error{Code: approvals.CodeInvalid, Message: "please give a reason"}
}

// decideRow applies the user's verdict to one selected ticket.
func (d *Desk) decideRow(ctx context.Context, p *interaction, submission *actions.Submission, t approvals.Ticket, proof string) error {
	if err := d.refreshOnCall(ctx, p, t, func() bool { return true }); err != nil {
		return err
	}
	return d.user(p).DecideRow(ctx, d.store, submission, actions.Row{
		Ticket: t, Decision: p.decision(batchVerdicts[p.action()], strings.TrimSpace(p.Typed())), Proof: proof,
		Subject: func(t approvals.Ticket) describe.Subject { return d.subject(p, t) },
		LayOut:  func(s describe.Subject) checks.Row { return render.ShownRow(render.NewRow(d.viewOf(p, s))) },
	})
}

// listResult says how many of the selected calls counted, and why the others did not.
func (p *interaction) listResult(refusals map[string]error, selected int) string {
	text := fmt.Sprintf("Your decision was counted for %d of the %d selected calls.", selected-len(refusals), selected)
	if len(refusals) == 0 {
		return "Your decision was counted for " + plural.Count(selected, "selected call", "selected calls") + "." + p.omittedRows()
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
	return text + p.omittedRows()
}

// omittedRows tells of the rows that started selected, and that Slack left out of the submission. It returns "" for none.
func (p *interaction) omittedRows() string {
	if len(p.View.Omitted) == 0 {
		return ""
	}
	return "\nSlack did not report " + plural.Count(len(p.View.Omitted), "row", "rows") +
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
