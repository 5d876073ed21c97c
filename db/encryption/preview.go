package encryption

import (
	"encoding/json"
	"fmt"

	"countersign/approvals"
	"countersign/internal/envelope"
)

const fieldPreview = "preview"

// SealPreview encrypts a ticket's preview with the ticket's key.
func SealPreview(box *envelope.Box, t approvals.Ticket) ([]byte, error) {
	plain, err := json.Marshal(t.Preview)
	if err != nil {
		return nil, fmt.Errorf("encode the preview of ticket %s: %w", t.ID, err)
	}
	return Seal(box, plain, t.Call.Key, t.ID, fieldPreview, 0)
}

// OpenPreview decrypts what [SealPreview] returned into t.Preview, and compares it with t.PreviewDigest. It does nothing
// if the ticket has no preview or was shredded.
func OpenPreview(sealed []byte, key approvals.Key, t *approvals.Ticket) error {
	if t.PreviewDigest == "" || key.IsZero() {
		return nil
	}
	plain, err := openWithKey(key, sealed, t.ID, fieldPreview, "0")
	if err != nil {
		return fmt.Errorf("decrypt the preview of ticket %s: %w", t.ID, err)
	}
	var p approvals.Preview
	if json.Unmarshal(plain, &p) != nil || p.Digest(key) != t.PreviewDigest {
		return fmt.Errorf("the preview of ticket %s does not match its digest: %w", t.ID, envelope.ErrSealed)
	}
	t.Preview = &p
	return nil
}
