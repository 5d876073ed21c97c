package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

// Audit events that record who asked for a verification or a test.
const (
	verificationRequested = "endpoint.verification_requested"
	endpointTested        = "endpoint.tested"
)

// maxReason bounds the reason for disabling an endpoint, in characters.
const maxReason = 500

var (
	endpointID = regexp.MustCompile(`^end_[0-9a-hjkmnp-tv-z]{26}$`)
	messageID  = regexp.MustCompile(`^msg_[0-9a-hjkmnp-tv-z]{26}$`)
)

func noEndpoint() *problem.Error {
	return problem.New(problem.NotFound, "there is no such callback endpoint")
}

// seesCaller reports whether the client may see a caller's endpoints and deliveries. The caller, its owners, operators
// and auditors may.
func seesCaller(x *exchange.Exchange, caller string) bool {
	if x.Person.Name == "" {
		return x.Caller.Name != "" && x.Caller.Name == caller
	}
	return x.Owns(caller) || x.SeesAll()
}

// mayManage refuses people who may see a caller's endpoints and deliveries but not change them.
func mayManage(x *exchange.Exchange, caller string) error {
	if x.Person.Name == "" || x.Owns(caller) || x.IsOperator() {
		return nil
	}
	return problem.New(problem.NotRequester, "only the caller's owners and operators can do that")
}

// endpoint returns an endpoint that the client may see. Any other is a 404.
func (o operations) endpoint(ctx context.Context, x *exchange.Exchange, id string) (callbacks.Endpoint, error) {
	if !endpointID.MatchString(id) {
		return callbacks.Endpoint{}, noEndpoint()
	}
	e, err := o.store.EndpointByID(ctx, id)
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		return e, noEndpoint()
	case err != nil:
		return e, fmt.Errorf("read endpoint %s: %w", id, err)
	case !seesCaller(x, e.Caller):
		return callbacks.Endpoint{}, noEndpoint()
	}
	return e, nil
}

// managedEndpoint returns an endpoint that the client may change.
func (o operations) managedEndpoint(ctx context.Context, x *exchange.Exchange, id string) (callbacks.Endpoint, error) {
	e, err := o.endpoint(ctx, x, id)
	if err != nil {
		return e, err
	}
	return e, mayManage(x, e.Caller)
}

// GetCallbackEndpoint shows an endpoint.
func (o operations) GetCallbackEndpoint(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	e, err := o.endpoint(ctx, x, id)
	if err != nil {
		return err
	}
	return privateResponse(o.showEndpoint(x, e)).write(c.Response())
}

// VerifyCallbackEndpoint sends the verification challenge to an endpoint now.
func (o operations) VerifyCallbackEndpoint(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	e, err := o.managedEndpoint(ctx, x, id)
	if err != nil {
		return err
	}
	if _, err := configured(x.Config, e); err != nil {
		return err
	}
	if o.verifyEndpoint == nil {
		return noOutboundCalls()
	}
	if err := o.limitEndpoint(e); err != nil {
		return err
	}
	if err := o.store.NoteServiceEvent(ctx, callbacks.EndpointStream(e.ID), verificationRequested, x.Actor(), nil); err != nil {
		return fmt.Errorf("record the request to verify endpoint %s: %w", e.ID, err)
	}
	if err := o.verifyEndpoint(ctx, e.ID); err != nil {
		return fmt.Errorf("verify endpoint %s: %w", e.ID, err)
	}
	return o.respondEndpoint(c, e.ID, nil)
}

// endpointRequestRate limits the verifications, tests and recoveries of one endpoint, across all clients. Each one
// calls a possibly unverified endpoint and adds a permanent audit event.
var endpointRequestRate = policy.Rate{N: 20, Per: time.Minute}

// limitEndpoint applies endpointRequestRate.
func (o operations) limitEndpoint(e callbacks.Endpoint) error {
	g := o.take(bucket{"asks", e.ID}, endpointRequestRate)
	if g.Allowed {
		return nil
	}
	f := problem.New(problem.QuotaExceeded, "too many verifications, tests and recoveries of this endpoint; try again later").RetryAfter(g.Reset)
	f.Violated = []string{"endpoint-asks"}
	return f
}

// noOutboundCalls is the error of a process that is not set up to call endpoints.
func noOutboundCalls() error {
	return problem.New(problem.Unavailable, "this process makes no outbound calls; send the request to another one").RetryAfter(5 * time.Second)
}

// configured returns an endpoint's settings, or ErrEndpointGone.
func configured(config *policy.Config, e callbacks.Endpoint) (policy.Endpoint, error) {
	caller, known := config.Caller(e.Caller)
	if settings, listed := caller.Endpoint(e.Origin); known && listed {
		return settings, nil
	}
	return policy.Endpoint{}, ErrEndpointGone
}

