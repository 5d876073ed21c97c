package encryption

import (
	"encoding/json"
	"fmt"

	"countersign/approvals"
	"countersign/internal/envelope"
)

const fieldSummary = "summary"

// SealSummary encrypts a ticket's summary with the ticket's key. It returns nil if the ticket has none.
func SealSummary(box *envelope.Box, t approvals.Ticket) ([]byte, error) {
	if t.Summary == nil {
		return nil, nil
	}
	plain, err := json.Marshal(t.Summary)
	if err != nil {
		return nil, fmt.Errorf("encode the summary of ticket %s: %w", t.ID, err)
	}
	return Seal(box, plain, t.Call.Key, t.ID, fieldSummary, 0)
}

// OpenSummary decrypts what [SealSummary] returned into t.Summary, and compares it with t.SummaryDigest. It does nothing
// if the ticket has no summary or was shredded.
func OpenSummary(sealed []byte, key approvals.Key, t *approvals.Ticket) error {
	if t.SummaryDigest == "" || key.IsZero() {
		return nil
	}
	plain, err := openWithKey(key, sealed, t.ID, fieldSummary, "0")
	if err != nil {
		return fmt.Errorf("decrypt the summary of ticket %s: %w", t.ID, err)
	}
	var s approvals.Summary
	if json.Unmarshal(plain, &s) != nil || s.Digest(key) != t.SummaryDigest {
		return fmt.Errorf("the summary of ticket %s does not match its digest: %w", t.ID, envelope.ErrSealed)
	}
	t.Summary = &s
	return nil
}
