package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"countersign/api"
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/policy"
	"countersign/policy/accesscall"
)

// direct lets the API send an allowed call from this process and stream its response. It returns nil without workers.
func (s *Service) direct() func(ctx context.Context, ticketID string, sink accesscall.Sink) error {
	if !s.cfg.Workers {
		return nil
	}
	return s.runner.Direct
}

// verifyEndpoint sends the verification challenge to a callback endpoint. It returns nil without workers.
func (s *Service) verifyEndpoint() func(ctx context.Context, id string) error {
	if !s.cfg.Workers {
		return nil
	}
	return func(ctx context.Context, id string) error { return endpointError(s.runner.Verify(ctx, id)) }
}

// endpointError translates errors of package jobs for package api, which does not import it.
func endpointError(err error) error {
	switch {
	case errors.Is(err, jobs.ErrNotConfigured):
		return fmt.Errorf("%w: %w", api.ErrEndpointGone, err)
	case errors.Is(err, jobs.ErrNotVerified):
		return fmt.Errorf("%w: %w", api.ErrEndpointUnverified, err)
	}
	return err
}

// testEndpoint posts a test event. It returns nil without workers.
func (s *Service) testEndpoint() func(ctx context.Context, id, address string) (api.EndpointTest, error) {
	if !s.cfg.Workers {
		return nil
	}
	return func(ctx context.Context, id, address string) (api.EndpointTest, error) {
		got, err := s.runner.TestEndpoint(ctx, id, address)
		if err != nil {
			return api.EndpointTest{}, endpointError(err)
		}
		return api.EndpointTest{
			Delivered: got.Class == egress.Delivered, Status: got.Status, Class: got.ErrorClass, Error: got.Err,
			DurationMs: got.Duration.Milliseconds(), Response: string(got.ResponseSnippet),
			Timing: api.AttemptTiming{
				DNSMs: got.Timing.DNS.Milliseconds(), ConnectMs: got.Timing.Connect.Milliseconds(),
				TLSMs: got.Timing.TLS.Milliseconds(), FirstByteMs: got.Timing.FirstByte.Milliseconds(),
			},
		}, nil
	}
}

// keySet returns the JWKS that receivers verify asymmetric signatures with. A loaded configuration has no invalid key.
func (s *Service) keySet(current func() *policy.Config) func() []byte {
	return func() []byte {
		var keys []egress.SigningKey
		for _, text := range current().Signing.Keys {
			key, err := egress.ParseSigningKey(text.Reveal())
			if err != nil {
				s.cfg.Log.Error("cannot parse a signing key", slog.Any("error", err))
				continue
			}
			keys = append(keys, key)
		}
		return egress.JWKS(keys)
	}
}