// respondEndpoint reads an endpoint again after a change and responds with it.
func (o operations) respondEndpoint(c echo.Context, id string, waiting *int) error {
	ctx, x := requestOf(c)
	e, err := o.store.EndpointByID(ctx, id)
	if err != nil {
		return fmt.Errorf("read endpoint %s: %w", id, err)
	}
	shown := o.showEndpoint(x, e)
	shown.Held = waiting
	return privateResponse(shown).write(c.Response())
}

// EnableCallbackEndpoint resumes deliveries to an endpoint.
func (o operations) EnableCallbackEndpoint(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	e, err := o.managedEndpoint(ctx, x, id)
	if err != nil {
		return err
	}
	waiting, err := o.store.EnableEndpoint(ctx, e.ID, x.Actor())
	if err != nil {
		return fmt.Errorf("enable endpoint %s: %w", e.ID, err)
	}
	return o.respondEndpoint(c, e.ID, &waiting)
}

// DisableCallbackEndpoint stops deliveries to an endpoint.
func (o operations) DisableCallbackEndpoint(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	var body DisableRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	e, err := o.managedEndpoint(ctx, x, id)
	if err != nil {
		return err
	}
	why := strings.TrimSpace(body.Reason)
	mistake := gate.CheckRunes(why, maxReason)
	if why == "" {
		mistake = "is empty"
	}
	if mistake != "" {
		return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/reason", Detail: mistake}})
	}
	if err := o.store.DisableEndpoint(ctx, e.ID, x.Actor(), why); err != nil {
		return fmt.Errorf("disable endpoint %s: %w", e.ID, err)
	}
	return o.respondEndpoint(c, e.ID, nil)
}

// TestCallbackEndpoint posts a test event to an endpoint.
func (o operations) TestCallbackEndpoint(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	var body TestEndpointRequest
	if err := bindOptional(c, &body); err != nil {
		return err
	}
	e, err := o.managedEndpoint(ctx, x, id)
	if err != nil {
		return err
	}
	address := body.URL
	if address == "" && e.ProbeURL == "" {
		if address, err = o.lastAddress(ctx, e.ID); err != nil {
			return err
		}
	}
	if err := o.checkTest(x, e, address); err != nil {
		return err
	}
	if err := o.limitEndpoint(e); err != nil {
		return err
	}
	if err := o.store.NoteServiceEvent(ctx, callbacks.EndpointStream(e.ID), endpointTested, x.Actor(), nil); err != nil {
		return fmt.Errorf("record the request to test endpoint %s: %w", e.ID, err)
	}
	got, err := o.testEndpoint(ctx, e.ID, address)
	if err != nil {
		return fmt.Errorf("test endpoint %s: %w", e.ID, err)
	}
	got.Response = strings.ToValidUTF8(got.Response, "\ufffd")
	return privateResponse(got).write(c.Response())
}

// lastAddress returns the URL of the endpoint's newest delivery, or "". An endpoint whose verification is waived has no
// other known URL.
func (o operations) lastAddress(ctx context.Context, id string) (string, error) {
	found, err := o.store.Deliveries(ctx, callbacks.DeliveryFilter{EndpointID: id, Limit: 1})
	if err != nil {
		return "", fmt.Errorf("find the newest delivery to endpoint %s: %w", id, err)
	}
	if len(found) == 0 {
		return "", nil
	}
	return found[0].URL, nil
}

// checkTest returns an error if the endpoint cannot be tested at address. An empty address means the verification URL.
func (o operations) checkTest(x *exchange.Exchange, e callbacks.Endpoint, address string) error {
	settings, err := configured(x.Config, e)
	if err != nil {
		return err
	}
	if e.Verification != callbacks.Verified && !settings.Waived {
		return ErrEndpointUnverified
	}
	why := ""
	if origin, err := o.gate.CheckCallbackURL(address); address == "" {
		if e.ProbeURL == "" {
			why = "this endpoint has no known callback URL yet; set url to one under its origin"
		}
	} else if err != nil {
		why = err.Error()
	} else if origin != e.Origin {
		why = "the URL is not under the origin of this endpoint"
	}
	switch {
	case why != "":
		return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/url", Detail: shorten.Bytes(why, problem.MaxEcho)}})
	case o.testEndpoint == nil:
		return noOutboundCalls()
	}
	return nil
}

