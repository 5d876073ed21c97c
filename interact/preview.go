package interact

import (
	"countersign/approvals"
	"countersign/policy"
)

// withPreviewFor returns a ticket with its preview visible, if the person may see the ticket and is not its requester.
func withPreviewFor(config *policy.Config, person string, t approvals.Ticket) approvals.Ticket {
	if t.Preview == nil || !config.Sees(person, t) || config.Requester(person, t) {
		return t
	}
	return t.ForApprovers()
}
