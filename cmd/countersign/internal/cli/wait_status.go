package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"strings"
	"time"

	"countersign/approvals/extid"
	"countersign/approvals/story"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/call/describe"
)

// styleFor returns the colours and the width of w, if it is a terminal.
func styleFor(env environment, w io.Writer) (p term.Style) {
	if file, ok := w.(*os.File); ok && term.IsTerminal(file) {
		p = term.Style{Color: env.getenv("NO_COLOR") == "" && env.getenv("TERM") != "dumb", Width: term.WidthOf(file)}
	}
	return p
}

// styledState colours the states that need attention or show an outcome.
func styledState(p term.Style, s client.State) string {
	text := term.Line(string(s))
	switch s { //nolint:exhaustive // other states, including future ones, have no colour
	case client.Succeeded:
		return p.Good(text)
	case client.Failed, client.Denied:
		return p.Bad(text)
	case client.OutcomeUnknown, client.NeedsInfo:
		return p.Alert(text)
	default:
		return text
	}
}

// eventLine formats an event as time, actor and description. It returns "" for internal bookkeeping events.
func eventLine(p term.Style, e client.Event, name func(stored string) string) string {
	what := extid.ReplacePeople(describeEvent(e), name)
	if what == "" {
		return ""
	}
	who := extid.ReplacePeople(e.Actor.Name, name)
	if who == "" {
		who = e.Actor.Kind
	}
	line := fmt.Sprintf("%s  %-14s %s", e.At.Local().Format(time.TimeOnly), term.Truncate(who, 40), term.Line(what))
	if e.Done {
		return p.Bold(line)
	}
	return line
}

// namesOnTicket returns a function that gives an enrolled person's name. It reads the ticket for each new person.
func namesOnTicket(ctx context.Context, remote *client.Client, id string) func(stored string) string {
	known := map[string]string{}
	return func(stored string) string {
		if known[stored] == "" {
			t, _ := remote.Ticket(ctx, id) // without it, the stored name is shown
			known[stored] = stored
			maps.Copy(known, t.Names)
		}
		return known[stored]
	}
}

// describeEvent returns a short description, or "" for an event that is not shown.
func describeEvent(e client.Event) string {
	d := e.Data
	switch e.Type {
	case client.EventReset:
		return "(earlier events are no longer kept)"
	case "ticket.claimed", "ticket.viewed", "ticket.notified":
		return ""
	case "ticket.claim_released":
		if d.Error == nil {
			return ""
		}
		return withReason("waits for another attempt", d.Error.Detail)
	case "ticket.created":
		return "submitted the call"
	case "ticket.decided", "ticket.glass_broken":
		return describeDecision(e)
	case "ticket.question_asked", "ticket.answered":
		return describeQuestion(e)
	case "ticket.escalated":
		if len(d.Asked) == 0 {
			return story.ReachedNoOne
		}
		return withReason("escalated to "+strings.Join(d.Asked, ", "), d.Reason)
	case "ticket.reminded":
		return fmt.Sprintf("sent reminder %d to the approvers", d.Number)
	case "ticket.stage_completed":
		if d.Reason != "" {
			return withReason(fmt.Sprintf("stage %d needs approval again", d.Stage+1), d.Reason)
		}
		return fmt.Sprintf("stage %d is complete", d.Stage)
	case "ticket.approved":
		return withReason("approved", d.Reason)
	case "ticket.executing":
		return "the call is being sent"
	case "ticket.succeeded", "ticket.failed", "ticket.outcome_unknown", "ticket.denied", "ticket.expired", "ticket.cancelled":
		return describeOutcome(e)
	case "ticket.resolved":
		return withReason("resolved as "+string(e.State), d.Reason)
	case "ticket.refused":
		if d.Refusal != nil {
			return "was not allowed to " + d.Refusal.Tried + ": " + d.Refusal.Message
		}
	case "ticket.callback_delivered", "ticket.callback_failed", "ticket.callback_exhausted":
		return describeDelivery(e)
	}
	return withReason(strings.ReplaceAll(strings.TrimPrefix(e.Type, "ticket."), "_", " "), d.Reason)
}

func describeDecision(e client.Event) string {
	d := e.Data.Decision
	if d == nil {
		return "decided"
	}
	out := map[string]string{"approve": "approved", "deny": "denied", "break_glass": "broke the glass"}[d.Verdict]
	if out == "" {
		out = "decided: " + d.Verdict
	}
	if d.Verdict == "break_glass" && e.Data.Reason != "" { // only a requester's bypass has one
		out += " on their own call"
	}
	if d.For != "" {
		out += " for " + d.For
	}
	if d.Stage > 0 {
		out += fmt.Sprintf(" at stage %d", d.Stage)
	}
	if t := e.Data.Progress; t != nil && d.Verdict == "approve" {
		out += fmt.Sprintf(", %d of %d", t.Have, t.Needed)
	}
	return withReason(out, d.Comment)
}

func describeQuestion(e client.Event) string {
	q := e.Data.Question
	switch {
	case q == nil:
		return strings.ReplaceAll(strings.TrimPrefix(e.Type, "ticket."), "_", " ")
	case e.Type == "ticket.answered":
		return withReason("answered", q.Answer)
	}
	return withReason("asked", q.Text)
}

func describeOutcome(e client.Event) string {
	out := strings.ReplaceAll(string(e.State), "_", " ")
	if r := e.Data.Result; r != nil {
		if e.State == client.Succeeded && r.Status == http.StatusAccepted {
			out = "accepted"
		}
		out += fmt.Sprintf(": the upstream returned %d after %d ms", r.Status, r.DurationMS)
		if r.Truncated {
			out += ", " + describe.TruncatedMark
		}
	}
	if e.Data.SupersededBy != "" {
		out += ", superseded by " + e.Data.SupersededBy
	}
	if p := e.Data.Error; p != nil {
		return withReason(out, p.Detail)
	}
	return withReason(out, e.Data.Reason)
}

func describeDelivery(e client.Event) string {
	out := "callback " + strings.TrimPrefix(e.Type, "ticket.callback_")
	d := e.Data.Delivery
	if d == nil {
		return out
	}
	out += fmt.Sprintf(" (attempt %d", d.Number)
	if d.Status > 0 {
		out += fmt.Sprintf(", status %d", d.Status)
	}
	return withReason(out+")", d.Error)
}

func withReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}
