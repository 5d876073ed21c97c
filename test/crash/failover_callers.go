package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// pollEvery is a recording caller's pause between two polls or retries.
const pollEvery = 250 * time.Millisecond

// newCallers returns the recording callers of a cycle. Half of them already have a ticket, which waits for a decision or for
// its time.
func (w *peers) newCallers(ctx context.Context, cycle, tickets int, outage time.Duration) ([]*caller, error) {
	callers := make([]*caller, tickets)
	submits, ctx := errgroup.WithContext(ctx)
	for n := range tickets {
		key := fmt.Sprintf("cycle-%d-%d", cycle, n)
		var c *caller
		switch n % 6 {
		case 0, 1:
			c = w.newCaller(key, http.MethodGet, "/ok/", w.replicas...)
		case 2:
			c = w.newCaller(key, http.MethodGet, "/slow/", w.replicas...)
			c.early = true
		case 3:
			c = w.newCaller(key, http.MethodGet, "/ok/", w.replicas...)
			c.notBefore, c.decide = time.Now().Add(outage+8*time.Second), c.cancel
		case 4:
			c = w.newCaller(key, http.MethodDelete, "/ok/", w.replicas...)
			c.decide = c.approve
		case 5:
			c = w.newCaller(key, http.MethodDelete, "/ok/", w.replicas...)
			c.decide = c.cancel
		}
		callers[n], c.requests = c, n/6
		if c.decide != nil {
			submits.Go(func() error { return c.submit(ctx) })
		}
	}
	return callers, submits.Wait()
}

// runCallers has each caller submit or decide at a random moment of the outage, and poll until its ticket has ended.
func runCallers(ctx context.Context, callers []*caller, outage time.Duration, seed uint64) error {
	random := rand.New(rand.NewPCG(seed, 0))
	all, ctx := errgroup.WithContext(ctx)
	for _, c := range callers {
		pause := beforeFault + time.Duration(random.Int64N(int64(outage)))
		if c.early {
			pause = time.Duration(random.Int64N(int64(beforeFault)))
		}
		all.Go(func() error {
			time.Sleep(pause)
			if c.decide == nil {
				return c.awaitCall(ctx)
			}
			defer c.decided.Store(true)
			return c.decide(ctx)
		})
		if c.decide != nil {
			all.Go(func() error { return c.pollUntilDone(ctx) })
		}
	}
	return all.Wait()
}

// caller follows one call, and records each response about it.
type caller struct {
	peers      *peers
	replicas   []*replica
	submission *submission
	notBefore  time.Time
	early      bool                        // it submits just before the outage, so that its call is in flight
	decide     func(context.Context) error // approves or cancels during the outage; may be nil
	ticket     opened
	decided    atomic.Bool // its approval or cancel got a response
	requests   int         // selects the next replica; guarded by peers.mu
}

func (w *peers) newCaller(key, method, path string, replicas ...*replica) *caller {
	s := &submission{Key: key, Method: method, Path: "/billing" + path + key, Body: "{}", Tickets: make(map[string]bool)}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.submissions = append(w.submissions, s)
	return &caller{peers: w, replicas: replicas, submission: s}
}

// submit submits the call. Its retries have the same Idempotency-Key.
func (c *caller) submit(ctx context.Context) error {
	body := request(c.submission, "billing", c.peers.receiver, c.submission.Body)
	if !c.notBefore.IsZero() {
		body["not_before"] = c.notBefore.UTC().Format(time.RFC3339)
	}
	r, err := c.ask(ctx, http.MethodPost, "", c.peers.key, body)
	if err != nil {
		return err
	}
	if r.Ticket == "" {
		return fmt.Errorf("submit %s: status %d", c.submission.Key, r.Status)
	}
	c.ticket = opened{ID: r.Ticket, Digest: r.digest}
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	c.submission.Tickets[r.Ticket] = true
	return nil
}

func (c *caller) cancel(ctx context.Context) error {
	_, err := c.ask(ctx, http.MethodPost, "/"+c.ticket.ID+"/cancel", c.peers.key, struct{}{})
	return err
}

