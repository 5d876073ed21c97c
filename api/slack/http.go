package slack

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"countersign/internal/slack/inbound"
)

// The HTTP paths that Slack calls.
const (
	PathInteractions = "/slack/interactions"
	PathCommands     = "/slack/commands"
	PathEvents       = "/slack/events"
)

// kinds maps each path to the kind of request it receives.
var kinds = map[string]Kind{PathInteractions: KindInteraction, PathCommands: KindCommand, PathEvents: KindEvent}

// forgeryBurst and forgeryEvery rate-limit the log lines about unauthenticated requests.
const (
	forgeryBurst = 10
	forgeryEvery = 6 * time.Second
)

var (
	errReplayed   = errors.New("the request is a replay")
	errNoVerifier = errors.New("HTTP requests are refused because Slack is connected in Socket Mode")
)

// ServeHTTP handles a request from Slack. It responds 401 to a bad signature or a replay, 400 to
// a malformed body, 413 above 1 MiB, 503 if the request cannot be stored, and otherwise 200.
// After any other status than 200, Slack warns the user or redelivers the event.
func (d *Desk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	kind, ours := kinds[r.URL.Path]
	if !ours || r.Method != http.MethodPost {
		problem(w, r, http.StatusNotFound)
		return
	}
	raw, status := d.authenticBody(w, r)
	if status != http.StatusOK {
		problem(w, r, status)
		return
	}
	if isSSLCheck(raw) {
		return // an empty 200
	}
	ack := d.Handle(r.Context(), Envelope{Kind: kind, Transport: TransportHTTP, Key: inbound.ReplayKey(r.Header), Body: raw})
	if ack.Status != http.StatusOK {
		problem(w, r, ack.Status)
		return
	}
	if len(ack.Body) > 0 {
		w.Header().Set("Content-Type", "application/json; charset=utf-8")
	}
	_, _ = w.Write(ack.Body) // fails only if the client has gone
}

// maxSSLCheck bounds the body of an SSL check, which is the only body read without a signature.
const maxSSLCheck = 256

// isSSLCheck recognises the unsigned request with which Slack checks our TLS certificate.
func isSSLCheck(body []byte) bool {
	if len(body) > maxSSLCheck {
		return false
	}
	form, err := url.ParseQuery(string(body))
	return err == nil && form.Get("ssl_check") == "1"
}

// authenticBody reads the request body. The status is 200 if Slack signed the body, or if the
// body is an SSL check.
func (d *Desk) authenticBody(w http.ResponseWriter, r *http.Request) (raw []byte, status int) {
	if err := d.verifyHeader(r.Header); err != nil {
		if r.ContentLength > 0 && r.ContentLength <= maxSSLCheck {
			if raw, err := d.receive(w, r); err == nil && isSSLCheck(raw) {
				return raw, http.StatusOK
			}
		}
		d.refuseSignature(r, err)
		return nil, http.StatusUnauthorized
	}
	raw, err := d.receive(w, r)
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return nil, http.StatusRequestEntityTooLarge
	case err != nil:
		return nil, http.StatusBadRequest
	}
	if err := d.c.Verifier.Verify(r.Header, raw); err != nil {
		d.refuseSignature(r, err)
		return nil, http.StatusUnauthorized
	}
	return raw, http.StatusOK
}

// verifyHeader checks the signature headers, so that a large unsigned body is never read.
func (d *Desk) verifyHeader(header http.Header) error {
	if d.c.Verifier == nil {
		return errNoVerifier
	}
	return d.c.Verifier.VerifyHeader(header)
}

// receive reads the body within the ack budget, so that slow clients cannot hold memory.
func (d *Desk) receive(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.Context(), d.c.Budget) // real time, not the injected clock
	defer cancel()
	deadline, _ := ctx.Deadline()
	in := http.NewResponseController(w)
	_ = in.SetReadDeadline(deadline) // fails only if there is no real connection
	raw, err := io.ReadAll(http.MaxBytesReader(w, r.Body, inbound.MaxInteraction))
	if err == nil {
		_ = in.SetReadDeadline(time.Time{}) // otherwise the deadline would cancel the request while it is handled
	}
	return raw, err
}

// warnOfForgery logs why a request failed authentication. It returns false if a rate limit kept it from that.
func (d *Desk) warnOfForgery(ctx context.Context, err error) (logged bool) {
	if !d.forgeryLog.AllowN(d.c.Now(), 1) {
		return false
	}
	d.c.Logger.WarnContext(ctx, "refused a request to the Slack endpoint", slog.Any("error", err))
	return true
}

// refuseSignature logs a refused request. If it has a signature, it may be a click, so doctor and slack check hear of it.
func (d *Desk) refuseSignature(r *http.Request, why error) {
	if !d.warnOfForgery(r.Context(), why) || r.Header.Get("X-Slack-Signature") == "" {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), d.c.Budget)
	defer cancel()
	_ = d.store.ReportRefusedClick(ctx, strings.TrimPrefix(why.Error(), inbound.ErrUnauthentic.Error()+": ")) // the log has it
}

// problems holds the problem document for each status. Slack shows the user only a generic warning.
var problems = map[int]struct{ code, title, detail string }{
	http.StatusBadRequest:            {"bad_request", "The request is malformed", "the request cannot be read"},
	http.StatusUnauthorized:          {"unauthenticated", "A valid key or token is needed", "the request is not signed by Slack, or is a replay"},
	http.StatusNotFound:              {"not_found", "Not found", "no such endpoint"},
	http.StatusRequestEntityTooLarge: {"body_too_large", "The request body is too large", "the request body is over the limit"},
	http.StatusServiceUnavailable:    {"unavailable", "Temporarily unavailable", "the request could not be processed; try again"},
}

// problem writes a problem document (RFC 9457).
func problem(w http.ResponseWriter, r *http.Request, status int) {
	p := problems[status]
	body, _ := json.Marshal(map[string]any{ // strings and a number always marshal
		"type": "/problems/" + strings.ReplaceAll(p.code, "_", "-"), "title": p.title, "status": status, "code": p.code, "detail": p.detail,
		"instance": r.URL.Path, "request_id": w.Header().Get("X-Request-Id"),
	})
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // fails only if the client has gone
}
