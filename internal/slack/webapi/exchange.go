package webapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/slack/render"
	"countersign/internal/slack/wire"
	"countersign/internal/text/boundedjson"
)

// exchange is the HTTP layer of every Web API call, also below slack-go. It sends the token as a header, bounds the
// response, and turns a failed response into an error.
type exchange struct {
	http   Doer
	tokens func(ctx context.Context, refused wire.Secret) (wire.Secret, error)

	mu     sync.Mutex
	recent []wire.Secret // recent tokens, which are masked in errors
}

const (
	// maxResponse bounds a response, in bytes.
	maxResponse = 1 << 20
	// maxList bounds the response of a list method, in bytes. One response holds the members of all user groups, and a
	// page of users takes more than 2 kB for each.
	maxList = 8 << 20
	// maxItems bounds the messages or channels of one page, because slack-go needs up to a kilobyte for each.
	maxItems = 10_000
	// maxRecent is how many tokens are remembered.
	maxRecent = 8
)

func limitOf(method string) int64 {
	switch method {
	case "users.list", "usergroups.list", "conversations.list", "users.conversations", "conversations.history", "conversations.replies":
		return maxList
	}
	return maxResponse
}

var (
	errTooLong = errors.New("the response is too long")
	// errEmpty means that a response has neither ok nor an error code, or lacks the requested data.
	errEmpty = errors.New("the response is empty")
)

func newExchange(cfg Config) *exchange {
	x := &exchange{http: cfg.HTTP, tokens: cfg.Tokens}
	if cfg.Tokens == nil {
		x.tokens = func(context.Context, wire.Secret) (wire.Secret, error) { return cfg.Token, nil }
	}
	return x
}

// Do makes one exchange for slack-go, which gets only successful responses. It would take a response with neither ok
// nor an error code for a success, and it drops the details of some errors.
func (x *exchange) Do(req *http.Request) (*http.Response, error) {
	if err := withoutToken(req); err != nil {
		return nil, err
	}
	if req.Header.Get("Content-Type") == "application/json" {
		req.Header.Set("Content-Type", "application/json; charset=utf-8") // Slack warns about a missing charset
	}
	header, raw, err := x.send(req)
	if err != nil {
		return nil, err
	}
	if raw, err = trim(raw); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(bytes.NewReader(raw))}, nil
}

// send makes one request. If Slack rejects the token as expired, it has done nothing, and send repeats the request
// once.
func (x *exchange) send(req *http.Request) (http.Header, []byte, error) {
	token, err := x.token(req.Context(), "")
	if err != nil {
		return nil, nil, err
	}
	header, raw, failure := x.sendAs(req, token)
	if !expired(raw) {
		return header, raw, failure
	}
	next, err := x.token(req.Context(), token)
	if err != nil {
		return nil, nil, err
	}
	if next == token {
		return nil, nil, failure
	}
	again := req.Clone(req.Context())
	if req.GetBody != nil {
		if again.Body, err = req.GetBody(); err != nil {
			return nil, nil, fmt.Errorf("read the request again: %w", err)
		}
	}
	return x.sendAs(again, next)
}

// sendAs makes one request with a token. It also returns the body of a failed response.
func (x *exchange) sendAs(req *http.Request, token wire.Secret) (http.Header, []byte, error) {
	req.Header.Set("Authorization", "Bearer "+string(token))
	resp, err := x.http.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	raw, err := readResponse(resp, limitOf(path.Base(req.URL.Path)))
	if err != nil {
		return nil, nil, err
	}
	return resp.Header, raw, responseError(resp, raw)
}

// responseError returns nil only for a response with ok:true.
func responseError(resp *http.Response, raw []byte) error {
	if header := resp.Header.Get("Retry-After"); resp.StatusCode == http.StatusTooManyRequests && header != "" {
		after, _ := strconv.Atoi(header) // 0 if it is invalid
		return &slackgo.RateLimitedError{RetryAfter: time.Duration(min(max(after, 0), 1<<20)) * time.Second}
	}
	if resp.StatusCode != http.StatusOK {
		return slackgo.StatusCodeError{Code: resp.StatusCode, Status: http.StatusText(resp.StatusCode)}
	}
	var got envelope
	if err := boundedjson.Unmarshal(raw, &got); err != nil || got.OK {
		return err
	}
	if got.Code == "" {
		return errEmpty
	}
	return slackgo.SlackErrorResponse{Err: got.Code, Needed: got.Needed, Provided: got.Provided, ResponseMetadata: got.Metadata}
}

func (x *exchange) token(ctx context.Context, refused wire.Secret) (wire.Secret, error) {
	token, err := x.tokens(ctx, refused)
	if err == nil && token == "" {
		err = errors.New("the token is empty")
	}
	if err != nil {
		return "", &tokenError{cause: err}
	}
	x.remember(token)
	return token, nil
}

// remember adds a secret to those that are masked in errors.
func (x *exchange) remember(secret wire.Secret) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !slices.Contains(x.recent, secret) {
		x.recent = append(x.recent[max(0, len(x.recent)-maxRecent+1):], secret)
	}
}

// used returns the tokens that an error might contain.
func (x *exchange) used() []wire.Secret {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.recent)
}

// expired reports whether a response says that the token has expired.
func expired(raw []byte) bool {
	var got envelope
	return bytes.Contains(raw, []byte("token_expired")) && json.Unmarshal(raw, &got) == nil && !got.OK && got.Code == "token_expired"
}

// tokenError means that a call was not sent because no token was available.
type tokenError struct{ cause error }

func (e *tokenError) Error() string { return "no token: " + e.cause.Error() }
func (e *tokenError) Unwrap() error { return e.cause }

