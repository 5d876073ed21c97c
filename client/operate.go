package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"
)

// Halt stops all upstream calls until [Client.Resume]. After it returns nil, no process starts a call. It needs an
// operator's key and a reason.
func (c *Client) Halt(ctx context.Context, reason string) error {
	return c.switchCalls(ctx, "/v1/calls/halt", reason, true)
}

// Resume ends a halt. It needs an operator's key. The reason may be empty.
func (c *Client) Resume(ctx context.Context, reason string) error {
	return c.switchCalls(ctx, "/v1/calls/resume", reason, false)
}

// switchCalls repeats only a halt. A late repeat of a resume could end another operator's halt.
func (c *Client) switchCalls(ctx context.Context, path, reason string, halt bool) error {
	res, err := c.postJSON(ctx, path, map[string]any{"reason": reason}, halt)
	if err != nil {
		return err
	}
	var state struct {
		Halted *bool `json:"halted"`
	}
	if json.Unmarshal(res.body, &state) != nil || state.Halted == nil || *state.Halted != halt {
		return errors.New("the response does not confirm the change; check the server's address")
	}
	return nil
}

// LoginLink logs its holder in to the console, once.
type LoginLink struct {
	URL       string    `json:"url"`
	ExpiresAt time.Time `json:"expires_at"`
}

// LoginLink returns a link to the console. It needs a personal key.
func (c *Client) LoginLink(ctx context.Context) (LoginLink, error) {
	var link LoginLink
	res, err := c.do(ctx, request{method: http.MethodPost, path: "/v1/login-links", safe: true})
	if err == nil && (json.Unmarshal(res.body, &link) != nil || link.URL == "") {
		err = errors.New("the response has no login link; check the server's address")
	}
	return link, err
}
