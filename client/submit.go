package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

// Call is an HTTP call to be approved and sent.
type Call struct {
	// Upstream is the configured name of the API; Method is in capitals; Path is escaped and starts with a slash.
	Upstream, Method, Path string
	// Query is sent sorted by name.
	Query url.Values
	// Header holds the call's headers. The upstream's configuration lists which ones callers may set.
	Header map[string]string
	// Body is the request body. JSON is sent as application/json, unless Header sets another Content-Type, and is
	// unchanged except for surrounding white space. Any other body is sent unchanged and should have a Content-Type.
	Body []byte
	// Justification tells the approvers why the call is needed.
	Justification string
	// OnBehalfOf names the person the caller acts for, who then cannot approve.
	OnBehalfOf string
	// CallbackURL, if set, is where events are posted. CallbackEvents lists the events to post in addition to the final
	// ones.
	CallbackURL    string
	CallbackEvents []string
	// NotBefore is the earliest time to send the call. Zero means as soon as it is approved.
	NotBefore time.Time
	// Supersedes is the ID of an earlier ticket that this one replaces.
	Supersedes string
	// Metadata comes back with the ticket.
	Metadata map[string]string
	// IdempotencyKey makes it safe to repeat the submit, even from another process. It has 1 to 255 printable ASCII
	// characters and must be unique per intended call. If it is empty, Submit generates one for its own retries.
	IdempotencyKey string
}

type submission struct {
	Upstream      string              `json:"upstream"`
	Method        string              `json:"method"`
	Path          string              `json:"path"`
	Query         map[string][]string `json:"query,omitempty"`
	Headers       map[string]string   `json:"headers,omitempty"`
	BodyBase64    string              `json:"body_base64,omitempty"`
	Justification string              `json:"justification,omitempty"`
	OnBehalfOf    string              `json:"on_behalf_of,omitempty"`
	Callback      *submittedCallback  `json:"callback,omitempty"`
	NotBefore     string              `json:"not_before,omitempty"`
	Supersedes    string              `json:"supersedes,omitempty"`
	Metadata      map[string]string   `json:"metadata,omitempty"`
}

type submittedCallback struct {
	URL    string   `json:"url"`
	Events []string `json:"events,omitempty"`
}

// Submit submits a call and returns its ticket. A rule may end the ticket at once, so check Ticket.Err.
//
// Submit retries with the same Idempotency-Key, up to Config.Attempts: after network errors, while an earlier attempt
// is still in progress, and when the server is busy or starting. A *ProblemError means that the server refused the
// call. After any other error a ticket may or may not exist, so submit again with the same key.
func (c *Client) Submit(ctx context.Context, call Call) (Ticket, error) {
	body, err := call.document()
	if err != nil {
		return Ticket{}, err
	}
	key := call.IdempotencyKey
	if key == "" {
		key = rand.Text()
	}
	var requests atomic.Int32 // net/http can repeat a request too
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { requests.Add(1) }})
	began := c.now()
	res, err := c.do(ctx, request{method: http.MethodPost, path: "/v1/tickets", body: body, safe: true, header: http.Header{
		"Content-Type": {"application/json"}, "Idempotency-Key": {quote(key)},
	}})
	if err != nil {
		return Ticket{}, err
	}
	t, err := readTicket(res)
	if err == nil && res.header.Get("Idempotent-Replayed") == "true" { // the server also says so to a retry of this submit
		t.Earlier = requests.Load() == 1 || predates(t, res.header, c.now().Sub(began))
	}
	return t, err
}

// predates reports whether a ticket is older than a submit that took so long. It uses the server's clock.
func predates(t Ticket, header http.Header, took time.Duration) bool {
	const clockSkew = 2 * time.Second // between the server and its database
	responded, err := http.ParseTime(header.Get("Date"))
	return err == nil && t.CreatedAt.Before(responded.Add(-took-clockSkew))
}

// quote writes a Structured Fields string (RFC 9651 section 3.3.3).
func quote(key string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(key) + `"`
}

func readTicket(res response) (Ticket, error) {
	t, err := parseTicket(res.body)
	if err != nil || t.ID == "" {
		return Ticket{}, fmt.Errorf("the response (%d) is not a ticket: %w", res.status, errAddress)
	}
	return t, nil
}

// document encodes the call. It inserts a JSON body as it is, because json.Marshal would reformat it.
func (call Call) document() ([]byte, error) {
	s := submission{
		Upstream: call.Upstream, Method: call.Method, Path: call.Path, Query: call.Query, Headers: call.Header,
		Justification: call.Justification, OnBehalfOf: call.OnBehalfOf, Supersedes: call.Supersedes, Metadata: call.Metadata,
	}
	if call.CallbackURL != "" {
		s.Callback = &submittedCallback{call.CallbackURL, call.CallbackEvents}
	}
	if !call.NotBefore.IsZero() {
		s.NotBefore = call.NotBefore.UTC().Format(time.RFC3339Nano)
	}
	asJSON := call.isJSON()
	if !asJSON {
		s.BodyBase64 = base64.StdEncoding.EncodeToString(call.Body)
	}
	out, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("write the call as JSON: %w", err)
	}
	if asJSON {
		out = append(out[:len(out)-1], `,"body":`...)
		out = append(append(out, bytes.TrimSpace(call.Body)...), '}')
	}
	return out, nil
}

// isJSON reports whether the body can be embedded as JSON. A lone null cannot, because it means that there is no body.
func (call Call) isJSON() bool {
	for name, value := range call.Header {
		media, _, _ := strings.Cut(value, ";")
		if strings.EqualFold(name, "Content-Type") && !strings.EqualFold(strings.TrimSpace(media), "application/json") {
			return false
		}
	}
	return utf8.Valid(call.Body) && json.Valid(call.Body) && string(bytes.TrimSpace(call.Body)) != "null"
}
