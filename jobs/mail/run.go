package mail

import (
	"countersign/approvals"
	"countersign/internal/call/describe"
)

// runText leads the notice of a run with what the gate enforces. It leaves out the command, as notices leave out bodies.
func runText(s approvals.RunScope) string {
	text := field("Run", s.Name) + field(describe.RunTerms(s))
	for _, cover := range s.Covers {
		text += "  " + oneLine(cover.String(), maxValue) + "\n"
	}
	return text
}
