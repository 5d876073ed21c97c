package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// Endpoint is an origin that may receive a caller's callbacks, with its health.
type Endpoint struct {
	ID     string `json:"id"`
	Caller string `json:"caller"`
	Origin string `json:"origin"`
	// State is active, unconfigured, disabled, unverified, held or resting (its circuit breaker is open). More states
	// may be added.
	State        string               `json:"state"`
	Verification EndpointVerification `json:"verification"`
	// Disabled is nil while it is enabled.
	Disabled *EndpointDisabled `json:"disabled"`
	Health   EndpointHealth    `json:"health"`
	// Held is the number of deliveries that were waiting when the endpoint was enabled.
	Held      *int      `json:"held"`
	CreatedAt time.Time `json:"created_at"`
	// Raw is the JSON as received.
	Raw json.RawMessage `json:"-"`
}

// EndpointVerification says whether an endpoint has agreed to be sent callbacks.
type EndpointVerification struct {
	State      string     `json:"state"`
	VerifiedAt *time.Time `json:"verified_at"`
	How        string     `json:"how"`
	Tries      int        `json:"tries"`
	NextAt     *time.Time `json:"next_at"`
	Error      string     `json:"error"`
	URL        string     `json:"url"`
}

// EndpointDisabled says when, by whom and why an endpoint was disabled.
type EndpointDisabled struct {
	At     time.Time `json:"at"`
	By     string    `json:"by"`
	Reason string    `json:"reason"`
}

// EndpointHealth summarizes the latest delivery attempts.
type EndpointHealth struct {
	Failures     int        `json:"failures"`
	FailingSince *time.Time `json:"failing_since"`
	SucceededAt  *time.Time `json:"succeeded_at"`
	FailedAt     *time.Time `json:"failed_at"`
	HeldUntil    *time.Time `json:"held_until"`
	RestingUntil *time.Time `json:"resting_until"`
}

// EndpointTest is the result of a test. Status is 0 if there was no response.
type EndpointTest struct {
	Delivered  bool   `json:"delivered"`
	Status     int    `json:"status"`
	Error      string `json:"error"`
	Class      string `json:"class"`
	DurationMS int64  `json:"duration_ms"`
	Response   string `json:"response"`
	// Raw is the JSON as received.
	Raw json.RawMessage `json:"-"`
}

// OwedDelivery is the delivery of one event to an endpoint, pending or finished.
type OwedDelivery struct {
	// ID is the callback's webhook-id.
	ID         string `json:"id"`
	TicketID   string `json:"ticket_id"`
	Sequence   int64  `json:"sequence"`
	Type       string `json:"type"`
	Caller     string `json:"caller"`
	EndpointID string `json:"endpoint_id"`
	URL        string `json:"url"`
	// State is pending, delivered or exhausted, which is the dead letter.
	State         string     `json:"state"`
	Attempts      int        `json:"attempts"`
	Trigger       string     `json:"trigger"`
	NextAttemptAt *time.Time `json:"next_attempt_at"`
	Sending       bool       `json:"sending"`
	CreatedAt     time.Time  `json:"created_at"`
	// Log holds the attempts; lists leave it out.
	Log []LoggedAttempt `json:"attempt_log"`
	// Raw is the JSON as received.
	Raw json.RawMessage `json:"-"`
}

// LoggedAttempt is one delivery attempt. Status is 0 if there was no response.
type LoggedAttempt struct {
	Number     int        `json:"number"`
	At         time.Time  `json:"at"`
	Trigger    string     `json:"trigger"`
	Status     int        `json:"status"`
	Error      string     `json:"error"`
	Class      string     `json:"class"`
	DurationMS int64      `json:"duration_ms"`
	NextAt     *time.Time `json:"next_at"`
	Response   string     `json:"response"`
}

// Redelivered says how many deliveries will be sent once more, and which cannot be.
type Redelivered struct {
	Count int `json:"count"`
	// Complete is false if more deliveries may match. Repeat the request in that case.
	Complete bool                `json:"complete"`
	Problems []RedeliveryProblem `json:"problems"`
	// Raw is the JSON as received.
	Raw json.RawMessage `json:"-"`
}

// RedeliveryProblem says why a delivery is not sent again.
type RedeliveryProblem struct {
	ID     string `json:"id"`
	Code   Code   `json:"code"`
	Detail string `json:"detail"`
}

