package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// exchangeLimit bounds one request that does not wait.
	exchangeLimit = 30 * time.Second
	firstPause    = 200 * time.Millisecond
	longestPause  = 15 * time.Second
	// longestRetryAfter is how long a server may send a request away for.
	longestRetryAfter = 2 * time.Minute
	maxDocument       = 8 << 20
)

// request is one exchange with the API.
type request struct {
	method, path string
	header       http.Header
	body         []byte
	// wait is how long the server may hold the request.
	wait time.Duration
	// safe means that repeating the request does no harm.
	safe bool
	// prompt means that the error is returned if the server asks for a pause of promptPause or more.
	prompt bool
	// limit bounds the response body, in bytes. Zero: 8 MiB.
	limit int64
}

const promptPause = 5 * time.Second

// response is a response with its whole body.
type response struct {
	status int
	header http.Header
	body   []byte
}

// do sends a request, with retries, and returns a response below 400. Any other response is a *ProblemError.
func (c *Client) do(ctx context.Context, r request) (response, error) {
	pause := firstPause
	for attempt := 1; ; attempt++ {
		res, err := c.once(ctx, r)
		if err == nil && res.status < http.StatusBadRequest {
			return res, nil
		}
		if err == nil {
			err = problemOf(res.status, res.header, res.body, c.now())
		}
		err = r.explain(err)
		if attempt >= c.attempts || ctx.Err() != nil || !r.again(err) || r.prompt && asked(err) >= promptPause {
			return response{}, err
		}
		if wait := max(jitter(pause), asked(err)); !reaches(ctx, wait) || !sleep(ctx, wait) {
			return response{}, err
		}
		pause = min(2*pause, longestPause)
	}
}

// explain adds the request to an error. It leaves out the query, which may hold secrets.
func (r request) explain(err error) error {
	path, _, _ := strings.Cut(r.path, "?")
	return fmt.Errorf("%s %s: %w", r.method, path, err)
}

// errAddress means that the response is not from Countersign.
var errAddress = errors.New("is the address right?")

// again reports whether a failed request may be retried. A temporary refusal always may, because nothing was done.
func (r request) again(err error) bool {
	var p *ProblemError
	if !errors.As(err, &p) {
		return r.safe && !errors.Is(err, errAddress)
	}
	switch {
	case p.RetryAfter > longestRetryAfter || p.authRateLimited():
		return false
	case p.Status == http.StatusTooManyRequests || p.Code == ErrIdempotencyInProgress || p.Code == ErrNotReady:
		return true
	}
	return r.safe && p.Status >= http.StatusInternalServerError && p.Status != http.StatusNotImplemented
}

// asked returns the delay that the server requested.
func asked(err error) time.Duration {
	var p *ProblemError
	if errors.As(err, &p) {
		return p.RetryAfter
	}
	return 0
}

// jitter spreads a pause, so that clients that were turned away together do not come back together.
func jitter(d time.Duration) time.Duration {
	return d/2 + rand.N(d) //nolint:gosec // no secret hangs on it
}

// reaches is false when a context ends before a wait does: there is no use in beginning it.
func reaches(ctx context.Context, wait time.Duration) bool {
	end, has := ctx.Deadline()
	return !has || time.Until(end) > wait //nolint:forbidigo // contexts end by the real clock
}

// sleep is false when the context ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// once makes a request once.
func (c *Client) once(ctx context.Context, r request) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit+r.wait)
	defer cancel()
	res, err := c.send(ctx, r)
	if err != nil {
		return response{}, err
	}
	defer func() { _ = res.Body.Close() }() // it was read as far as it is wanted
	limit := r.limit
	if limit == 0 {
		limit = maxDocument
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, limit+1))
	switch {
	case err != nil:
		return response{}, fmt.Errorf("read the response: %w", plain(err))
	case int64(len(body)) > limit:
		return response{}, fmt.Errorf("the response is larger than %d bytes", limit)
	}
	return response{res.StatusCode, res.Header, body}, nil
}

// send sends a request and returns the response with its body unread.
func (c *Client) send(ctx context.Context, r request) (*http.Response, error) {
	var body io.Reader
	if r.body != nil {
		body = bytes.NewReader(r.body)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, c.base+r.path, body)
	if err != nil {
		return nil, errors.New("the request cannot be made from these arguments")
	}
	for name, values := range r.header {
		req.Header[http.CanonicalHeaderKey(name)] = values
	}
	key := c.key
	if c.renew != nil {
		if key, err = c.renew(); err != nil {
			return nil, fmt.Errorf("renew the key: %w", err)
		}
	}
	if key != "" {
		req.Header.Set("Authorization", "Bearer "+string(key))
	}
	req.Header.Set("User-Agent", c.agent)
	res, err := c.http.Do(req)
	if err != nil {
		return nil, plain(err)
	}
	if redirect(res) && !recorded(res) { // a recorded one is an upstream's
		_ = res.Body.Close()
		return nil, fmt.Errorf("the server responded with a redirect (%d), which is not followed: %w", res.StatusCode, errAddress)
	}
	return res, nil
}

func redirect(res *http.Response) bool {
	return res.StatusCode >= 300 && res.StatusCode < 400 && res.StatusCode != http.StatusNotModified
}

// plain removes the URL from a transport error. The caller adds the path, and a query may hold secrets.
func plain(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}
