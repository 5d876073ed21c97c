package jobs

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/internal/call/callcheck"
	"countersign/internal/egress"
	"countersign/policy"
)

const (
	// verifyEvery is the interval of the endpoints loop.
	verifyEvery = 2 * time.Second
	// One run verifies up to verifyBatch endpoints, verifyAtOnce at a time.
	verifyBatch, verifyAtOnce = 32, 8
	// verifyTimeout bounds one run.
	verifyTimeout = 5 * time.Minute
	// alertEvery is the shortest time between two alerts about one endpoint.
	alertEvery = time.Hour
)

// ErrNotConfigured means that the endpoint is not in the current configuration.
var ErrNotConfigured = errors.New("the callback endpoint is not in the configuration")

// ErrNotVerified means that the endpoint has not agreed to receive callbacks.
var ErrNotVerified = errors.New("the callback endpoint is not verified")

// syncEndpoints stores the configured endpoints if they differ from before.
func (r *Runner) syncEndpoints(ctx context.Context, before []callbacks.EndpointSpec) ([]callbacks.EndpointSpec, error) {
	specs := specsOf(r.cfg.Policy())
	if before != nil && slices.Equal(specs, before) {
		return before, nil
	}
	return specs, r.store.SyncEndpoints(ctx, specs)
}

func specsOf(config *policy.Config) []callbacks.EndpointSpec {
	out := []callbacks.EndpointSpec{}
	for _, c := range config.Callers {
		for _, e := range c.Endpoints {
			spec := callbacks.EndpointSpec{Caller: c.Name, Origin: e.Origin, Waived: e.Waived}
			if e.Verify != "" {
				spec.ProbeURL = e.Origin + e.Verify
			} else if c.DefaultCallback != nil {
				if _, ofDefault, _ := endpointOf(config, c.Name, c.DefaultCallback.URL); ofDefault.Origin == e.Origin {
					spec.ProbeURL = c.DefaultCallback.URL
				}
			}
			out = append(out, spec)
		}
	}
	return out
}

// maintainEndpoints stores the configured endpoints, verifies those that are due, and reports disabled
// endpoints and dead letters. stored is what this process stored last.
func (r *Runner) maintainEndpoints(ctx context.Context, stored *[]callbacks.EndpointSpec) error {
	specs, err := r.syncEndpoints(ctx, *stored)
	if err != nil {
		return err
	}
	unchanged := slices.Equal(*stored, specs)
	*stored = specs
	if work, err := r.store.PendingWork(ctx, verifyEvery); unchanged && err == nil && !work.Endpoints {
		return nil
	}
	return r.store.Exclusively(ctx, "endpoints", func(ctx context.Context) error {
		return errors.Join(r.verifyDue(ctx), r.reportEndpointTrouble(ctx))
	})
}

func (r *Runner) verifyDue(ctx context.Context) error {
	due, err := r.store.DueVerifications(ctx, verifyBatch)
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(verifyAtOnce)
	for _, e := range due {
		group.Go(func() error { return r.verifyOne(ctx, e) })
	}
	return group.Wait()
}

// verifyOne verifies an endpoint that is due. A failure on our side is recorded as a failed verification, so that it is
// not retried on every run.
func (r *Runner) verifyOne(ctx context.Context, e callbacks.Endpoint) error {
	by := approvals.Actor{Kind: approvals.ActorWorker, Name: r.id, Via: "job"}
	err := r.verify(ctx, e, by)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return errors.Join(err, r.store.RecordVerification(ctx, e.ID, callbacks.VerificationResult{Err: "Countersign could not send the challenge; see its log", By: by}))
}

// Verify sends a verification challenge to an endpoint and records the result. Read the endpoint afterwards to see it.
// A failed challenge is not an error.
//
// Errors: CodeNotFound, ErrNotConfigured.
func (r *Runner) Verify(ctx context.Context, endpointID string) error {
	e, err := r.store.EndpointByID(ctx, endpointID)
	if err != nil {
		return err
	}
	return r.verify(ctx, e, approvals.Actor{Kind: approvals.ActorWorker, Name: r.id, Via: "api"})
}

