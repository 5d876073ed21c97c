package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"countersign/api/internal/proxy"
	"countersign/approvals"
	"countersign/db"
	"countersign/policy"
)

// unknownWindow is how long after its end a repeat joins a ticket whose outcome is unknown, or whose response is
// incomplete. Clients retry such errors by themselves, which would send the call again.
const unknownWindow = time.Hour

// joinStore is the part of [db.Store] that joining needs. It is not part of [Store], whose methods are fixed.
type joinStore interface {
	Collect(ctx context.Context, ticketID string, until time.Time) error
	EndHold(ctx context.Context, ticketID, requestID string) error
}

// heldCall is a submitted call whose client waits for the outcome.
type heldCall struct {
	ticket   approvals.Ticket
	upstream policy.Upstream
	request  db.SubmitRequest
	joined   bool // the ticket was opened by an earlier request
	joins    joinStore
}

// submitOrJoin opens a ticket, or joins the caller's earlier ticket for the same request. If sendFor is positive,
// workers leave a call that is approved within that time to this process; see awaitOutcome.
func (o operations) submitOrJoin(ctx context.Context, x *exchange, upstream policy.Upstream, request db.SubmitRequest, sendFor time.Duration) (*heldCall, error) {
	h, err := o.resume(approvals.Ticket{}, upstream)
	if err != nil {
		return nil, err
	}
	request.Join = joinOf(upstream, request, sendFor)
	result, err := o.submitRaw(ctx, x, request)
	if err != nil {
		return nil, err
	}
	h.ticket, h.request, h.joined = result.Ticket, request, result.Replayed
	return h, nil
}

// resume returns the heldCall of a ticket that an earlier request opened.
func (o operations) resume(t approvals.Ticket, upstream policy.Upstream) (*heldCall, error) {
	joins, ok := o.tickets.(joinStore)
	if !ok {
		return nil, errors.New("the store cannot join repeated requests")
	}
	return &heldCall{ticket: t, upstream: upstream, joined: true, joins: joins}, nil
}

// submitRaw submits a call that came without the JSON of a submit, and frees the request's concurrency slots.
func (o operations) submitRaw(ctx context.Context, x *exchange, request db.SubmitRequest) (db.SubmitResult, error) {
	result, err := o.submitOrFind(ctx, x, request)
	if err != nil {
		return result, fmt.Errorf("submit a ticket: %w", refusedSubmit(err, false))
	}
	x.release() // a waiting request does not count as load
	t := result.Ticket
	if result.Replayed && t.ShreddedAt.IsZero() && !proxy.SameSelectors(t.Call, request.Submission.Call) {
		return result, &db.KeyReusedError{Ticket: t.ID} // the key's fingerprint does not cover headers
	}
	x.ticket, x.replayed = t.ID, result.Replayed
	return result, nil
}

// collect records that the client has the outcome of h's finished ticket, so that the same request is a new call. Call
// it just before the response ends: a client may repeat its request at once. whole is false if the client got less
// than the upstream's whole response.
func (o operations) collect(ctx context.Context, h *heldCall, whole bool) error {
	if !h.joined && (h.request.Join == nil || h.request.Join.Mode == db.JoinByKey) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err // the client has left
	}
	var until time.Time
	if t := h.ticket; t.State == approvals.OutcomeUnknown || !whole && !isRead(t.Call.Method) {
		until = t.FinishedAt.Add(unknownWindow)
	}
	bounded, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	return h.joins.Collect(bounded, h.ticket.ID, until)
}

// joinOf decides which earlier tickets a request joins. It returns nil for an allowed read without a key: repeating it
// does no harm, and its client wants a fresh response.
func joinOf(upstream policy.Upstream, r db.SubmitRequest, sendFor time.Duration) *db.Join {
	join := &db.Join{Mode: db.JoinUncollected, BudgetedMode: allowedJoinMode(r), Keyed: r.Key.Route != unkeyedRoute, Hold: sendFor}
	switch {
	case join.Keyed && !generatedKey(upstream, r.Key.Key):
		join.Mode = db.JoinByKey
	case r.Plan.Action == approvals.ActionAllow:
		join.Mode = allowedJoinMode(r)
	}
	switch {
	case join.Mode != db.JoinByKey:
		join.Request = requestDigest(r.Submission)
	case !join.Keyed:
		return nil
	}
	return join
}

// allowedJoinMode says when a request with a generated key, or with none, joins a call that needed no approval.
func allowedJoinMode(r db.SubmitRequest) db.JoinMode {
	switch {
	case isRead(r.Submission.Call.Method):
		return db.JoinByKey
	case r.Key.Route != unkeyedRoute:
		// The keys differ, so the program made two calls, and no approval kept it waiting for the first.
		return db.JoinUnknown
	}
	return db.JoinUncollected
}

func isRead(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

var (
	// sdkKey matches the keys of SDKs that name themselves, such as stripe-node-retry-<UUID>.
	sdkKey = regexp.MustCompile(`^(stripe|stainless)-[a-z]+-retry-`)
	// stripeKey matches the keys of Stripe's other SDKs: a UUID, or the time in nanoseconds and a random suffix.
	stripeKey = regexp.MustCompile(`^([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9]{19}_[\w-]{6})$`)
)

// generatedKey reports whether an SDK made up an Idempotency-Key. Such a key is new each time the program repeats its
// call, so a different key does not mean a different call.
func generatedKey(upstream policy.Upstream, key string) bool {
	return sdkKey.MatchString(key) || upstream.Preset == "stripe" && stripeKey.MatchString(key)
}

// attemptHeaders may be forwarded, but differ between repeats of one request.
var attemptHeaders = []string{"idempotency-key", "x-request-id", "x-client-request-id", "x-correlation-id", "traceparent", "tracestate", "baggage"}

// requestDigest is the same for a request and its repeats. It leaves out the justification, the metadata and the
// callback: rewording those must not send a call twice.
func requestDigest(s approvals.Submission) [32]byte {
	h := sha256.New()
	write := func(parts ...string) {
		for _, part := range parts {
			_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part)))) // a hash never fails
			_, _ = h.Write([]byte(part))
		}
	}
	write(s.Call.Upstream, s.Call.Method, s.Call.Path, s.Call.Query, s.OnBehalfOf, s.Supersedes, s.NotBefore.Format(time.RFC3339Nano))
	body := [][]byte{s.Call.Body}
	var headers []string
	for _, header := range s.Call.Headers {
		name, value := strings.ToLower(header.Name), header.Value
		if boundary := boundaryOf(header); boundary != "" { // clients choose it at random
			value, body = strings.ReplaceAll(value, boundary, ""), bytes.Split(s.Call.Body, []byte("--"+boundary))
		}
		if !slices.Contains(attemptHeaders, name) {
			headers = append(headers, name+": "+value)
		}
	}
	slices.Sort(headers)
	write(strings.Join(headers, "\n"))
	for _, part := range body {
		write(string(part))
	}
	return [32]byte(h.Sum(nil))
}

// boundaryOf returns the boundary in the Content-Type of a multipart body, or "".
func boundaryOf(h approvals.Header) string {
	if !strings.EqualFold(h.Name, "Content-Type") {
		return ""
	}
	kind, parameters, err := mime.ParseMediaType(h.Value)
	if err != nil || !strings.HasPrefix(kind, "multipart/") {
		return ""
	}
	return parameters["boundary"]
}
