package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/url"
	"time"
)

// Grant is a standing approval: an approval of further calls like one that was approved.
type Grant struct {
	// ID is the ticket on which it was approved.
	ID        string        `json:"id"`
	Caller    string        `json:"caller"`
	Rule      string        `json:"rule"`
	Upstream  string        `json:"upstream"`
	Same      []PinnedValue `json:"same"`
	Approvers []string      `json:"approvers"`
	// Names is as in [Ticket].
	Names     map[string]string `json:"names,omitempty"`
	MaxCalls  int               `json:"max_calls"`
	ExpiresAt time.Time         `json:"expires_at"`
	// Use is the number of a ticket that the grant covers. The fields below are then empty.
	Use int `json:"use"`
	// State is "active", "exhausted", "expired", "revoked" or "invalid".
	State     string `json:"state"`
	Used      int    `json:"used"`
	RevokedBy string `json:"revoked_by"`
	Reason    string `json:"reason"`

	// Raw is the JSON as received. It is nil within a Ticket.
	Raw json.RawMessage `json:"-"`
}

// PinnedValue is a field that the calls under a grant have in common. Value is JSON text, or "" if it is unknown.
type PinnedValue struct {
	Field string `json:"field"`
	Value string `json:"value"`
	// AtMost means that the field may hold any number from 0 to Value.
	AtMost bool `json:"at_most,omitempty"`
}

// GrantOffer is the most that the next approver of a ticket may approve in advance.
type GrantOffer struct {
	MaxDurationSeconds int64         `json:"max_duration_seconds"`
	MaxCalls           int           `json:"max_calls"`
	Same               []PinnedValue `json:"same"`
}

// ApproveSimilar is [Client.Decide] for an approval that also covers up to calls similar calls for a duration, in whole
// seconds. The grant is created only if every approver of the ticket approves similar calls.
func (c *Client) ApproveSimilar(ctx context.Context, id, digest string, stage int, comment string, duration time.Duration, calls int) (Ticket, error) {
	body := map[string]any{
		"verdict": Approve, "digest": digest, "comment": comment,
		"grant": map[string]any{"duration_seconds": int64(duration / time.Second), "calls": calls},
	}
	if stage > 0 {
		body["stage"] = stage
	}
	return c.post(ctx, ticketPath(id)+"/decisions", body, false)
}

// Grants iterates over the standing approvals that have not ended, oldest first. The iteration stops after an error.
func (c *Client) Grants(ctx context.Context) iter.Seq2[Grant, error] {
	return pages(ctx, c, "/v1/grants", url.Values{}, parseGrant)
}

// RevokeGrant ends a standing approval. Calls that it covers and that were not sent yet need approval again. Revoking a
// grant that has ended changes nothing. The reason may be empty.
func (c *Client) RevokeGrant(ctx context.Context, id, reason string) (Grant, error) {
	res, err := c.postJSON(ctx, "/v1/grants/"+url.PathEscape(id)+"/revoke", map[string]any{"reason": reason}, true)
	if err != nil {
		return Grant{}, err
	}
	return parseGrant(res.body)
}

func parseGrant(raw []byte) (Grant, error) {
	g := Grant{Raw: raw}
	if err := json.Unmarshal(raw, &g); err != nil {
		return Grant{}, fmt.Errorf("read a standing approval: %w", err)
	}
	return g, nil
}
