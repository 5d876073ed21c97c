package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// callBody is the body of every call that has one. Its spacing must reach the upstream unchanged.
const callBody = `{"amount": 1200,  "note": "grüße"}`

// call is a call to the upstream. Its name is its idempotency key and ends its path and its callback URL.
type call struct{ name, method string }

// request sends a request as the caller and requires a status. It does not use package client,
// because a program written for the release keeps sending the same bytes.
func (in *installation) request(ctx context.Context, method, path, key, body string, status int) (string, error) {
	req, err := in.newRequest(ctx, method, path, key, body)
	if err != nil {
		return "", err
	}
	response, _, err := send(req, status)
	return response, err
}

func (in *installation) newRequest(ctx context.Context, method, path, key, body string) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+in.server.Addr+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+in.secrets.CallerKey)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	return req, nil
}

func send(req *http.Request, status int) (string, http.Header, error) {
	resp, err := (&http.Client{Timeout: waitTimeout}).Do(req)
	if err != nil {
		return "", nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != status {
		err = fmt.Errorf("%s %s: got status %d, want %d: %.300s", req.Method, req.URL.Path, resp.StatusCode, status, body)
	}
	return string(body), resp.Header, err
}

func (in *installation) get(ctx context.Context, path string, into any) error {
	body, err := in.request(ctx, http.MethodGet, path, "", "", http.StatusOK)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), into)
}

func (in *installation) submission(c call) string {
	body := ""
	if c.method != http.MethodGet {
		body = `"body": ` + callBody + ", "
	}
	return fmt.Sprintf(`{"upstream": "billing", "method": %q, "path": "/calls/%s", "query": {"tag": ["a b", "c"]}, %s
		"headers": {"Accept": "application/json"}, "justification": "case 991", "metadata": {"case": "991"},
		"callback": {"url": "%s/hooks/%[2]s"}}`, c.method, c.name, body, in.receiver.URL)
}

// ticket is the part of a ticket that the checks wait for.
type ticket struct {
	ID, State, Rule, Digest string
	Callback                struct{ State string }
	Decisions               []any
}

// submit returns the id of a call's ticket.
func (in *installation) submit(ctx context.Context, c call) (string, error) {
	body, err := in.request(ctx, http.MethodPost, "/v1/tickets", c.name, in.submission(c), http.StatusAccepted)
	if err != nil {
		return "", err
	}
	var t ticket
	err = json.Unmarshal([]byte(body), &t)
	return t.ID, err
}

// proxy makes an allowed call through /proxy and returns the upstream's response.
func (in *installation) proxy(ctx context.Context) (string, error) {
	return in.request(ctx, http.MethodGet, "/proxy/billing/calls/proxied?tag=a", "proxied", "", http.StatusOK)
}

// waitForTicket polls a ticket until the condition holds.
func (in *installation) waitForTicket(ctx context.Context, id, what string, condition func(ticket) bool) error {
	var t ticket
	err := waitFor(ctx, what, func() (bool, error) {
		err := in.get(ctx, "/v1/tickets/"+id, &t)
		return condition(t), err
	})
	if err != nil {
		return fmt.Errorf("%w (the ticket is %s, its callback is %s)", err, t.State, t.Callback.State)
	}
	return nil
}

// waitForEnd waits until a ticket is in a final state and its callback is delivered.
func (in *installation) waitForEnd(ctx context.Context, id, state string) error {
	return in.waitForTicket(ctx, id, id+" to end as "+state+" with its callback delivered", func(t ticket) bool {
		return t.State == state && t.Callback.State == "delivered"
	})
}

type receipt struct {
	Proof    struct{ Checkpoint string }
	document string
}

// receipt waits until a checkpoint covers a ticket's receipt.
func (in *installation) receipt(ctx context.Context, id string) (r receipt, err error) {
	err = waitFor(ctx, "the proof of the receipt of "+id, func() (bool, error) {
		if r.document, err = in.request(ctx, http.MethodGet, "/v1/tickets/"+id+"/receipt", "", "", http.StatusOK); err != nil {
			return false, err
		}
		err := json.Unmarshal([]byte(r.document), &r)
		return r.Proof.Checkpoint != "", err
	})
	return r, err
}