func (c *caller) approve(ctx context.Context) error {
	c.peers.recordVote(c.submission, "approve")
	body := map[string]string{"verdict": "approve", "digest": c.ticket.Digest}
	_, err := c.ask(ctx, http.MethodPost, "/"+c.ticket.ID+"/decisions", c.peers.people[0].key, body)
	return err
}

func (c *caller) poll(ctx context.Context) (reading, error) {
	return c.ask(ctx, http.MethodGet, "/"+c.ticket.ID, c.peers.key, nil)
}

// pollUntilDone polls until the ticket has ended or is gone. It also stops if a decision was undone, because the ticket
// would then never end.
func (c *caller) pollUntilDone(ctx context.Context) error {
	for {
		decided := c.decided.Load()
		r, err := c.poll(ctx)
		undone := decided && r.State == "pending"
		if err != nil || r.Done || undone || r.Status == http.StatusNotFound {
			return err
		}
		if r.Ticket == "" {
			return fmt.Errorf("poll %s: status %d", c.ticket.ID, r.Status)
		}
		time.Sleep(pollEvery)
	}
}

// awaitCall submits an allowed call and waits until it has ended.
func (c *caller) awaitCall(ctx context.Context) error {
	if err := c.submit(ctx); err != nil {
		return err
	}
	return c.pollUntilDone(ctx)
}

// lookAgain reads each ticket after the failover. If a decision was undone, it cancels the ticket, which would never end.
func lookAgain(ctx context.Context, callers []*caller) error {
	for _, c := range callers {
		r, err := c.poll(ctx)
		if err == nil && r.State == "pending" {
			err = c.cancel(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ask sends a request about the call, and records the response. It retries on alternating replicas while the outcome of
// the request is unknown.
func (c *caller) ask(ctx context.Context, method, path, key string, body any) (reading, error) {
	for {
		r, text, err := c.askOnce(ctx, method, path, key, body)
		refused := r.Status == http.StatusServiceUnavailable || r.Status == http.StatusTooManyRequests
		again := err != nil || refused || bytes.Contains(text, []byte("idempotency_in_progress"))
		switch {
		case !again && r.Status >= http.StatusInternalServerError:
			return r, fmt.Errorf("%s /v1/tickets%s: %d %.500s", method, path, r.Status, text)
		case !again:
			c.peers.mu.Lock()
			defer c.peers.mu.Unlock()
			c.peers.readings = append(c.peers.readings, r)
			return r, c.peers.files["readings"].Encode(r)
		}
		select {
		case <-ctx.Done():
			return r, fmt.Errorf("%s /v1/tickets%s: %w; the last response was %d %.500s", method, path, errors.Join(ctx.Err(), err), r.Status, text)
		case <-time.After(pollEvery):
		}
	}
}

func (c *caller) askOnce(ctx context.Context, method, path, key string, body any) (r reading, text []byte, err error) {
	var content []byte
	if body != nil {
		if content, err = json.Marshal(body); err != nil {
			return r, nil, err
		}
	}
	c.peers.mu.Lock()
	c.requests++
	to := c.replicas[c.requests%len(c.replicas)]
	c.peers.mu.Unlock()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+to.Addr+"/v1/tickets"+path, bytes.NewReader(content))
	if err != nil {
		return r, nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+key)
	if path == "" {
		req.Header.Set("Idempotency-Key", c.submission.Key)
	}
	r = reading{Path: c.submission.Path, Asked: time.Now()}
	resp, err := quickClient.Do(req)
	if err != nil {
		return r, nil, err
	}
	defer resp.Body.Close()
	text, err = io.ReadAll(resp.Body)
	r.Status, r.Told = resp.StatusCode, time.Now()
	if err != nil || r.Status >= http.StatusMultipleChoices {
		return r, text, err
	}
	var t struct {
		opened
		Version int64 `json:"version"`
		Done    bool  `json:"done"`
	}
	err = json.Unmarshal(text, &t)
	r.Ticket, r.State, r.Version, r.Done, r.digest = t.ID, t.State, t.Version, t.Done, t.Digest
	return r, text, err
}
