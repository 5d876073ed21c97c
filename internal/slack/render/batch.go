package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/approvals/story"
	"countersign/internal/call/amounts"
	"countersign/internal/call/briefing"
	"countersign/internal/call/describe"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/plural"
)

// maxPreviewed is how many calls a batch's message names, and maxTotals how many totals it shows.
const (
	maxPreviewed = 5
	maxTotals    = 6
)

// Batch is the input for rendering a message that several tickets share.
type Batch struct {
	// First is the view of the card that owns the message. It gives the caller, the rule, the stage and the handle.
	First View
	// Tickets are all tickets of the batch. They need no headers and no body, except to mask a secret in a summary.
	Tickets []approvals.Ticket
	// Grants are the views of the tickets whose grants can still be revoked, each with the handle of its own card.
	Grants []View

	// Outlooks has what today's rules mean for some of the tickets, by their ids.
	Outlooks map[string]approvals.Outlook

	// stoppable is set by [WithStoppable].
	stoppable []View
}

// Waiting returns the tickets that are open at the batch's stage, largest first.
func (b Batch) Waiting() []approvals.Ticket {
	out := slices.DeleteFunc(slices.Clone(b.Tickets), func(t approvals.Ticket) bool { return !b.viewOf(t).asking() })
	amounts.Sort(out)
	return out
}

func (b Batch) viewOf(t approvals.Ticket) View {
	v := b.First.inFull()
	v.Pinned, v.Outlook = nil, b.Outlooks[t.ID]
	return WithTicket(v, t)
}

// Message renders the shared message: the count, the totals, the largest calls, and what became of the others. No
// decision is made on it, so it does not need to show whole requests.
func (b Batch) Message() Message {
	waiting := b.Waiting()
	var m Message
	if len(waiting) > 0 {
		m = b.heading("Approval needed", totals("Total", waiting), waiting, maxPreviewed)
	} else {
		listed, named := failuresFirst(b.Tickets)
		title := "No longer waiting"
		if slices.ContainsFunc(listed, func(t approvals.Ticket) bool { return t.State == approvals.Executing || t.State.Open() }) { // it may wait for a retry, or for another stage
			title = "Decided, not finished"
		} else if shared := b.sharedTitle(); shared != "" {
			title = shared
		}
		m = b.heading(title, totalsByOutcome(listed), listed, named)
	}
	if outcomes := b.outcomes(); outcomes != "" {
		m.Blocks = append(m.Blocks, section(blockOutcome, outcomes))
	}
	m.Blocks = append(slices.Concat(m.Blocks, b.stopBlocks(), b.grantBlocks()), contextLine(blockFacts, b.facts(waiting)))
	if len(waiting) > 0 {
		m.Blocks = addIfFits(m.Blocks, blockWarnings, b.warnings(waiting))
		m.Text += b.First.notifying(b.mentions(b.ownerFirst(waiting), View.deciders))
		value := b.First.carried(b.First.Handle)
		var buttons []slackgo.BlockElement
		if slices.ContainsFunc(waiting, func(t approvals.Ticket) bool { return !story.Orphaned(t) }) {
			buttons = append(buttons, slackgo.NewButtonBlockElement(ActionApproveBatch, value, plainText("Review and approve…")).WithStyle(slackgo.StylePrimary))
		}
		buttons = append(buttons, slackgo.NewButtonBlockElement(ActionDenyBatch, value, plainText("Deny…")).WithStyle(slackgo.StyleDanger))
		m.Blocks = append(m.Blocks, slackgo.NewActionBlock(blockActions, buttons...))
	}
	return m
}

// sharedTitle returns the status that all tickets have, or "".
func (b Batch) sharedTitle() (title string) {
	for i, t := range b.Tickets {
		own := b.viewOf(t).title()
		if i > 0 && own != title {
			return ""
		}
		title = own
	}
	return title
}

