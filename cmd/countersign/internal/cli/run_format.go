package cli

import (
	"fmt"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/call/describe"
)

// runRows returns the rows of formatTicket about a run, or about the run that covers a call.
func runRows(t client.Ticket) (rows [][]string) {
	if in := t.InRun; in != nil {
		return [][]string{{"In run", term.Line(fmt.Sprintf("call %d of %s (%s)", in.Use, in.Name, in.ID))}}
	}
	r := t.Run
	if r == nil {
		return nil
	}
	heading, text := describe.RunTerms(approvals.RunScope{
		Covers: make([]approvals.RunCover, len(r.Covers)), MaxCalls: r.MaxCalls, MaxDuration: time.Duration(r.MaxDurationSeconds) * time.Second,
	})
	rows = append(rows, []string{heading, text})
	for _, cover := range r.Covers {
		rows = append(rows, []string{"", term.Line(cover.Calls)})
	}
	if command := runStatement(t).Command; command != "" {
		label := "Command"
		for line := range strings.SplitSeq(command, "\n") {
			rows = append(rows, []string{label, term.Line(line)})
			label = ""
		}
		rows = append(rows, []string{"", "The requester states it. Countersign cannot check which command runs."})
	}
	if r.EndsAt != nil && len(r.Covers) > 0 {
		rows = append(rows, []string{"Calls", fmt.Sprint(r.Calls)})
	}
	if why := cutShort(t); why != "" {
		rows = append(rows, []string{"Cut short", term.Line(why)})
	}
	if r.ExitStatus != nil {
		rows = append(rows, []string{"Exit status", fmt.Sprint(*r.ExitStatus)})
	}
	return rows
}

// runStatement returns what the requester says about a run. It is zero unless the response has the run's body.
func runStatement(t client.Ticket) (s describe.RunStatement) {
	if t.Run != nil && t.Call != nil {
		s, _ = describe.ShownRun(approvals.Ticket{Call: approvals.Call{Body: []byte(t.Call.Body)}}) // the server has redacted it
	}
	return s
}

// formatStatement formats the files and the text of a run. [runRows] has its command.
func formatStatement(p term.Style, s describe.RunStatement) (text string) {
	if s.Files != "" {
		text += p.Dim("Files (stated by the requester)") + "\n" + term.Lines("  ", s.Files)
	}
	if s.Show != "" {
		text += p.Dim("Attached text (from the requester)") + "\n" + term.Lines("  ", s.Show)
	}
	return text
}
