package describe

import (
	"countersign/approvals"
	"countersign/internal/form"
)

// AnswerChangesNothing is shown with every answer, because "yes, make it 300" can look like a change.
const AnswerChangesNothing = "An answer does not change the call."

// Proof says how the person of a ticket is known to be its requester, or returns "" if the caller only stated it.
func Proof(p approvals.Plan) string {
	switch {
	case p.Form() != "":
		return "with the form " + p.Form()
	case p.Personal():
		return "with their own key"
	case p.RequesterProof != nil:
		return "proved by the caller's token"
	}
	return ""
}

// Disclosure says what a ticket's form shows its requester of the response, or returns "". It follows [HeadingDisclosure].
func Disclosure(t approvals.Ticket) string {
	switch record, _ := form.RecordOf(t); {
	case record.Result.Download:
		return "the whole body of the response, as a download"
	case record.Result != form.Result{}:
		return "a message that can quote the response"
	}
	return ""
}
