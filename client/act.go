package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// Cancel withdraws a call. If nothing was sent, the ticket is cancelled. If the call is in flight, the request is
// recorded in Ticket.CancelRequestedAt and the ticket ends with the real outcome. If the ticket has already ended in
// another way, the error is ErrAlreadyFinal. The reason may be empty.
func (c *Client) Cancel(ctx context.Context, id, reason string) (Ticket, error) {
	body := map[string]any{}
	if reason != "" {
		body["reason"] = reason
	}
	return c.post(ctx, ticketPath(id)+"/cancel", body, true)
}

// Answer answers a ticket's open question, or returns ErrConflict if there is none. It does not retry after a network
// error, because the answer may have arrived. In that case, check Ticket.Question.
func (c *Client) Answer(ctx context.Context, id, text string) (Ticket, error) {
	return c.post(ctx, ticketPath(id)+"/answers", map[string]any{"answer": text}, false)
}

// AnswerQuestion answers the question with a [Question.Number]. Prefer it to Answer: if another question is open by
// now, it fails and records no answer. It does not retry after a network error.
func (c *Client) AnswerQuestion(ctx context.Context, id string, number int, text string) (Ticket, error) {
	return c.post(ctx, ticketPath(id)+"/answers", map[string]any{"question": number, "answer": text}, false)
}

// Verdict is a person's decision on a call.
type Verdict string

// The verdicts.
const (
	Approve    Verdict = "approve"
	Deny       Verdict = "deny"
	BreakGlass Verdict = "break_glass"
)

// Decide approves or denies a call as the person who owns the Client's key. digest must be the digest of the ticket
// they reviewed. stage counts from 1, and 0 means the current stage. The comment may be empty unless the rule requires
// one.
//
// Like Answer, it does not retry after a network error. Repeating a decision that did arrive returns ErrAlreadyDecided,
// or ErrConflict if it was the last one needed. Ticket.Decisions shows whether it arrived.
func (c *Client) Decide(ctx context.Context, id string, v Verdict, digest string, stage int, comment string) (Ticket, error) {
	body := map[string]any{"verdict": v, "digest": digest}
	if stage > 0 {
		body["stage"] = stage
	}
	if comment != "" {
		body["comment"] = comment
	}
	return c.post(ctx, ticketPath(id)+"/decisions", body, false)
}

// Ask asks the requester a question. It is for approvers.
func (c *Client) Ask(ctx context.Context, id, question string) (Ticket, error) {
	return c.post(ctx, ticketPath(id)+"/questions", map[string]any{"question": question}, false)
}

// Resolve records the outcome, Succeeded or Failed, of a call whose effect is unknown. It is for operators.
func (c *Client) Resolve(ctx context.Context, id string, outcome State, reason string) (Ticket, error) {
	return c.ResolveWith(ctx, id, Resolution{Outcome: outcome, Reason: reason})
}

// Correct is [Client.Resolve] for any finished call that was sent, also one that has a finding. Repeating it changes nothing.
func (c *Client) Correct(ctx context.Context, id string, outcome State, reason string) (Ticket, error) {
	return c.ResolveWith(ctx, id, Resolution{Outcome: outcome, Reason: reason, Correct: true})
}

// Resolution is what an operator found at the upstream.
type Resolution struct {
	Outcome State  `json:"outcome"`
	Reason  string `json:"reason"`
	// Correct confirms that it may overrule the record, as with [Client.Correct].
	Correct bool `json:"correct,omitempty"`
	// Report has values for the names that the ticket's report reads from the response, such as the provider's ID.
	Report map[string]string `json:"report,omitempty"`
}

// ResolveWith is [Client.Resolve] or [Client.Correct] with values for the ticket's report.
func (c *Client) ResolveWith(ctx context.Context, id string, r Resolution) (Ticket, error) {
	return c.post(ctx, ticketPath(id)+"/resolve", r, false)
}

// Shred permanently destroys the data of a final ticket. It is for operators.
func (c *Client) Shred(ctx context.Context, id, reason string) (Ticket, error) {
	return c.post(ctx, ticketPath(id)+"/shred", map[string]any{"reason": reason}, false)
}

func (c *Client) post(ctx context.Context, path string, body any, safe bool) (Ticket, error) {
	res, err := c.postJSON(ctx, path, body, safe)
	if err != nil {
		return Ticket{}, err
	}
	return readTicket(res)
}

func (c *Client) postJSON(ctx context.Context, path string, body any, safe bool) (response, error) {
	raw, err := json.Marshal(body)
	if err != nil {
		return response{}, fmt.Errorf("write the request as JSON: %w", err)
	}
	return c.do(ctx, request{
		method: http.MethodPost, path: path, body: raw, safe: safe, header: http.Header{"Content-Type": {"application/json"}},
	})
}
