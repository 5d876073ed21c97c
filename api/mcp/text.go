package mcp

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/approvals/story"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/duration"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

// The texts in this file are read by models. Each starts by saying whether the call was made, because a model that
// skims a polite refusal may report the call as done.

// maxToolText is the most bytes of a response that one tool result carries.
const maxToolText = 32 << 10

func textResult(text string, isError bool) *mcp.CallToolResult {
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}, IsError: isError}
}

// withTicket names the ticket for programs. It does not use structuredContent, which some hosts show instead of the text.
func withTicket(r *mcp.CallToolResult, t approvals.Ticket) *mcp.CallToolResult {
	if r.Meta == nil {
		r.Meta = mcp.Meta{}
	}
	r.Meta["countersign/ticket"], r.Meta["countersign/state"] = t.ID, t.State
	if t.Done() {
		r.Meta["countersign/took_effect"] = story.FinalEffect(t)
	}
	return r
}

// excerpt returns up to maxToolText bytes of a body from an offset. If that is not the whole body as text, a second
// text says so, and how to read on.
func excerpt(ticketID string, body []byte, offset int) []mcp.Content {
	start := min(offset, len(body))
	end := min(start+maxToolText, len(body))
	var part string
	var notes []string
	if isText(body) {
		start, end = runeStart(body, start), runeStart(body, end)
		part = strings.ToValidUTF8(string(body[start:end]), "\uFFFD")
	} else {
		end = min(end, start+maxToolText/4*3)
		part, notes = base64.StdEncoding.EncodeToString(body[start:end]), []string{"The response is not text, so it is shown as base64."}
	}
	if start > 0 || end < len(body) {
		notes = append(notes, fmt.Sprintf("The response is cut: these are bytes %d to %d of %d.", start, end, len(body)))
	}
	if end < len(body) {
		notes = append(notes, fmt.Sprintf(`To read the rest, call wait_for_ticket with {"ticket": %q, "offset": %d}. Do not repeat the call.`, ticketID, end))
	}
	out := []mcp.Content{&mcp.TextContent{Text: part}}
	if len(notes) > 0 {
		out = append(out, &mcp.TextContent{Text: strings.Join(notes, " ")})
	}
	return out
}

// isText reports whether a body is UTF-8. Its last character may be incomplete, because max_response cuts anywhere.
func isText(body []byte) bool {
	last := runeStart(body, max(len(body)-1, 0))
	return utf8.Valid(body) || last > 0 && utf8.Valid(body[:last]) && !utf8.FullRune(body[last:])
}

// runeStart moves an offset back to the start of its character.
func runeStart(text []byte, offset int) int {
	for offset > 0 && offset < len(text) && !utf8.RuneStart(text[offset]) {
		offset--
	}
	return offset
}

// notSubmittedText describes a call that got no ticket.
func notSubmittedText(f *problem.Error) string {
	switch status := f.Status(); {
	case status == http.StatusTooManyRequests, f.Code == problem.Overloaded:
		return "The call was NOT made: " + f.Detail + ". You can retry it later."
	case f.Code == problem.DuplicateCall:
		return "This call is a duplicate: " + f.Detail + ". Do not retry it, and do not change its values to get past this check. Tell the user."
	case f.Code == problem.NoResult:
		return "The call has NOT been confirmed: " + f.Detail
	case status >= http.StatusInternalServerError: // the submit may have been committed
		return "The call has NOT been confirmed: " + f.Detail + ". If it needs approval, a retry with the same arguments joins its ticket. " +
			"Otherwise it may have been sent, so check before you retry."
	}
	return "The call was NOT made: " + f.Detail + ". Do not retry it unchanged."
}

// story returns the story of a ticket as of now.
func (s *Server) story(x *exchange.Exchange, t approvals.Ticket) story.Story {
	return story.Of(t, x.Config.Directory().At(s.Gate.Now()), s.Gate.Store.SetBack())
}

// notYetText says that an unfinished ticket's call was not made, or warns if a database restore makes that uncertain.
func notYetText(a story.Story) string {
	if a.Restored {
		return "The call MAY already have been made, because the database was restored to an earlier state. "
	}
	return "The call has NOT been made yet. "
}

