package dev

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"countersign/internal/egress"
)

// serveDemo serves a handler until ctx ends.
func serveDemo(ctx context.Context, l net.Listener, h http.Handler) {
	srv := &http.Server{Handler: h, ReadHeaderTimeout: demoTimeout}
	go func() { _ = srv.Serve(l) }() // ends with Close
	context.AfterFunc(ctx, func() { _ = srv.Close() })
}

// demoUpstream is a fake billing API. It records its calls, which shows that each was sent once.
type demoUpstream struct {
	token string
	mu    sync.Mutex
	calls []demoCall
	// contacts is filled on first use.
	contacts map[string]*demoContact
}

type demoCall struct {
	Method         string `json:"method"`
	Path           string `json:"path"`
	Query          string `json:"query,omitempty"`
	IdempotencyKey string `json:"idempotency_key"`
	Body           string `json:"body,omitempty"`
	Authorized     bool   `json:"authorized"`
}

// ServeHTTP lists the recorded calls at /calls and accepts any other call.
func (u *demoUpstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet && r.URL.Path == "/calls" {
		u.mu.Lock()
		defer u.mu.Unlock()
		reply(w, http.StatusOK, map[string]any{"calls": append([]demoCall{}, u.calls...)})
		return
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil {
		return
	}
	call := demoCall{
		Method: r.Method, Path: r.URL.EscapedPath(), Query: r.URL.RawQuery, Body: string(body),
		IdempotencyKey: r.Header.Get("Idempotency-Key"), Authorized: r.Header.Get("Authorization") == "Bearer "+u.token,
	}
	u.mu.Lock()
	u.calls = append(u.calls, call)
	n := len(u.calls)
	u.mu.Unlock()
	if !call.Authorized {
		reply(w, http.StatusUnauthorized, map[string]any{"error": "the upstream credential is missing"})
		return
	}
	if ending := chosenEnding(r.URL.Path, body); ending != "succeeded" {
		misbehave(w, ending)
		return
	}
	if strings.HasPrefix(r.URL.Path, "/v1/contacts/") {
		u.serveContact(w, r, body)
		return
	}
	done := map[string]any{"done": call.Method + " " + call.Path, "call_number": n}
	switch call.Method + " " + call.Path {
	case "POST /v1/exports":
		w.Header().Set("Content-Type", "text/csv")
		_, _ = io.WriteString(w, "customer,plan\ncus_7,team\ncus_42,business\n")
		return
	case "POST /v1/refunds":
		var refund struct{ Charge string }
		if json.Unmarshal(body, &refund) == nil && refund.Charge == unknownCharge {
			reply(w, http.StatusNotFound, map[string]any{"error": map[string]any{"message": "No such charge: " + unknownCharge}})
			return
		}
		done["id"] = fmt.Sprintf("re_%d", n)
	}
	reply(w, http.StatusOK, done)
}

// unknownCharge is the one charge that the demo cannot refund.
const unknownCharge = "ch_404"

// demoReceiver records callbacks and accepts only those with a valid signature.
type demoReceiver struct {
	secret string
	now    func() time.Time
	mu     sync.Mutex
	got    []demoCallback
	notify func(demoCallback)
}

type demoCallback struct {
	ID       string          `json:"id"`
	Type     string          `json:"type"`
	TicketID string          `json:"ticket_id"`
	Verified bool            `json:"verified"`
	Attempt  string          `json:"attempt"`
	Headers  http.Header     `json:"headers"`
	Body     json.RawMessage `json:"body"`
}

func (d *demoReceiver) listen(tell func(demoCallback)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.notify = tell
}

// ServeHTTP accepts a callback on POST and lists them at GET /received.
func (d *demoReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet && r.URL.Path == "/received" {
		d.mu.Lock()
		defer d.mu.Unlock()
		reply(w, http.StatusOK, map[string]any{"callbacks": append([]demoCallback{}, d.got...)})
		return
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil || r.Method != http.MethodPost || !json.Valid(body) {
		reply(w, http.StatusBadRequest, map[string]any{"error": "this is the demo's callback receiver: POST a signed event, or GET /received"})
		return
	}
	c := demoCallback{
		ID: r.Header.Get("Webhook-Id"), Attempt: r.Header.Get("Countersign-Attempt"), Body: body, Headers: r.Header,
		Verified: d.verified(r.Header, body),
	}
	var event struct {
		Type string `json:"type"`
		Data struct {
			TicketID  string `json:"ticket_id"`
			Challenge string `json:"challenge"`
		} `json:"data"`
	}
	if err := json.Unmarshal(body, &event); err == nil {
		c.Type, c.TicketID = event.Type, event.Data.TicketID
	}
	d.mu.Lock()
	d.got = append(d.got, c)
	tell := d.notify
	d.mu.Unlock()
	if tell != nil {
		tell(c)
	}
	if !c.Verified {
		reply(w, http.StatusUnauthorized, map[string]any{"error": "the signature is wrong"})
		return
	}
	if event.Data.Challenge != "" { // an endpoint verification
		reply(w, http.StatusOK, map[string]any{"challenge": event.Data.Challenge})
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (d *demoReceiver) verified(header http.Header, body []byte) bool {
	secret, err := egress.ParseSecret(d.secret)
	return err == nil && egress.Verify([]egress.Secret{secret}, header, body, d.now(), 5*time.Minute) == nil
}

func reply(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false) // keep callback bodies unchanged, so that their signatures verify
	if err := e.Encode(v); err != nil {
		_, _ = fmt.Fprintln(w, err)
	}
}
