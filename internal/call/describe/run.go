package describe

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
)

// RunTerms says what approving a run allows, and whether Countersign can enforce that.
func RunTerms(s approvals.RunScope) (heading, text string) {
	if len(s.Covers) == 0 {
		return "Not enforced", "Countersign cannot enforce this run. The command has its own credentials, and the caller reports the outcome. " +
			"It is approved to start once, for up to " + duration.AllUnits(s.MaxDuration) + "."
	}
	return "Enforced", fmt.Sprintf("Up to %s within %s, sent without further approval, if they match:",
		plural.Count(s.MaxCalls, "call", "calls"), duration.AllUnits(s.MaxDuration))
}

// beginRun is [Subject.begin] for a run. The writer has no call, so it adds no headers and no body.
func (s Subject) beginRun(room int) *callWriter {
	w := &callWriter{screen: screen{room: room, ordered: true}, run: true}
	for i, cover := range s.Ticket.Plan.Run.Covers {
		w.put(strings.Repeat("\n", min(i, 1)))
		w.write(cover.String(), oneLine)
	}
	if len(s.Ticket.Plan.Run.Covers) == 0 {
		w.put("No call through Countersign is covered.")
	}
	if w.line = w.out.String(); w.full {
		w.line += "…"
	}
	return w
}

// RunStatement is what the requester says about a run. It is redacted, but not escaped.
type RunStatement struct {
	// Command is quoted as for a shell, and a script in it keeps its lines. Files has a line for each file, with its hash.
	Command, Files, Show string
}

// ShownRun returns a run's statement. complete is false if the values that the run redacts could not be located.
func ShownRun(t approvals.Ticket) (s RunStatement, complete bool) {
	text, complete := display.Mask(t).BodyText()
	var body struct {
		Command, Files json.RawMessage
		Show           string
	}
	if len(text) == 0 || json.Unmarshal(text, &body) != nil {
		return s, complete && len(text) == 0
	}
	s.Show = body.Show
	var words []string
	if json.Unmarshal(body.Command, &words) != nil {
		words = []string{display.Marker}
	}
	for i, word := range words {
		words[i] = shellQuote(word)
	}
	s.Command = strings.Join(words, " ")
	var files []approvals.RunFile
	if body.Files != nil && json.Unmarshal(body.Files, &files) != nil {
		s.Files = display.Marker
		return s, complete
	}
	list := make([]string, len(files))
	for i, f := range files {
		list[i] = "SHA-256 " + f.SHA256 + "  " + shellQuoteInLine(f.Name)
	}
	s.Files = strings.Join(list, "\n")
	return s, complete
}

// RunCount says how many calls a started run has made. It is "" for a run that covers none.
func RunCount(t approvals.Ticket) string {
	if len(t.Plan.Run.Covers) == 0 {
		return ""
	}
	return plural.Number(t.Grant.Used) + " of " + plural.Count(t.Plan.Run.MaxCalls, "call", "calls") + " used."
}

// RunFailures says how many calls of a run did not succeed, given their counts by state. It is "" if there are none.
func RunFailures(counts map[approvals.State]int) string {
	var parts []string
	for _, f := range []struct {
		state      approvals.State
		one, other string
	}{
		{approvals.Denied, "call was denied", "calls were denied"},
		{approvals.Failed, "call failed", "calls failed"},
		{approvals.Expired, "call expired", "calls expired"},
		{approvals.OutcomeUnknown, "call has an unknown outcome", "calls have an unknown outcome"},
		{approvals.Pending, "call still waits", "calls still wait"},
	} {
		if n := counts[f.state]; n > 0 {
			parts = append(parts, plural.Count(n, f.one, f.other)+".")
		}
	}
	return strings.Join(parts, " ")
}

// RunEnding gives the exit status of a run that has ended, and what ended it if that was not the exit. It is not escaped.
func RunEnding(t approvals.Ticket, now time.Time) string {
	if t.RunEnd(now) == approvals.RunExited {
		return runExit(t)
	}
	return runExit(t) + " " + Capital(t.RunEnded(now)) + "."
}

func runExit(t approvals.Ticket) string {
	switch status := t.Grant.Run.ExitStatus; {
	case status != nil:
		return fmt.Sprintf("The caller reports exit status %d.", *status)
	case t.State.Final():
		return "No exit status was reported."
	}
	return "No exit status was reported yet."
}