// showEndpoint renders an endpoint for the client.
func (o operations) showEndpoint(x *exchange.Exchange, e callbacks.Endpoint) CallbackEndpoint {
	settings, err := configured(x.Config, e)
	self := o.publicURL + "/v1/callback-endpoints/" + e.ID
	out := CallbackEndpoint{
		ID: e.ID, Caller: e.Caller, Origin: e.Origin, State: endpointState(e, settings, err == nil, o.now()), CreatedAt: Timestamp{e.CreatedAt},
		Verification: EndpointVerification{
			State: string(e.Verification), VerifiedAt: Timestamp{e.VerifiedAt}, How: e.VerifiedHow, Tries: e.VerifyTries,
			NextAt: Timestamp{e.VerifyDueAt}, Error: e.VerifyError, URL: shownURL(x, e.ProbeURL),
		},
		Health: EndpointHealth{
			Failures: e.Failures, FailingSince: Timestamp{e.FailingSince}, SucceededAt: Timestamp{e.SucceededAt}, FailedAt: Timestamp{e.FailedAt},
			HeldUntil: o.futureOrNull(e.HeldUntil), RestingUntil: o.futureOrNull(e.Health.OpenUntil),
		},
		Links: EndpointLinks{Self: self, Stats: self + "/stats", Deliveries: self + "/deliveries"},
	}
	if e.Disabled() {
		out.Disabled = &EndpointDisabled{At: Timestamp{e.DisabledAt}, By: shownDisabler(e), Reason: e.DisabledWhy}
	}
	if err == nil {
		out.Settings = showSettings(settings, e)
	}
	return out
}

// futureOrNull returns at, or null if it has passed.
func (o operations) futureOrNull(at time.Time) Timestamp {
	if !at.After(o.now()) {
		return Timestamp{}
	}
	return Timestamp{at}
}

// shownDisabler returns who disabled an endpoint. It hides the names of worker processes.
func shownDisabler(e callbacks.Endpoint) string {
	if e.DisabledBy != e.Caller && strings.HasPrefix(e.DisabledBy, "worker_") {
		return "Countersign"
	}
	return e.DisabledBy
}

// endpointState returns the first reason why the endpoint gets no callbacks, or "active".
func endpointState(e callbacks.Endpoint, settings policy.Endpoint, known bool, now time.Time) string {
	switch {
	case !known:
		return "unconfigured"
	case e.Disabled():
		return "disabled"
	case e.Verification != callbacks.Verified && !settings.Waived:
		return "unverified"
	case e.HeldUntil.After(now):
		return "held"
	case e.Health.Open(now):
		return "resting"
	}
	return "active"
}

func showSettings(s policy.Endpoint, e callbacks.Endpoint) *EndpointSettings {
	out := &EndpointSettings{
		Payload: s.Payload, Signature: "hmac", Concurrency: s.Concurrency, TimeoutMs: s.Timeout.Milliseconds(),
		ScheduleS: []float64{}, DisableAfterS: int64(s.DisableAfter / time.Second), RatePerMinute: float64(e.AllowedRate),
	}
	if s.Payload == "" {
		out.Payload = "auto"
	}
	if s.Ed25519 {
		out.Signature = "ed25519"
	}
	out.MessageSignature = "none"
	if s.MessageSignature {
		out.MessageSignature = "rfc9421"
	}
	if !s.Rate.IsZero() {
		out.RatePerMinute = float64(s.Rate.N) * float64(time.Minute) / float64(s.Rate.Per)
	}
	for _, wait := range s.Schedule {
		out.ScheduleS = append(out.ScheduleS, wait.Seconds())
	}
	return out
}

// shownURL reduces a URL to its origin for people, because callers put tokens in the path and query.
func shownURL(x *exchange.Exchange, raw string) string {
	if x.Person.Name == "" || raw == "" {
		return raw
	}
	u, err := url.Parse(raw)
	if err != nil || u.Host == "" {
		return gate.Redacted
	}
	return u.Scheme + "://" + u.Host
}

const (
	defaultStats = 24 * time.Hour
	maxStats     = 31 * 24 * time.Hour
)

// GetCallbackEndpointStats returns an endpoint's delivery statistics.
func (o operations) GetCallbackEndpointStats(c echo.Context, id string, p GetCallbackEndpointStatsParams) error {
	ctx, x := requestOf(c)
	e, err := o.endpoint(ctx, x, id)
	if err != nil {
		return err
	}
	since, err := parseTime("since", p.Since)
	if err != nil {
		return err
	}
	if since.IsZero() {
		since = o.now().Add(-defaultStats)
	}
	if since.Before(o.now().Add(-maxStats)) {
		return problem.BadParameter("since", "since must not be more than 31 days ago")
	}
	s, err := o.store.EndpointStats(ctx, e.ID, since)
	if err != nil {
		return fmt.Errorf("count deliveries of endpoint %s: %w", e.ID, err)
	}
	return privateResponse(EndpointStats{
		Since: Timestamp{since}, Pending: s.Pending, Due: s.Due, Sending: s.Claimed, OldestDue: Timestamp{s.OldestDue},
		Delivered: s.Delivered, Exhausted: s.Exhausted, Attempts: s.Attempts, Failed: s.Failed, P50Ms: s.P50, P99Ms: s.P99,
	}).write(c.Response())
}

// acceptedResponse returns a 202.
func acceptedResponse(body any) response {
	a := privateResponse(body)
	a.status = http.StatusAccepted
	return a
}
