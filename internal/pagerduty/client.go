// Package pagerduty asks PagerDuty's REST API who is on call.
package pagerduty

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"countersign/internal/text/boundedjson"
)

const (
	// A schedule has one entry for each user and each escalation level that uses it.
	pageSize = 100
	maxPages = 20
	// maxResponse bounds one response, in bytes.
	maxResponse = 4 << 20
	// defaultPause follows a rate limit that does not say when it ends. maxPause bounds one that does.
	defaultPause = 10 * time.Second
	maxPause     = 2 * time.Minute
)

// ErrRateLimited means that PagerDuty's rate limit is used up. The client sends nothing until it resets.
var ErrRateLimited = errors.New("PagerDuty's rate limit is used up")

// Doer sends HTTP requests.
type Doer interface {
	Do(*http.Request) (*http.Response, error)
}

// Client calls the API with one token. It is safe for concurrent use.
type Client struct {
	// APIURL has no trailing slash.
	APIURL, Token string
	HTTP          Doer
	Now           func() time.Time

	mu          sync.Mutex
	pausedUntil time.Time
}

type user struct {
	ID    string `json:"id"`
	Email string `json:"email"`
}

type onCallPage struct {
	More    bool `json:"more"`
	OnCalls *[]struct {
		User     user `json:"user"`
		Schedule struct {
			ID string `json:"id"`
		} `json:"schedule"`
	} `json:"oncalls"`
}

// OnCall returns the sorted e-mail addresses of the users who are on call in a schedule. It never returns a partial
// list.
func (c *Client) OnCall(ctx context.Context, schedule string) ([]string, error) {
	users, err := c.onCallUsers(ctx, schedule)
	if err != nil {
		return nil, err
	}
	var emails []string
	for id, email := range users {
		if email == "" { // the schema promises only a reference to the user
			var got struct {
				User user `json:"user"`
			}
			if err := c.get(ctx, "/users/"+url.PathEscape(id), nil, &got); err != nil {
				return nil, err
			}
			if email = got.User.Email; email == "" || got.User.ID != id {
				return nil, fmt.Errorf("PagerDuty returned no e-mail address for user %.32q", id)
			}
		}
		emails = append(emails, email)
	}
	slices.Sort(emails)
	return slices.Compact(emails), nil
}

// onCallUsers reads all pages of a schedule's entries. It maps user IDs to addresses, which may be empty.
func (c *Client) onCallUsers(ctx context.Context, schedule string) (map[string]string, error) {
	users, offset := make(map[string]string), 0
	for range maxPages {
		var page onCallPage
		query := url.Values{
			"schedule_ids[]": {schedule}, "include[]": {"users"}, "limit": {strconv.Itoa(pageSize)}, "offset": {strconv.Itoa(offset)},
		}
		if err := c.get(ctx, "/oncalls", query, &page); err != nil {
			return nil, err
		}
		if page.OnCalls == nil || page.More && len(*page.OnCalls) == 0 {
			return nil, errors.New("PagerDuty returned no list of on-call entries")
		}
		for _, entry := range *page.OnCalls {
			if entry.Schedule.ID == schedule && entry.User.ID != "" {
				users[entry.User.ID] = entry.User.Email
			}
		}
		if !page.More {
			return users, nil
		}
		offset += len(*page.OnCalls)
	}
	return nil, fmt.Errorf("the schedule has more than %d pages of on-call entries", maxPages)
}

func (c *Client) get(ctx context.Context, path string, query url.Values, into any) error {
	if wait := c.pause(); wait > 0 {
		return fmt.Errorf("%w for another %s", ErrRateLimited, wait.Round(time.Second))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.APIURL+path, nil)
	if err != nil {
		return fmt.Errorf("build a request to PagerDuty: %w", err)
	}
	req.URL.RawQuery = query.Encode()
	req.Header.Set("Authorization", "Token token="+c.Token)
	req.Header.Set("Accept", "application/vnd.pagerduty+json;version=2")
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return fmt.Errorf("cannot reach PagerDuty: %w", err)
	}
	defer func() { _ = resp.Body.Close() }() // nothing was written
	c.noteRateLimit(resp)
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusTooManyRequests:
		return ErrRateLimited
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("PagerDuty refused the token with status %d", resp.StatusCode)
	default:
		return fmt.Errorf("PagerDuty responded with status %d", resp.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err == nil {
		err = boundedjson.Unmarshal(body, into)
	}
	if err != nil {
		return fmt.Errorf("read PagerDuty's response: %w", err)
	}
	return nil
}

// pause returns how long the client must still wait.
func (c *Client) pause() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pausedUntil.Sub(c.Now())
}

// noteRateLimit pauses the client if a response says that no requests are left.
func (c *Client) noteRateLimit(resp *http.Response) {
	if resp.StatusCode != http.StatusTooManyRequests && resp.Header.Get("Ratelimit-Remaining") != "0" {
		return
	}
	wait := defaultPause
	if seconds, err := strconv.ParseUint(cmp.Or(resp.Header.Get("Ratelimit-Reset"), resp.Header.Get("Retry-After")), 10, 31); err == nil {
		wait = min(time.Duration(seconds)*time.Second, maxPause)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pausedUntil = c.Now().Add(wait)
}