// withoutToken removes slack-go's empty token field from a form.
func withoutToken(req *http.Request) error {
	if req.Header.Get("Content-Type") != "application/x-www-form-urlencoded" || req.Body == nil {
		return nil
	}
	raw, err := io.ReadAll(req.Body)
	if err != nil {
		return fmt.Errorf("read the form: %w", err)
	}
	form, err := url.ParseQuery(string(raw))
	if err != nil {
		return errors.New("the form cannot be read")
	}
	form.Del("token")
	setBody(req, []byte(form.Encode()))
	return nil
}

// setBody also sets GetBody. net/http resends a body only if the connection took none of it.
func setBody(req *http.Request, raw []byte) {
	req.ContentLength = int64(len(raw))
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(raw)), nil }
	req.Body, _ = req.GetBody()
}

func readResponse(resp *http.Response, limit int64) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	if int64(len(raw)) > limit {
		return nil, errTooLong
	}
	return raw, nil
}

// trim removes the content of a response that we do not read. slack-go decodes all of it, and one unknown element in a
// block would fail the call.
func trim(raw []byte) ([]byte, error) {
	var fields map[string]json.RawMessage
	var lists struct {
		Messages []wireMessage
		Channels []wireConversation
	}
	if err := cmp.Or(boundedjson.Unmarshal(raw, &fields), boundedjson.Unmarshal(raw, &lists)); err != nil {
		return nil, err
	}
	if len(lists.Messages)+len(lists.Channels) > maxItems {
		return nil, errTooLong
	}
	delete(fields, "message")
	delete(fields, "view")
	delete(fields, "errors")
	for i, w := range lists.Channels {
		lists.Channels[i].ExtShared = w.facts().ExternallyShared // slack-go drops pending_connected_team_ids
	}
	fields["messages"], fields["channels"] = marshal(lists.Messages), marshal(lists.Channels)
	var channel wireConversation
	if boundedjson.Unmarshal(fields["channel"], &channel) == nil { // most methods return only an id here
		fields["channel"] = marshal(channel)
	}
	raw = marshal(fields)
	return raw, boundedjson.Check(raw, new(any))
}

// Respond shows plain text to the user of an interaction, and to no one else, through its response_url. The text cannot
// hold mentions or links. Only Slack's hosts are called. A response_url works five times within half an hour; after
// that the error is [Permanent].
func (c *Client) Respond(ctx context.Context, responseURL, text string) error {
	return c.respondWith(ctx, responseURL, map[string]any{
		"response_type": "ephemeral", "replace_original": false,
		"text": render.ReplyText(text),
	})
}

// RespondMessage is [Client.Respond] with a whole message, for that person alone or for
// the whole channel.
func (c *Client) RespondMessage(ctx context.Context, responseURL string, m render.Message, ephemeral bool) error {
	if err := render.Lint(m); err != nil {
		return c.failed(ctx, invalidCall(methodRespond, fmt.Errorf("message breaks block kit limits: %w", err)))
	}
	kind := "in_channel"
	if ephemeral {
		kind = "ephemeral"
	}
	return c.respondWith(ctx, responseURL, map[string]any{
		"response_type": kind, "replace_original": false, "text": m.Text, "blocks": m.Blocks,
		"unfurl_links": false, "unfurl_media": false,
	})
}

const methodRespond = "response_url"

func (c *Client) respondWith(ctx context.Context, responseURL string, body map[string]any) error {
	target, err := c.responseTarget(responseURL)
	if err != nil {
		return c.failed(ctx, invalidCall(methodRespond, err))
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, nil)
	if err != nil {
		return c.failed(ctx, invalidCall(methodRespond, errors.New("the response_url cannot be called")))
	}
	setBody(req, marshal(body))
	req.Header.Set("Content-Type", "application/json; charset=utf-8")
	if err := c.respond(req); err != nil {
		return c.failed(ctx, classify(methodRespond, true, secretURL(err)))
	}
	return nil
}

func (c *Client) respond(req *http.Request) error {
	resp, err := c.cfg.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	raw, err := readResponse(resp, maxResponse)
	if err != nil {
		return err
	}
	var answer slackgo.SlackResponse
	readable := boundedjson.Unmarshal(raw, &answer) == nil
	switch {
	case readable && !answer.Ok && answer.Error != "":
		return answer.Err()
	case resp.StatusCode >= 400 && resp.StatusCode < 500 && resp.StatusCode != http.StatusTooManyRequests:
		return slackgo.SlackErrorResponse{Err: strings.TrimSpace(string(raw))} // a code such as used_url
	case resp.StatusCode != http.StatusOK:
		return slackgo.StatusCodeError{Code: resp.StatusCode, Status: resp.Status}
	case string(bytes.TrimSpace(raw)) != "ok" && (!readable || !answer.Ok):
		return fmt.Errorf("neither ok nor an error: %w", errNoResponse)
	}
	return nil
}

var errNoResponse = errors.New("not a Slack API response")

// secretURL removes the URL from an error, because a response_url is a credential.
func secretURL(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return fmt.Errorf("%s a response_url: %w", strings.ToLower(u.Op), u.Err)
	}
	return err
}

// responseTarget checks the host of a response_url, so that a leaked signing secret cannot be used for server-side
// request forgery.
func (c *Client) responseTarget(raw string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil || u.User != nil || u.Fragment != "" || u.Opaque != "" || len(raw) > 2048 {
		return "", errors.New("not a response_url")
	}
	if u.Scheme == c.base.Scheme && strings.EqualFold(u.Host, c.base.Host) {
		return u.String(), nil
	}
	if u.Scheme == "https" && slices.ContainsFunc(c.cfg.ResponseHosts, func(host string) bool { return strings.EqualFold(u.Host, host) }) {
		return u.String(), nil
	}
	return "", errors.New("the response_url is not on a Slack host")
}