// statusText says where an unfinished ticket stands.
func (s *Server) statusText(ctx context.Context, x *exchange.Exchange, t approvals.Ticket) string {
	a := s.story(x, t)
	notYet, dir := notYetText(a), x.Config.Directory()
	wait := s.Gate.WaitOf(ctx, t)
	switch stop := t.OnHold(s.Gate.Store.Hold()); {
	case t.State == approvals.NeedsInfo && t.Question != nil:
		return notYet + fmt.Sprintf("The approver %s asks: %q Reply to question %d with answer_question. Ticket: %s", dir.DisplayName(t.Question.Person), t.Question.Text, t.Questions, t.ID)
	case t.State.Open():
		return notYet + dir.WithNames(neededText(t, a)) + " Ticket: " + t.ID
	case t.AwaitsRetry():
		return "The call has NOT finished yet. " + wait.Text(gate.UTC) + " Ticket: " + t.ID
	case stop != approvals.HoldNone:
		return notYet + "It is approved, but no call is sent now, because " + stop.Why() + ". Ticket: " + t.ID
	case wait != nil && wait.Unusual:
		return notYet + "It is approved. " + wait.Text(gate.UTC) + " Ticket: " + t.ID
	case t.State == approvals.Approved:
		return notYet + "It is approved and waits to be sent. Ticket: " + t.ID
	}
	return "The call has NOT finished yet. It is being sent, and the upstream has not responded. Ticket: " + t.ID
}

// neededText says whose approval an open ticket still needs.
func neededText(t approvals.Ticket, a story.Story) string {
	stage, staged := a.Current()
	if !staged {
		return "It is waiting for approval."
	}
	text := fmt.Sprintf("It is waiting for approval: stage %d of %d (%s) has %d of %d approvals.", t.Stage+1, len(a.Stages), stage.Name, stage.Have, stage.Needed)
	if len(a.WaitingFor) > 0 {
		text += " Waiting for: " + shorten.Bytes(strings.Join(a.WaitingFor, ", "), 2*problem.MaxEcho) + "."
	}
	if t.Stalled != nil {
		text += " It cannot be approved at present: " + story.StallOf(t).Reason + "."
	}
	return text
}

// unfinishedText is the result of a call whose hold has ended.
func (s *Server) unfinishedText(ctx context.Context, x *exchange.Exchange, h *gate.Request) string {
	t := h.Ticket
	joins := h.TellToRepeat(ctx) && x.APIKey.May(policy.ScopeRead)
	text := uncollectedText(ctx, h) + s.statusText(ctx, x, t) + joinedText(h) + "\nDo not report it as done. "
	if t.State == approvals.NeedsInfo {
		text += fmt.Sprintf(`Call answer_question with {"ticket": %q, "question": %d, "answer": "..."} first. `, t.ID, t.Questions)
	}
	text += waitAdvice(t)
	if terms := h.JoinTerms(); joins && terms != "" {
		text += " A call with identical arguments also joins this ticket " + terms + ". Any other call is a new one."
	}
	if t.SentOnRepeat() && t.State != approvals.Executing {
		text += " It is sent only while you wait for it, within " + duration.AllUnits(t.Plan.ExecuteWithin) + " after its approval."
	} else if t.State.Open() {
		text += " If it is approved before " + t.ExpiresAt.UTC().Format(time.RFC3339) + ", it is sent even if you stop waiting; cancel_ticket withdraws it."
	}
	return text + "\nPeople can follow it at " + s.Gate.TicketLink(t.ID)
}

func waitAdvice(t approvals.Ticket) string {
	return fmt.Sprintf(`To get the outcome, call wait_for_ticket with {"ticket": %q}, as often as needed.`, t.ID)
}

// uncollectedText names an earlier identical call that was sent, and whose outcome the caller has not got.
func uncollectedText(ctx context.Context, h *gate.Request) string {
	past, found := h.Uncollected(ctx)
	if !found {
		return ""
	}
	return fmt.Sprintf(`An earlier identical call WAS sent at %s. To get its outcome, call wait_for_ticket with {"ticket": %q}. `+
		"What follows is about a second call, which cancel_ticket withdraws.\n", past.At.UTC().Format(time.RFC3339), past.ID)
}

