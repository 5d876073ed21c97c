package actions

import (
	"context"
	"fmt"

	"countersign/approvals"
	"countersign/internal/unreleased"
	"countersign/policy"
)

// WithPreview returns a ticket with its preview visible, if the person may see the ticket and is not its requester. A
// sensitive preview stays hidden.
func WithPreview(c *policy.Config, person string, t approvals.Ticket) approvals.Ticket {
	if t.Preview == nil || !c.Sees(person, t) {
		return t
	}
	return c.ForApprovers(person, t)
}

// InFullView is [WithPreview] with a sensitive preview too. Call [RecordPreviewRead] before you show it.
func InFullView(c *policy.Config, person string, t approvals.Ticket) approvals.Ticket {
	if t.Preview == nil || !c.Sees(person, t) {
		return t
	}
	return unreleased.Of(c).ForFullView(person, t)
}

// ServiceLog appends events that belong to no ticket's own trail.
type ServiceLog interface {
	NoteServiceEvent(ctx context.Context, stream, typ string, actor approvals.Actor, data any) error
}

// previewRead is the type of the service event that records who saw the preview of a sensitive call.
const previewRead = "preview.read"

// RecordPreviewRead records that a person is about to see a sensitive preview. It does nothing if [InFullView] shows them
// none. After an error, the preview must not be shown.
func RecordPreviewRead(ctx context.Context, log ServiceLog, c *policy.Config, by approvals.Actor, t approvals.Ticket) error {
	if !unreleased.Of(c).ReadsSensitivePreview(by.Name, t) {
		return nil
	}
	what := map[string]string{"ticket_id": t.ID, "digest": t.PreviewDigest}
	if err := log.NoteServiceEvent(ctx, "ticket/"+t.ID, previewRead, by, what); err != nil {
		return fmt.Errorf("record the read of the preview of ticket %s: %w", t.ID, err)
	}
	return nil
}