func (r *Runner) verify(ctx context.Context, e callbacks.Endpoint, by approvals.Actor) error {
	got, err := r.challenge(ctx, e)
	var unusable *unusableError
	if errors.As(err, &unusable) {
		got, err = challengeNotSent(unusable.Error()), nil
	}
	if err != nil {
		return fmt.Errorf("verify endpoint %s: %w", e.ID, err)
	}
	attrs := []any{slog.String("endpoint_id", e.ID), slog.String("caller", e.Caller), slog.Bool("verified", got.Verified)}
	if got.Verified {
		attrs = append(attrs, slog.String("how", string(got.Method)))
	} else {
		attrs = append(attrs, slog.String("class", got.ErrorClass), slog.String("reason", got.Err), slog.Int("status", got.Status))
	}
	if got.Cause != nil {
		attrs = append(attrs, slog.Any("error", got.Cause))
	}
	r.log.InfoContext(ctx, "callback endpoint verification finished", attrs...)
	switch {
	case got.ErrorClass == egress.ErrorStatus:
		got.Err = fmt.Sprintf("the receiver answered %d", got.Status)
	case got.ErrorClass == egress.ErrorConsent && got.Cause == nil:
		got.Err = callcheck.IgnoredChallenge
	case got.Err == egress.ErrBlocked.Error():
		got.Err += "; to reach a private address, add it to egress.callbacks.allow_prefixes and restart"
	}
	err = r.store.RecordVerification(ctx, e.ID, callbacks.VerificationResult{
		OK: got.Verified, How: string(got.Method), Rate: got.AllowedRate, Err: got.Err, By: by,
	})
	if err == nil && got.Verified {
		_ = r.requeueDue(ctx, e.ID) // otherwise the sweep finds them
	}
	return err
}

// challengeNotSent is the result of a challenge that could not be sent.
func challengeNotSent(why string) egress.ChallengeResult {
	return egress.ChallengeResult{AttemptResult: egress.AttemptResult{ErrorClass: egress.ErrorInvalid, Err: why}}
}

func (r *Runner) challenge(ctx context.Context, e callbacks.Endpoint) (egress.ChallengeResult, error) {
	if e.ProbeURL == "" {
		return challengeNotSent("there is no URL to verify; set verify in the configuration, or submit a ticket with a callback"), nil
	}
	config := r.cfg.Policy()
	caller, endpoint, ok := endpointOf(config, e.Caller, e.ProbeURL)
	if !ok || endpoint.Origin != e.Origin {
		return egress.ChallengeResult{}, ErrNotConfigured
	}
	a, err := r.prepareAttempt(ctx, config, caller, endpoint)
	if err != nil {
		return egress.ChallengeResult{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return egress.ChallengeResult{}, fmt.Errorf("generate message id: %w", err)
	}
	return r.cfg.Deliverer.Challenge(ctx, egress.ChallengeRequest{
		URL: e.ProbeURL, ID: approvals.MessageID(id), Secrets: a.Secrets, SigningKeys: a.SigningKeys, MessageKeys: a.MessageKeys,
		Headers: a.Headers, EndpointID: e.ID,
		Timeout: a.Timeout, RootCAs: a.RootCAs, ClientCertificates: a.ClientCertificates, Nonce: rand.Text(), Caller: e.Caller, Origin: hostOf(config.Server.PublicURL),
	}), nil
}

// hostOf returns the host name of the public URL, or "".
func hostOf(public string) string {
	u, err := url.Parse(public)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// TestEndpoint posts an endpoint.test event to address, or to the endpoint's verification URL if address is empty. It
// posts in the same way as a callback, but records nothing and does not affect the endpoint's health. It also works for
// a disabled endpoint, so an operator can test one before enabling it.
//
// Errors: CodeNotFound, ErrNotConfigured, ErrNotVerified.
func (r *Runner) TestEndpoint(ctx context.Context, endpointID, address string) (egress.AttemptResult, error) {
	e, err := r.store.EndpointByID(ctx, endpointID)
	if err != nil {
		return egress.AttemptResult{}, err
	}
	if address == "" {
		address = e.ProbeURL
	}
	config := r.cfg.Policy()
	caller, endpoint, ok := endpointOf(config, e.Caller, address)
	if !ok || endpoint.Origin != e.Origin {
		return egress.AttemptResult{}, ErrNotConfigured
	}
	if e.Verification == callbacks.Unverified {
		return egress.AttemptResult{}, ErrNotVerified
	}
	body, id, err := r.testEvent(e)
	if err != nil {
		return egress.AttemptResult{}, err
	}
	d := callbacks.Delivery{MessageID: id, URL: address, Payload: body, Trigger: callbacks.Manual}
	got := r.attempt(ctx, config, caller, endpoint, callbacks.DeliveryClaim{Delivery: d})
	if e.Verification != callbacks.Verified {
		got.ResponseSnippet = nil
	}
	return got, nil
}

func (r *Runner) testEvent(e callbacks.Endpoint) (body []byte, messageID string, err error) {
	body, err = json.Marshal(map[string]any{
		"type": "endpoint.test", "timestamp": r.store.Now().UTC(), "data": map[string]string{"endpoint_id": e.ID, "caller": e.Caller},
	})
	if err != nil {
		return nil, "", fmt.Errorf("render the test event: %w", err)
	}
	id, err := uuid.NewV7()
	if err != nil {
		return nil, "", fmt.Errorf("generate message id: %w", err)
	}
	return body, approvals.MessageID(id), nil
}
