package webapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/slack/wire"
	"countersign/internal/text/boundedjson"
)

// maxList bounds the response of a list method, in bytes. One response holds the members of all user groups, and a
// page of users takes more than 2 kB for each.
const maxList = 8 << 20

func limitOf(method string) int64 {
	switch method {
	case "users.list", "usergroups.list", "conversations.list", "users.conversations", "conversations.history", "conversations.replies":
		return maxList
	}
	return maxResponse
}

// envelope holds the fields that all Web API responses have. Response types embed it.
type envelope struct {
	OK       bool   `json:"ok"`
	Code     string `json:"error"`
	Needed   string `json:"needed"`
	Provided string `json:"provided"`
	Metadata struct {
		Cursor   string   `json:"next_cursor"`
		Messages []string `json:"messages"`
	} `json:"response_metadata"`
}

func (e *envelope) common() *envelope { return e }

// response is what [Client.call] decodes into: a struct that embeds envelope.
type response interface{ common() *envelope }

// call makes one idempotent call. It decodes only the fields of into, so unknown data in the response cannot break it. A
// response with neither ok nor an error code is an error.
func (c *Client) call(ctx context.Context, method string, args url.Values, into response) (http.Header, error) {
	return c.exchange(ctx, method, "application/x-www-form-urlencoded", []byte(args.Encode()), into)
}

// callJSON is call with a JSON body, for the methods that take a view.
func (c *Client) callJSON(ctx context.Context, method string, args any, into response) error {
	_, err := c.exchange(ctx, method, "application/json; charset=utf-8", marshal(args), into)
	return err
}

func (c *Client) exchange(ctx context.Context, method, kind string, body []byte, into response) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	header, err := c.send(ctx, method, kind, body, into)
	if err != nil {
		return nil, c.failed(ctx, classify(method, false, err))
	}
	if !into.common().OK {
		return nil, c.failed(ctx, &Error{Class: Retryable, Method: method, Code: "empty_answer"})
	}
	return header, nil
}

// send sends the request. It returns slack-go's error types, so that classify handles all calls.
func (c *Client) send(ctx context.Context, method, kind string, body []byte, into response) (http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.cfg.APIURL+method, nil)
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	setBody(req, body)
	req.Header.Set("Content-Type", kind)
	resp, raw, err := c.wire.send(req, limitOf(method))
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // send has buffered the body
	if err := statusError(resp); err != nil {
		return nil, err
	}
	if err := boundedjson.Unmarshal(raw, into); err != nil {
		return nil, err
	}
	e := into.common()
	if !e.OK && e.Code != "" {
		said := slackgo.SlackErrorResponse{Err: e.Code, Needed: e.Needed, Provided: e.Provided}
		said.ResponseMetadata.Messages = e.Metadata.Messages
		return nil, said
	}
	return resp.Header, nil
}

func statusError(resp *http.Response) error {
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	if header := resp.Header.Get("Retry-After"); resp.StatusCode == http.StatusTooManyRequests && header != "" {
		after, _ := strconv.Atoi(header) // 0 if it is missing or invalid
		return &slackgo.RateLimitedError{RetryAfter: time.Duration(min(max(after, 0), 1<<20)) * time.Second}
	}
	return slackgo.StatusCodeError{Code: resp.StatusCode, Status: http.StatusText(resp.StatusCode)}
}

// pages reads the pages of a list until next has enough or the list ends. More than limit pages are an error, because
// the missing item may be on a later one.
func (c *Client) pages(ctx context.Context, method string, args url.Values, limit int, next func() (response, func() bool)) error {
	for range limit {
		into, enough := next()
		if _, err := c.call(ctx, method, args, into); err != nil {
			return err
		}
		cursor := into.common().Metadata.Cursor
		if enough() || cursor == "" {
			return nil
		}
		args.Set("cursor", cursor)
	}
	return c.failed(ctx, &Error{Class: Retryable, Method: method, Code: "too_many_pages"})
}

// missingData returns the error for an ok response that lacks the requested data.
func (c *Client) missingData(ctx context.Context, method string) error {
	return c.failed(ctx, &Error{Class: Retryable, Method: method, Code: "empty_answer"})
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
