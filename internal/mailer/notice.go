package mailer

import (
	"cmp"
	"fmt"
	"strings"

	"countersign/approvals"
	"countersign/internal/display"
	"countersign/internal/termtext"
	"countersign/policy"
)

// Limits on users' text, in characters.
const (
	maxSubject = 120
	maxValue   = 1000
)

// Notice is a plain-text mail to one approver.
type Notice struct {
	// ID is the same in every attempt, so that mail servers can drop a duplicate.
	ID                string
	To, Subject, Body string
}

// Render returns the notice of an event for a person. It has no body, query or header of the call, and nothing that
// grants access.
func Render(c *policy.Config, t approvals.Ticket, e approvals.Event, to approvals.Person, route Route) Notice {
	if !c.Requester(to.Name, t) {
		t = t.ForApprovers()
	}
	summary := t.ShownSummary()
	call := t.Call.Method + " " + t.Call.Upstream + " " + display.URL(t.Call.Path)
	prefix, opening := "Approval needed", "A request needs your decision."
	if e.Type == approvals.EventReminded {
		prefix, opening = "Reminder", "A request is still waiting for your decision."
	}
	if e.Type == approvals.EventEscalated {
		prefix, opening = "Escalated", "A request was not decided in time and has been escalated. It needs your decision."
	}
	if route.Fallback {
		opening += " This notice could not be delivered in Slack."
	}
	var b strings.Builder
	b.WriteString(opening + "\n\n")
	if base := c.Server.PublicURL; base != "" {
		b.WriteString("Read it in full and decide in the console:\n" + base + "/console/t/" + t.ID + "\n\n")
	}
	what := field("Ticket", t.ID) + field("Call", call)
	if run := t.Plan.Run; run != nil {
		what, call, summary = runText(*run)+field("Ticket", t.ID), "Run "+run.Name, approvals.Summary{}
	}
	b.WriteString(what + field("Caller", t.Caller) + field("On behalf of", t.OnBehalfOf) +
		field("Rule", t.Plan.Rule) + field("Stage", t.Plan.Stages[t.Stage].Name) + field("Expires", t.ExpiresAt.UTC().Format("2006-01-02 15:04 UTC")) +
		field("Caller's reason", t.Justification) + summaryText(summary))
	b.WriteString("\nYou cannot approve or deny by replying to this mail.\n")
	return Notice{
		ID: fmt.Sprintf("%s.%d.%x", t.ID, e.Seq, to.Name), To: to.Email, Body: b.String(),
		// A mail program would decode "=?" as the start of an encoded word.
		Subject: prefix + ": " + strings.ReplaceAll(oneLine(cmp.Or(summary.Title, call), maxSubject), "=?", "= ?"),
	}
}

func summaryText(s approvals.Summary) string {
	text := field("Summary", s.Title)
	if s.Error != "" {
		text += "The summary could not be computed. Read the call in the console.\n"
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

// inert spells out line breaks, and breaks up URLs so that mail programs do not turn them into links.
var inert = strings.NewReplacer("\r", `\r`, "\n", `\n`, "\t", `\t`, "\u2028", `\u2028`, "\u2029", `\u2029`, "://", "[:]//", "www.", "www[.]")

// oneLine makes untrusted text safe for one line of a header or body, and cuts it after limit characters.
func oneLine(text string, limit int) string {
	runes := []rune(inert.Replace(termtext.Escape(text)))
	if len(runes) > limit {
		return string(runes[:limit]) + "… (cut)"
	}
	return string(runes)
}