// Endpoints iterates over the visible callback endpoints of one caller, or of all callers if the name is empty.
func (c *Client) Endpoints(ctx context.Context, caller string) iter.Seq2[Endpoint, error] {
	query := make(url.Values)
	if caller != "" {
		query.Set("caller", caller)
	}
	return pages(ctx, c, "/v1/callback-endpoints", query, parseEndpoint)
}

func parseEndpoint(raw []byte) (Endpoint, error) {
	e := Endpoint{Raw: raw}
	return e, json.Unmarshal(raw, &e)
}

func parseDelivery(raw []byte) (OwedDelivery, error) {
	d := OwedDelivery{Raw: raw}
	return d, json.Unmarshal(raw, &d)
}

func endpointPath(id string) string { return "/v1/callback-endpoints/" + url.PathEscape(id) }

// Endpoint reads a callback endpoint.
func (c *Client) Endpoint(ctx context.Context, id string) (Endpoint, error) {
	return one(ctx, c, request{method: http.MethodGet, path: endpointPath(id), safe: true}, nil, parseEndpoint)
}

// VerifyEndpoint sends a verification challenge to an endpoint now. The result is in Endpoint.Verification.
func (c *Client) VerifyEndpoint(ctx context.Context, id string) (Endpoint, error) {
	return one(ctx, c, request{method: http.MethodPost, path: endpointPath(id) + "/verify", wait: longestWait}, nil, parseEndpoint)
}

// EnableEndpoint resumes callbacks to an endpoint. Its pending deliveries are due at once.
func (c *Client) EnableEndpoint(ctx context.Context, id string) (Endpoint, error) {
	return one(ctx, c, request{method: http.MethodPost, path: endpointPath(id) + "/enable", safe: true}, nil, parseEndpoint)
}

// DisableEndpoint stops callbacks to an endpoint. Its pending deliveries are kept.
func (c *Client) DisableEndpoint(ctx context.Context, id, reason string) (Endpoint, error) {
	body := map[string]any{"reason": reason}
	return one(ctx, c, request{method: http.MethodPost, path: endpointPath(id) + "/disable", safe: true}, body, parseEndpoint)
}

// TestEndpoint posts a test event to a URL under the endpoint's origin. An empty URL means the one that was verified,
// or else that of the newest delivery.
func (c *Client) TestEndpoint(ctx context.Context, id, address string) (EndpointTest, error) {
	body := map[string]any{}
	if address != "" {
		body["url"] = address
	}
	r := request{method: http.MethodPost, path: endpointPath(id) + "/test", wait: longestWait}
	return one(ctx, c, r, body, func(raw []byte) (EndpointTest, error) {
		t := EndpointTest{Raw: raw}
		return t, json.Unmarshal(raw, &t)
	})
}

// DeliveryFilter selects deliveries to list or redeliver. Zero fields match everything, except that a redelivery with
// no States selects exhausted deliveries.
type DeliveryFilter struct {
	Caller, Ticket, Endpoint string
	// States may hold at most one state when deliveries are listed.
	States       []string
	Since, Until time.Time
	// PageSize is the number of deliveries per request. Zero means the server's default.
	PageSize int
}

// Deliveries iterates over deliveries, newest first.
func (c *Client) Deliveries(ctx context.Context, f DeliveryFilter) iter.Seq2[OwedDelivery, error] {
	f.States = slices.Compact(slices.Sorted(slices.Values(f.States)))
	if len(f.States) > 1 { // the server takes one state per request
		first, rest := f, f
		first.States, rest.States = f.States[:1], f.States[1:]
		return mergeNewest(c.Deliveries(ctx, first), c.Deliveries(ctx, rest))
	}
	query := make(url.Values)
	for name, value := range map[string]string{
		"caller": f.Caller, "ticket": f.Ticket, "endpoint": f.Endpoint, "since": stamp(f.Since), "until": stamp(f.Until),
	} {
		if value != "" {
			query.Set(name, value)
		}
	}
	for _, s := range f.States {
		query.Add("state", s)
	}
	if f.PageSize > 0 {
		query.Set("page_size", strconv.Itoa(f.PageSize))
	}
	return pages(ctx, c, "/v1/deliveries", query, parseDelivery)
}

