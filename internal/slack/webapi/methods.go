package webapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/slack/wire"
	"countersign/internal/text/boundedjson"
)

// envelope holds the fields that all Web API responses have.
type envelope struct {
	OK       bool                     `json:"ok"`
	Code     string                   `json:"error"`
	Needed   string                   `json:"needed"`
	Provided string                   `json:"provided"`
	Metadata slackgo.ResponseMetadata `json:"response_metadata"`
}

// methodPost is the only method that is not idempotent.
const methodPost = "chat.postMessage"

// do runs one call with the client's timeout. It classifies and logs a failure.
func (c *Client) do(ctx context.Context, method string, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	if err := call(ctx); err != nil {
		failure := classify(method, method == methodPost, err)
		if RefusesToken(failure) {
			c.refused.Store(true)
		}
		return c.failed(ctx, failure)
	}
	return nil
}

// call makes one call without slack-go, and decodes only the fields of into. It is for the methods that decide who may
// approve, or where a card may go. slack-go drops is_enterprise_install and pending_connected_team_ids, and takes a
// response without usergroups for an empty list.
func (c *Client) call(ctx context.Context, method string, args url.Values, into any) (header http.Header, err error) {
	err = c.do(ctx, method, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.cfg.APIURL+method, strings.NewReader(args.Encode()))
		if err != nil {
			return fmt.Errorf("make the request: %w", err)
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		var raw []byte
		if header, raw, err = c.wire.send(req); err != nil {
			return err
		}
		return boundedjson.Unmarshal(raw, into)
	})
	return header, err
}

// pages reads the pages of a list until page returns no cursor. More than limit pages are an error, because the missing
// item may be on a later one.
func (c *Client) pages(ctx context.Context, method string, limit int, page func(ctx context.Context, cursor string) (next string, err error)) error {
	cursor := ""
	for range limit {
		err := c.do(ctx, method, func(ctx context.Context) (err error) {
			cursor, err = page(ctx, cursor)
			return err
		})
		if err != nil || cursor == "" {
			return err
		}
	}
	return c.failed(ctx, &Error{Class: Retryable, Method: method, Code: "too_many_pages"})
}

// missingData returns the error for an ok response that lacks the requested data.
func (c *Client) missingData(ctx context.Context, method string) error {
	return c.failed(ctx, classify(method, false, errEmpty))
}

// checkID refuses malformed ids before anything is sent.
func (c *Client) checkID(ctx context.Context, method string, ids ...string) error {
	for _, id := range ids {
		if !wire.ValidID(id) {
			return c.failed(ctx, invalidCall(method, errors.New("not a Slack id")))
		}
	}
	return nil
}

func marshal(v any) []byte {
	raw, _ := json.Marshal(v) // arguments and views are strings, maps and Block Kit types, which always marshal
	return raw
}
