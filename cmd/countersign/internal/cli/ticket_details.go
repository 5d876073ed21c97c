package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/approvals/story"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/call/describe"
	"countersign/internal/call/unique"
)

// callbackFailure returns the rows about the newest callback of a ticket that is not delivered. It returns none if the key
// may not read the attempts.
func callbackFailure(env environment, remote *client.Client, t client.Ticket) (rows [][]string) {
	if t.Callback.URL == "" || t.Callback.State == string(approvals.CallbackDelivered) {
		return nil
	}
	for listed, err := range remote.Deliveries(env.ctx, client.DeliveryFilter{Ticket: t.ID}) {
		if err != nil {
			return nil
		}
		if listed.State == string(approvals.CallbackDelivered) {
			continue
		}
		if d, err := remote.Delivery(env.ctx, listed.ID); err == nil && len(d.Log) > 0 {
			last := slices.MaxFunc(d.Log, func(a, b client.LoggedAttempt) int { return a.Number - b.Number })
			what := fmt.Sprintf("attempt %d, at %s", last.Number, formatLocal(last.At))
			if last.Status != 0 {
				what += fmt.Sprintf(", status %d", last.Status)
			}
			rows = append(rows, []string{"  last attempt", term.Line(withReason(what, last.Error))})
		}
		if next := listed.NextAttemptAt; next != nil && next.After(env.now()) {
			rows = append(rows, []string{"  next attempt", formatLocal(*next)})
		} else if listed.State == string(approvals.CallbackPending) {
			rows = append(rows, []string{"  next attempt", "due now, unless countersign callbacks list shows that the receiver is unverified, resting or disabled"})
		}
		break
	}
	return rows
}

// formatTicket formats all fields of a ticket. callback has further rows about its callback.
func formatTicket(p term.Style, t client.Ticket, callback ...[]string) string {
	rows := [][]string{{"Ticket", term.Line(t.ID)}, {"State", stateLine(t)}, {"Call", term.Line(t.Target())}}
	add := func(name, text string) {
		if text != "" {
			rows = append(rows, []string{name, term.Line(text)})
		}
	}
	rows = append(rows, runRows(t)...)
	if s := t.Summary; s != nil {
		add("Summary", s.Title)
		for _, f := range s.Fields {
			add("", f.Label+": "+f.Value)
		}
		add("No summary", s.Error)
	}
	add("Sent", sendLine(t))
	add("Upstream key", t.UpstreamKey)
	add("Took effect", string(t.TookEffect))
	add("Finding", findingLine(t))
	for _, line := range reportLines(t) {
		add("Report", line)
	}
	add("Duplicate", duplicateLine(t))
	if t.MayHaveBeenMade && !t.Done && len(t.Warnings) == 0 { // an approver's warnings say so, and so does a final ticket's error
		add("Warning", "the database was restored to an earlier state, so this call may already have been sent. Check the upstream first.")
	}
	add("On hold", approvals.Hold(t.OnHold).Why())
	if w := t.Waiting; w != nil {
		add("Waiting", w.Detail)
		if w.NextAttemptAt != nil {
			add("Next attempt", formatLocal(*w.NextAttemptAt))
		}
		add("Waits until", formatLocal(w.Until))
	}
	by := askedBy(t)
	if t.RequesterProved {
		by += " (proved)"
	}
	add("By", by)
	add("Requesters", listPeople(t.Requesters, t.Names))
	add("Why", t.Justification)
	add("Rule", t.Rule)
	if s := t.Stage; s != nil {
		add("Stage", fmt.Sprintf("%s (%d of %d): %d of %d approvals", s.Name, s.Index, s.Of, s.Have, s.Needed))
	}
	add("Waits for", listPeople(t.WaitingFor, t.Names))
	if n := t.Notification; n != nil {
		add("Slack", actions.Notification(*n).Trouble())
	}
	add("Approvers", listPeople(t.Approvers, t.Names))
	for _, d := range t.Decisions {
		counts := d.LapsedAt.IsZero()
		if d.Counts != nil {
			counts = *d.Counts
		}
		who := t.Name(d.Person)
		if d.For != "" {
			who += " for " + t.Name(d.For)
		}
		add("Decision", fmt.Sprintf("%s: %s at stage %d, %s", who, withReason(d.Verdict, d.Comment), d.Stage, formatLocal(d.At))+lapseMark(counts))
	}
	if g := t.BreakGlass; g != nil && g.OwnCall {
		add("Break glass", t.Name(g.Person)+", on their own call")
	}
	if t.Grant != nil && t.Run == nil && t.InRun == nil {
		add("Grant", formatGrant(*t.Grant))
	}
	if q := t.Question; q != nil {
		add(questionLabel(*q), t.Name(q.Person)+": "+q.Text)
		add("Answer", q.Answer)
	}
	if t.Stalled != nil {
		add("Stalled", t.Stalled.Reason)
	}
	if t.Error != nil && (t.Error.Code != outcome.ResolvedAsFailed || t.TookEffect != client.EffectYes) { // a correction replaces it
		add("Error", withReason(t.Error.Code, t.Error.Detail))
	}
	if t.Error == nil || !strings.Contains(t.Error.Detail, t.Reason) {
		add("Reason", t.Reason)
	}
	add("Submitted", formatLocal(t.CreatedAt))
	if !t.Done && t.Waiting == nil {
		add("Expires", formatLocal(t.ExpiresAt))
	}
	for _, at := range []struct {
		name string
		at   *time.Time
	}{{"Not before", t.NotBefore}, {"Approved", t.ApprovedAt}, {"Attempted", t.ExecutionStartedAt}, {"Ended", t.FinishedAt}} {
		if at.at != nil {
			add(at.name, formatLocal(*at.at))
		}
	}
	if t.Callback.URL != "" {
		add("Callback", t.Callback.URL+" ("+t.Callback.State+")")
		rows = append(rows, callback...)
	}
	for _, name := range slices.Sorted(maps.Keys(t.Metadata)) {
		add("Metadata", name+"="+t.Metadata[name])
	}
	add("Supersedes", t.Supersedes)
	add("Superseded", t.SupersededBy)
	add("Fingerprint", t.Fingerprint)
	add("Digest", t.Digest)
	return labelled(p, rows)
}