// mergeNewest merges two lists of deliveries that are sorted newest first. An ID starts with its time.
func mergeNewest(a, b iter.Seq2[OwedDelivery, error]) iter.Seq2[OwedDelivery, error] {
	return func(yield func(OwedDelivery, error) bool) {
		nextA, stopA := iter.Pull2(a)
		defer stopA()
		nextB, stopB := iter.Pull2(b)
		defer stopB()
		fromA, errA, moreA := nextA()
		fromB, errB, moreB := nextB()
		for moreA || moreB {
			if err := cmp.Or(errA, errB); err != nil {
				yield(OwedDelivery{}, err)
				return
			}
			newest := fromA // a list that has ended gives the empty ID
			if fromB.ID > fromA.ID {
				newest = fromB
			}
			if !yield(newest, nil) {
				return
			}
			if fromA.ID == newest.ID {
				fromA, errA, moreA = nextA()
			}
			if fromB.ID == newest.ID { // both have a delivery whose state changed between the requests
				fromB, errB, moreB = nextB()
			}
		}
	}
}

func stamp(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.RFC3339Nano)
}

// Delivery reads a delivery and its attempts.
func (c *Client) Delivery(ctx context.Context, id string) (OwedDelivery, error) {
	r := request{method: http.MethodGet, path: "/v1/deliveries/" + url.PathEscape(id), safe: true}
	return one(ctx, c, r, nil, parseDelivery)
}

// Redeliver sends one delivery again, regardless of its state. Repeating the request before it is sent has no further
// effect.
func (c *Client) Redeliver(ctx context.Context, id string) (OwedDelivery, error) {
	r := request{method: http.MethodPost, path: "/v1/deliveries/" + url.PathEscape(id) + "/redeliver"}
	return one(ctx, c, r, nil, parseDelivery)
}

// RedeliverAll sends all matching deliveries of an endpoint or a ticket again. For an endpoint, Since is required.
func (c *Client) RedeliverAll(ctx context.Context, f DeliveryFilter) (Redelivered, error) {
	body := map[string]any{}
	for name, value := range map[string]string{"endpoint": f.Endpoint, "ticket": f.Ticket, "since": stamp(f.Since), "until": stamp(f.Until)} {
		if value != "" {
			body[name] = value
		}
	}
	if len(f.States) > 0 {
		body["states"] = f.States
	}
	r := request{method: http.MethodPost, path: "/v1/deliveries:bulk", wait: longestWait}
	return one(ctx, c, r, body, func(raw []byte) (Redelivered, error) {
		d := Redelivered{Raw: raw}
		return d, json.Unmarshal(raw, &d)
	})
}

// Recovery is a background job that redelivers what an endpoint missed.
type Recovery struct {
	ID       string `json:"id"`
	Endpoint string `json:"endpoint"`
	// State is running, done or stopped; Reason says why it was stopped.
	State  string `json:"state"`
	Reason string `json:"reason"`
	// Total is the number of matching deliveries at the start. Redelivered counts those queued again so far, and
	// Refused those that have reached the attempt limit.
	Total       int `json:"total"`
	Redelivered int `json:"redelivered"`
	Refused     int `json:"refused"`
	// Raw is the JSON as received.
	Raw json.RawMessage `json:"-"`
}

func parseRecovery(raw []byte) (Recovery, error) {
	r := Recovery{Raw: raw}
	return r, json.Unmarshal(raw, &r)
}

// RecoverEndpoint starts redelivering any number of an endpoint's deliveries. It uses Since, which is required, Until
// and States from f. Call Recovery to follow its progress.
func (c *Client) RecoverEndpoint(ctx context.Context, id string, f DeliveryFilter) (Recovery, error) {
	body := map[string]any{"since": stamp(f.Since)}
	if !f.Until.IsZero() {
		body["until"] = stamp(f.Until)
	}
	if len(f.States) > 0 {
		body["states"] = f.States
	}
	return one(ctx, c, request{method: http.MethodPost, path: endpointPath(id) + "/recover"}, body, parseRecovery)
}

// Recovery returns the progress of a recovery. It is available for 30 days after the recovery ends.
func (c *Client) Recovery(ctx context.Context, id string) (Recovery, error) {
	r := request{method: http.MethodGet, path: "/v1/recoveries/" + url.PathEscape(id), safe: true}
	return one(ctx, c, r, nil, parseRecovery)
}

// one requests a single resource and decodes it.
func one[T any](ctx context.Context, c *Client, r request, body any, parse func([]byte) (T, error)) (T, error) {
	var none T
	if body != nil {
		raw, err := json.Marshal(body)
		if err != nil {
			return none, err
		}
		r.body, r.header = raw, http.Header{"Content-Type": {"application/json"}}
	}
	res, err := c.do(ctx, r)
	if err != nil {
		return none, err
	}
	out, err := parse(res.body)
	if err != nil {
		return none, r.explain(errors.New("the response cannot be parsed"))
	}
	return out, nil
}