// warnings returns [briefing.OfOutlook] and [briefing.Around] for the first of the tickets that has any.
func (b Batch) warnings(waiting []approvals.Ticket) []slackgo.RichTextElement {
	v := b.First
	for _, t := range waiting {
		around := append(briefing.OfOutlook(t, b.Outlooks[t.ID]), briefing.Around(t, v.Directory.At(v.Now), v.rejecting)...)
		if around != nil {
			return v.plainWarnings(around)
		}
	}
	return nil
}

// heading begins a message with the count and the totals of sorted tickets, and has a line for the first named of them.
func (b Batch) heading(title, sums string, tickets []approvals.Ticket, named int) Message {
	title += ": " + plural.Count(len(tickets), "call", "calls") + " from " + describe.ShortLine(b.First.Ticket.Caller, roomName)
	m := Message{Text: entities.Replace(title), Blocks: []slackgo.Block{header(title)}}
	if sums != "" {
		m.Blocks = append(m.Blocks, section(blockSummary, sums))
	}
	var lines []string
	for _, t := range tickets[:min(len(tickets), named)] {
		v := b.viewOf(t)
		line := "• " + v.shortTitle()
		if lead := describe.Lead(v.Ticket, roomInline); lead != "" {
			line += factSeparator + lead
		} else if v.summaryTitle(roomTitle) == "" {
			line += v.firstValues()
		}
		if !v.asking() {
			line += " (" + strings.ToLower(v.title()) + ")"
		} else if t.Stalled != nil {
			line += " (" + story.StallCause(t) + ")"
		}
		lines = append(lines, line)
	}
	if rest := len(tickets) - len(lines); rest > 0 {
		lines = append(lines, "and "+plural.Number(rest)+" more")
	}
	m.Blocks = append(m.Blocks, rich(blockRequest, slackgo.NewRichTextSection(literal(strings.Join(lines, "\n")))))
	return m
}

// firstValues continues the line about a call without a summary, which its path alone does not tell from the others.
func (v View) firstValues() (text string) {
	values := v.Values()
	shown := fittingValues(values, roomInline, 0)
	for _, value := range shown {
		text += factSeparator + value
	}
	if len(shown) < len(values) {
		text += factSeparator + "…"
	}
	return text
}

// shortTitle returns the summary's title, or else the method and the path. It is escaped, and is not markup.
func (v View) shortTitle() string {
	c := v.Ticket.Call
	return cmp.Or(v.summaryTitle(roomTitle), describe.ShortASCII(c.Method, 10)+" "+describe.ShortPath(c.Path, roomTitlePath))
}

// totals returns the totals of the tickets' amounts as mrkdwn, or "" if they name none.
func totals(name string, tickets []approvals.Ticket) string {
	sums, without := amounts.Totals(tickets)
	if len(sums) == 0 {
		return ""
	}
	var parts []string
	for _, sum := range sums[:min(len(sums), maxTotals)] {
		parts = append(parts, "*"+mrkdwn(sum, 2*roomName)+"*")
	}
	if rest := len(sums) - len(parts); rest > 0 {
		parts = append(parts, plural.Count(rest, "more total", "more totals"))
	}
	if without > 0 {
		parts = append(parts, plural.Count(without, "call", "calls")+" without an amount")
	}
	return name + ": " + strings.Join(parts, " · ")
}

// appendNew appends those of more that all does not have yet.
func appendNew(all, more []string) []string {
	for _, item := range more {
		if !slices.Contains(all, item) {
			all = append(all, item)
		}
	}
	return all
}

// facts names the rule and the stage, and says who is asked until when.
func (b Batch) facts(waiting []approvals.Ticket) string {
	text := "Rule " + code(b.First.Ticket.Plan.Rule, roomName)
	if toolcall.ByAgent(b.First.Ticket) {
		text = b.First.requestedBy() + " · rule " + code(b.First.Ticket.Plan.Rule, roomName)
	}
	if len(b.First.Ticket.Plan.Stages) > 1 {
		text += " · " + b.First.place()
	}
	if len(waiting) == 0 {
		return text
	}
	if needed := b.First.tally().Needed; needed > 1 {
		text += fmt.Sprintf(" · each call needs %d approvals", needed)
	}
	return text + " · " + b.waitingFor(waiting)
}