func stateLine(t client.Ticket) string {
	out := stateText(term.Style{}, t)
	if t.CancelRequestedAt != nil && !t.Done {
		out += ", cancel requested"
	}
	return out
}

// stateText is the state and its remark. A failure that took effect leads with that, because it must not be repeated.
func stateText(p term.Style, t client.Ticket) string {
	if t.State == client.Failed && t.TookEffect == client.EffectYes && t.Finding != nil {
		return p.Good("took effect")
	}
	return styledState(p, t.State) + stateRemark(t)
}

// stateRemark returns what the state alone would hide: a finding that says the opposite, or a cut response. It can be "".
func stateRemark(t client.Ticket) string {
	switch {
	case t.State == client.Succeeded && t.TookEffect == client.EffectNo:
		return ", but had no effect"
	case t.State != client.Succeeded && t.TookEffect == client.EffectYes && t.Finding != nil:
		return ", but took effect"
	case t.State != client.OutcomeUnknown && t.TookEffect == client.EffectUnknown:
		return ", may have taken effect"
	case t.ResultTruncated:
		return ", " + describe.TruncatedMark
	}
	return ""
}

func formatLocal(at time.Time) string { return at.Local().Format("2006-01-02 15:04:05 MST") }

// sendLine says whether the call was sent. It returns "" for a run, and for a server that does not say.
func sendLine(t client.Ticket) string {
	switch {
	case t.Run != nil:
		return ""
	case t.State == client.Executing && t.Waiting != nil:
		return "attempted; it waits for another attempt"
	case t.SendState == client.SendStateUnknown && t.Finding == nil:
		return "unknown; check the upstream before you submit the call again"
	}
	return sendWord(t)
}

// sendWord is the short form of [sendLine].
func sendWord(t client.Ticket) string {
	switch {
	case t.Finding != nil && t.Finding.Outcome == client.Succeeded:
		return "yes; it took effect"
	case t.Finding != nil && t.SendState == client.SendStateSent:
		return "yes; it had no effect"
	case t.Finding != nil:
		return "unknown; it had no effect"
	case t.SendState == client.SendStateSent && t.MayHaveBeenMade:
		return "yes; it may have taken effect"
	case t.SendState == client.SendStateSent:
		return "yes"
	case t.SendState == client.SendStateUnknown:
		return "unknown"
	case t.SendState == client.SendStateNotSent && t.Done:
		return "no"
	case t.SendState == client.SendStateNotSent:
		return "not yet"
	}
	return ""
}

// findingLine says what an operator found at the upstream, or returns "".
func findingLine(t client.Ticket) string {
	f := t.Finding
	if f == nil {
		return ""
	}
	return withReason(t.Name(f.Person)+" "+story.Found(approvals.Finding{Outcome: approvals.State(f.Outcome)}), f.Reason)
}

func questionLabel(q client.Question) string {
	if q.Number == 0 {
		return "Question"
	}
	return fmt.Sprintf("Question %d", q.Number)
}

// lapseMark returns the remark after a decision that does not count, or "".
func lapseMark(counts bool) string {
	if counts {
		return ""
	}
	return " (lapsed: it does not count)"
}

// duplicateLine describes the ticket with which t collides, or returns "".
func duplicateLine(t client.Ticket) string {
	if d := t.Duplicate; d != nil {
		return unique.Reservation{Kind: d.Kind, Status: unique.Status(d.Status), Ticket: d.Ticket}.Fact()
	}
	return ""
}

// reportLines returns each value of a ticket's report with its name.
func reportLines(t client.Ticket) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(t.Report)) {
		lines = append(lines, fmt.Sprint(name, ": ", cmp.Or[any](t.Report[name], "(none)")))
	}
	return lines
}
