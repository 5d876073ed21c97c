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
	"strings"
	"sync"
	"time"

	"countersign/test/harness"
)

// quickClient times out early, so that a caller leaves a hanging replica for the other.
var quickClient = &http.Client{Timeout: 3 * time.Second}

// kinds are the calls to submit. The method selects the rule, and the first path segment selects how the upstream responds.
var kinds = []struct{ upstream, method, path string }{
	{"billing", "GET", "/ok/"},
	{"billing", "GET", "/slow/"},
	{"billing", "GET", "/cut/"},
	{"billing", "DELETE", "/ok/"},
	{"billing", "DELETE", "/slow/"},
	{"billing", "DELETE", "/ok/"},
	{"billing", "DELETE", "/error/"},
	{"billing", "POST", "/ok/"},
	{"billing", "POST", "/half/"},
	{"repeatable", "DELETE", "/ok/"},
	{"repeatable", "GET", "/slow/"},
	{"billing", "PATCH", "/ok/"},
	{"billing", "PUT", "/ok/"},
	{"billing", "GET", budgetPath},
	{"billing", "GET", budgetPath},
	{"billing", "GET", budgetPath},
}

// load submits the tickets of one cycle and has approvers decide on them. It returns when every request has a response.
func (w *peers) load(ctx context.Context, cycle, tickets int, seed uint64) error {
	random := rand.New(rand.NewPCG(seed, 0))
	var all sync.WaitGroup
	failed := make(chan error, tickets+3)
	all.Go(func() { failed <- w.loadBatch(ctx, cycle) })
	all.Go(func() { failed <- w.loadGrant(ctx, cycle) })
	all.Go(func() { w.loadDisconnects(ctx, cycle) })
	all.Go(func() { failed <- w.loadRun(ctx, cycle) })
	for n := range tickets {
		k := kinds[(n+cycle)%len(kinds)]
		s := &submission{
			Key: fmt.Sprintf("cycle-%d-%d", cycle, n), Method: k.method, Path: "/" + k.upstream + k.path + fmt.Sprintf("%d-%d", cycle, n),
			Body: fmt.Sprintf(`{"n":%d}`, random.IntN(1_000_000)), Tickets: make(map[string]bool),
		}
		w.mu.Lock()
		w.submissions = append(w.submissions, s)
		w.mu.Unlock()
		copies, pause := 1+2*(n%3/2), time.Duration(random.IntN(1500))*time.Millisecond
		all.Go(func() {
			time.Sleep(pause)
			failed <- w.submitAndDecide(ctx, s, k.upstream, copies, n)
		})
	}
	all.Wait()
	close(failed)
	var errs []error
	for err := range failed {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// submitAndDecide submits a call copies times at once, and has approvers decide on it.
func (w *peers) submitAndDecide(ctx context.Context, s *submission, upstream string, copies, n int) error {
	var racing sync.WaitGroup
	tickets, errs := make([]opened, copies), make([]error, copies)
	for i := range copies {
		racing.Go(func() { tickets[i], errs[i] = w.submit(ctx, s, upstream, n+i) })
	}
	racing.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if copies > 1 {
		w.reuse(ctx, s, upstream, n)
	}
	if s.Method != "DELETE" && s.Method != "POST" {
		return nil
	}
	return w.decide(ctx, s, tickets[0], n)
}

// opened is the response to a submit.
type opened struct {
	ID     string `json:"id"`
	Digest string `json:"digest"`
	State  string `json:"state"`
}

func request(s *submission, upstream, receiver, body string) map[string]any {
	return map[string]any{
		"upstream": upstream, "method": s.Method, "path": strings.TrimPrefix(s.Path, "/"+upstream), "headers": map[string]string{"Content-Type": "application/json"},
		"body": json.RawMessage(body), "callback": map[string]string{"url": receiver + "/hook"},
	}
}

// submit retries on alternating replicas until it gets a ticket.
func (w *peers) submit(ctx context.Context, s *submission, upstream string, n int) (opened, error) {
	return w.submitWith(ctx, w.key, s, upstream, n)
}

var errKeyRefused = errors.New("the key was refused")

func (w *peers) submitWith(ctx context.Context, key string, s *submission, upstream string, n int) (t opened, err error) {
	err = w.retry(ctx, n, http.MethodPost, "/v1/tickets", key, s.Key, request(s, upstream, w.receiver, s.Body), func(status int, body []byte) (bool, error) {
		if status == http.StatusUnauthorized {
			return false, errKeyRefused
		}
		if status != http.StatusAccepted && status != http.StatusOK {
			return false, fmt.Errorf("submit %s: %d %s", s.Key, status, body)
		}
		if err := json.Unmarshal(body, &t); err != nil {
			return false, err
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		s.Tickets[t.ID] = true
		return true, w.files["submissions"].Encode(s)
	})
	return t, err
}

// reuse sends a different request with the same idempotency key.
func (w *peers) reuse(ctx context.Context, s *submission, upstream string, n int) {
	_ = w.retry(ctx, n, http.MethodPost, "/v1/tickets", w.key, s.Key, request(s, upstream, w.receiver, `{"n":"other"}`), func(status int, _ []byte) (bool, error) {
		if status < 300 {
			w.mu.Lock()
			defer w.mu.Unlock()
			s.Reused = true
		}
		return true, nil
	})
}

// retry sends a request until handle accepts the response. It retries by itself after a connection error, 429, 503
// and idempotency_in_progress.
func (w *peers) retry(ctx context.Context, n int, method, path, key, idempotency string, body any, handle func(status int, body []byte) (bool, error)) error {
	content, err := json.Marshal(body)
	if err != nil {
		return err
	}
	var last string
	err = harness.Until(ctx, func() (bool, error) {
		n++
		req, err := http.NewRequestWithContext(ctx, method, "http://"+w.replicas[n%len(w.replicas)].Addr+path, bytes.NewReader(content))
		if err != nil {
			return false, err
		}
		req.GetBody = nil // a retry by the transport would hide a duplicate
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Authorization", "Bearer "+key)
		if idempotency != "" {
			req.Header.Set("Idempotency-Key", idempotency)
		}
		resp, err := quickClient.Do(req)
		if err != nil {
			last = err.Error()
			return false, nil
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		last = fmt.Sprintf("%d %s", resp.StatusCode, text)
		if err != nil || resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusTooManyRequests ||
			bytes.Contains(text, []byte("idempotency_in_progress")) {
			return false, nil
		}
		return handle(resp.StatusCode, text)
	})
	if err != nil {
		return fmt.Errorf("%s %s: %w; the last response was %.500s", method, path, err, last)
	}
	return nil
}