// ownerFirst moves the ticket that owns the message to the front. Its approvers get no direct message, so the message must
// have room to mention them.
func (b Batch) ownerFirst(waiting []approvals.Ticket) []approvals.Ticket {
	at := slices.IndexFunc(waiting, func(t approvals.Ticket) bool { return t.ID == b.First.Ticket.ID })
	if at < 0 {
		return waiting
	}
	return slices.Concat(waiting[at:at+1], waiting[:at], waiting[at+1:])
}

// mentions joins the mentions of several tickets.
func (b Batch) mentions(waiting []approvals.Ticket, of func(View) []string) (who []string) {
	for _, t := range waiting {
		who = appendNew(who, of(b.viewOf(t).withStory()))
	}
	return who
}

// waitingFor mentions the deciders, and gives the first expiry.
func (b Batch) waitingFor(waiting []approvals.Ticket) string {
	who, expiry := b.mentions(waiting, View.deciders), waiting[0].ExpiresAt
	for _, t := range waiting {
		if t.ExpiresAt.Before(expiry) {
			expiry = t.ExpiresAt
		}
	}
	if len(who) == 0 {
		return "no eligible approver · the first expires " + date(expiry)
	}
	return "waiting for " + list(who, "") + " · the first expires " + date(expiry)
}

// Note renders one thread note for a reminder, an escalation, a stall, a delegate or a lost approval, which stands for that event
// on all tickets of the batch.
func (b Batch) Note(e approvals.Event) Message {
	waiting := b.Waiting()
	heading, text := "Reminder", ":bell: Reminder."
	switch e.Type { //nolint:exhaustive // the others are reminders or have no shared note
	case approvals.EventEscalated:
		heading, text = "Escalation", ":rotating_light: "+b.First.why(e.Data)+"."+reachedNoOne(e.Data)
	case approvals.EventDelegated, approvals.EventReassigned, approvals.EventApprovalLapsed:
		heading, text = b.First.approverChange(e)
	case approvals.EventStalled:
		heading, text = "Stalled", b.First.stallNote(e.Data)
		if slices.ContainsFunc(b.Tickets, story.NeedsNewRequest) {
			text += " Where an approval has lapsed, " + story.AskAgain + "."
		}
		if e.Data.Why() == outcome.Orphan { // it affects only some calls, and asks no one
			text += " The calls that it affects go on if an operator undoes that edit in time."
			waiting = nil
		}
	case approvals.EventReopened, approvals.EventTightened:
		heading, text = "Reopened", ":leftwards_arrow_with_hook: Approval was needed again: "+b.First.mentioning(prose(orDash(e.Data.Reason)))+"."
	}
	return b.note(heading, text, waiting, b.noteMentions(e, waiting))
}

// note completes a thread note with the calls that wait, and the mentions in who.
func (b Batch) note(heading, text string, waiting []approvals.Ticket, who []string) Message {
	calls := plural.Count(len(b.Tickets), "call", "calls") + " from " + mrkdwn(b.First.Ticket.Caller, roomName)
	if len(waiting) > 0 {
		calls = plural.Count(len(waiting), "call", "calls") + " from " + mrkdwn(b.First.Ticket.Caller, roomName)
		text += " " + calls + " still needed approval."
		if len(who) > 0 {
			text += " Asked: " + list(who, " and ") + "."
		}
	}
	return Message{Text: heading + ": " + calls, Blocks: []slackgo.Block{section(blockOutcome, text)}}
}

// noteMentions mentions those whom the note of an event asks.
func (b Batch) noteMentions(e approvals.Event, waiting []approvals.Ticket) []string {
	switch e.Type { //nolint:exhaustive // the others ask those who are present
	case approvals.EventDelegated, approvals.EventReassigned:
		return b.First.people(e.Data.Asked)
	case approvals.EventReminded:
		return b.mentions(waiting, View.reminded)
	case approvals.EventEscalated:
		return b.mentions(waiting, func(v View) []string { return v.decidersBut(nil) })
	}
	return b.mentions(waiting, View.present)
}
