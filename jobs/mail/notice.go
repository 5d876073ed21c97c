package mail

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/amounts"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// Limits on users' text, in characters.
const (
	maxSubject = 120
	maxValue   = 1000
)

const (
	// maxListed bounds the calls that a batch's notice names.
	maxListed  = 50
	timeFormat = "2006-01-02 15:04 UTC"
	footer     = "\nYou cannot approve or deny by replying to this mail.\n"
)

// Notice is a plain-text mail to one approver.
type Notice struct {
	// ID is the same in every attempt, so that mail servers can drop a duplicate.
	ID                string
	To, Subject, Body string
}

// Render returns the notice of an event for a person. It has no body, query or header of the call, and nothing that
// grants access. The summary comes first, because a list of mails shows only their beginning. replaced is as for [display.ForMessage].
func Render(c *policy.Config, t approvals.Ticket, e approvals.Event, to approvals.Person, route Route, replaced ...approvals.Ticket) Notice {
	if !t.PreviewInFullViewOnly() {
		t = c.ForApprovers(to.Name, t)
	}
	t, _ = display.ForMessage(t, replaced...)
	prefix, request := wording(e, route, "This request")
	details, call := summaryFields(t.ShownSummary()), field("Call", callOf(t))
	if run := t.Plan.Run; run != nil {
		details, call = runText(*run), ""
	}
	body := oneLine(title(t), maxValue) + "\n" + details + "\n" + request + link(c, "t/"+t.ID) +
		field("Ticket", t.ID) + call + field("Caller", t.Caller) + field("On behalf of", c.DisplayName(t.OnBehalfOf)) +
		field("Rule", t.Plan.Rule) + field("Stage", t.Plan.Stages[t.Stage].Name) + field("Expires", t.ExpiresAt.UTC().Format(timeFormat)) +
		field("Caller's reason", t.Justification) + footer
	return Notice{ID: fmt.Sprintf("%s.%d.%x", t.ID, e.Seq, to.Name), To: to.Email, Subject: subject(prefix, title(t)), Body: body}
}

// RenderBatch returns one notice for all tickets of a batch that wait for a person. e is the event that caused it, on
// the ticket with the ID ticketID. replaced is that of the first ticket.
func RenderBatch(c *policy.Config, tickets []approvals.Ticket, ticketID string, e approvals.Event, to approvals.Person, route Route,
	replaced ...approvals.Ticket,
) Notice {
	id := fmt.Sprintf("%s.%d.%x", ticketID, e.Seq, to.Name)
	first := slices.MinFunc(tickets, func(a, b approvals.Ticket) int { return a.ExpiresAt.Compare(b.ExpiresAt) })
	if len(tickets) == 1 {
		single := Render(c, first, e, to, route, replaced...)
		single.ID = id
		return single
	}
	tickets = masked(tickets)
	heading := plural.Count(len(tickets), "call", "calls") + " from " + first.Caller
	totals, without := amounts.Totals(tickets)
	if len(totals) > 0 && without > 0 {
		totals = append(totals, plural.Count(without, "call", "calls")+" without an amount")
	}
	body := heading + "\n" + field("Total", strings.Join(totals, "; "))
	amounts.Sort(tickets)
	for _, t := range tickets[:min(len(tickets), maxListed)] {
		body += "- " + oneLine(title(t), maxSubject) + " (" + t.ID + ")\n"
	}
	if rest := len(tickets) - maxListed; rest > 0 {
		body += "and " + plural.Number(rest) + " more\n"
	}
	prefix, request := wording(e, route, "This batch")
	body += "\n" + request + link(c, "") + field("Rule", first.Plan.Rule) + field("Stage", first.Plan.Stages[first.Stage].Name) +
		field("The first expires", first.ExpiresAt.UTC().Format(timeFormat)) + footer
	return Notice{ID: id, To: to.Email, Subject: subject(prefix, heading), Body: body}
}

// masked returns the tickets as a mail may show them.
func masked(tickets []approvals.Ticket) []approvals.Ticket {
	out := make([]approvals.Ticket, len(tickets))
	for i, t := range tickets {
		out[i], _ = display.ForMessage(t)
	}
	return out
}

// wording returns the subject's prefix, and the paragraph that asks for a decision on what.
func wording(e approvals.Event, route Route, what string) (prefix, request string) {
	prefix, request = "Approval needed", what+" needs your decision."
	if e.Type == approvals.EventReminded {
		prefix, request = "Reminder", what+" is still waiting for your decision."
	}
	if e.Type == approvals.EventEscalated {
		prefix, request = "Escalated", what+" has been escalated. It needs your decision."
	}
	if slices.Contains([]approvals.EventType{approvals.EventApprovalLapsed, approvals.EventReopened, approvals.EventTightened}, e.Shown().Type) {
		prefix, request = "Approval needed again", what+" needs your decision, because the earlier approvals are no longer enough."
	}
	if route.Fallback {
		request += " This notice could not be delivered in Slack."
	}
	return prefix, request + "\n\n"
}

// subject breaks up "=?", which a mail program would decode as the start of an encoded word.
func subject(prefix, text string) string {
	return prefix + ": " + strings.ReplaceAll(oneLine(text, maxSubject), "=?", "= ?")
}

func link(c *policy.Config, page string) string {
	if c.Server.PublicURL == "" {
		return ""
	}
	return "Read it in full and decide in the console:\n" + c.Server.PublicURL + "/console/" + page + "\n\n"
}

func title(t approvals.Ticket) string {
	if run := t.Plan.Run; run != nil {
		return "Run " + run.Name
	}
	return cmp.Or(t.ShownSummary().Title, callOf(t))
}

func callOf(t approvals.Ticket) string {
	return t.Call.Method + " " + t.Call.Upstream + " " + display.URL(t.Call.Path)
}

func summaryFields(s approvals.Summary) (text string) {
	if s.Error != "" {
		text = "The summary could not be computed. Read the call in the console.\n"
	}
	for _, f := range s.Fields {
		text += "  " + field(oneLine(f.Label, maxSubject), cmp.Or(f.Value, "(empty)"))
	}
	return text
}

// field returns a labelled line, or "" for an empty value.
func field(label, value string) string {
	if value == "" {
		return ""
	}
	return label + ": " + oneLine(value, maxValue) + "\n"
}

// inert breaks up URLs, so that mail programs do not turn them into links.
var inert = strings.NewReplacer("://", "[:]//", "www.", "www[.]")

// oneLine makes untrusted text safe for one line of a header or body, and cuts it after limit characters.
func oneLine(text string, limit int) string {
	runes := []rune(inert.Replace(describe.SpelledLine(text)))
	if len(runes) > limit {
		return string(runes[:limit]) + "… (cut)"
	}
	return string(runes)
}
