package describe

import "countersign/approvals"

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