// withFailure makes the result of a failed or disproved call an error, and says first what the response does not say by itself.
func withFailure(r *mcp.CallToolResult, t approvals.Ticket, dir approvals.Directory) *mcp.CallToolResult {
	if t.State == approvals.Succeeded && !story.Succeeded(t) {
		text := "The call had NO effect, despite the response below: " + gate.WhyEnded(t, dir) + "."
		r.Content, r.IsError = slices.Insert(r.Content, 0, mcp.Content(&mcp.TextContent{Text: text})), true
	}
	if t.State != approvals.Failed || t.Problem == nil {
		return r
	}
	stopped := t.Problem.Code != outcome.UpstreamError
	unexplained := !r.IsError || t.Problem.Read().Cause == outcome.DespiteStatus
	text := "The call FAILED: "
	if story.FinalEffect(t) == story.TookEffect {
		text = "The call TOOK EFFECT, so do not retry it. Its ticket FAILED: "
	}
	// A tool's own error is relayed unchanged, and _meta has the doubt. Under unique, a retry would be refused.
	toolError := toolcall.Name(t.Call) != "" && t.Result != nil && t.Result.Status/100 == 2 && len(t.Plan.Unique) == 0
	warns := story.AwaitsFinding(t) && !toolError
	if unexplained || stopped || t.Finding != nil || warns {
		r.Content = slices.Insert(r.Content, 0, mcp.Content(&mcp.TextContent{Text: text + gate.WhyEnded(t, dir) + "."}))
	}
	r.IsError = true
	return r
}

// noResponseText describes a ticket that ended without a response: whether the call was made, why, and whether to retry.
func noResponseText(t approvals.Ticket, dir approvals.Directory) string {
	a := story.OfFinal(t)
	what, advice := "The call was NOT made. It could not be sent.", "You can retry it; a retry is a new call and may need a new approval."
	switch {
	case t.State == approvals.OutcomeUnknown:
		what, advice = "The outcome is UNKNOWN: the call may or may not have been made.", "Do not retry it. Check the upstream, or ask an operator to resolve the ticket."
	case t.Finding != nil && story.Succeeded(t):
		what, advice = "The call was made and took effect, but its response is not available.", "Do not retry it."
	case t.Finding != nil && t.Finding.TookEffect():
		what, advice = "The call was made and TOOK EFFECT, although its ticket is "+string(t.State)+".", "Do not retry it."
	case t.Finding != nil && t.State == approvals.Denied:
		what, advice = "The call had NO effect. It was denied.", "Do not retry it; tell the user why it was denied."
	case t.Finding != nil:
		what = "The call had NO effect."
	case a.Send == approvals.SendStateSent:
		what, advice = "The call was made, but its response is not available.", "Do not retry it."
	case a.Restored:
		what, advice = "The call MAY have been made, although its ticket is "+string(t.State)+".", "Do not retry it. Check the upstream, and tell the user."
	case a.Send == approvals.SendStateUnknown:
		what = "The call FAILED. It may have been sent, and an operator found that it had no effect."
	case t.SupersededBy != "":
		what = "The call was NOT made. Another call replaces it."
		advice = fmt.Sprintf(`Do not retry it. To get the outcome of the new call, call wait_for_ticket with {"ticket": %q}.`, t.SupersededBy)
	case t.State == approvals.Denied:
		what, advice = "The call was NOT made. It was denied.", "Do not retry it; tell the user why it was denied."
	case t.State == approvals.Expired:
		what = "The call was NOT made. Its ticket expired."
	case t.State == approvals.Cancelled:
		what, advice = "The call was NOT made. Its ticket was cancelled.", "Retry it only if it is still wanted; a retry needs a new approval."
	}
	if reason := gate.WhyEnded(t, dir); reason != "" {
		what += " Reason: " + strings.TrimSuffix(reason, ".") + "."
	}
	return what + " " + advice + " Ticket: " + t.ID
}

// unreadText describes a finished call whose outcome could not be delivered.
func unreadText(t approvals.Ticket, f *problem.Error) string {
	text := "The call may have been made, but its outcome could not be read: " + f.Detail + ". Do not retry it."
	if f.Code == problem.Shredded {
		return text + " Ticket " + t.ID + " ended as " + string(t.State) + "."
	}
	return text + fmt.Sprintf(` Call wait_for_ticket with {"ticket": %q}.`, t.ID)
}
