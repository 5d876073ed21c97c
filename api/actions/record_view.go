package actions

import (
	"context"
	"fmt"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/policy"
)

// ServiceLog appends events that belong to no ticket's own trail.
type ServiceLog interface {
	NoteServiceEvent(ctx context.Context, stream, typ string, actor approvals.Actor, data any) error
}

// The types of the service events that record who saw a sensitive call. A view of the preview has the body too.
const previewRead, bodyRead = "preview.read", "body.read"

// RecordView records that a person is about to see the full view of a sensitive call, in one event. It does nothing if the
// call has no body, and [reader.InFullView] shows them no preview. After an error, neither must be shown.
func RecordView(ctx context.Context, log ServiceLog, c *policy.Config, by approvals.Actor, t approvals.Ticket) error {
	if c.ReadsSensitivePreview(by.Name, t) {
		return recordRead(ctx, log, previewRead, by, t, t.PreviewDigest)
	}
	return RecordBodyRead(ctx, log, by, t)
}

// RecordBodyRead is [RecordView] for a screen without the preview.
func RecordBodyRead(ctx context.Context, log ServiceLog, by approvals.Actor, t approvals.Ticket) error {
	if !display.HasSensitiveBody(t) {
		return nil
	}
	return recordRead(ctx, log, bodyRead, by, t, t.Digest)
}

func recordRead(ctx context.Context, log ServiceLog, typ string, by approvals.Actor, t approvals.Ticket, digest string) error {
	what := map[string]string{"ticket_id": t.ID, "digest": digest}
	if err := log.NoteServiceEvent(ctx, "ticket/"+t.ID, typ, by, what); err != nil {
		return fmt.Errorf("record the view of ticket %s: %w", t.ID, err)
	}
	return nil
}
