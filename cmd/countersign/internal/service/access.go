package service

import (
	"context"
	"errors"

	"countersign/policy/accesscall"
)

// beginAccess lets the API make calls that have an access record and no ticket, and counts their outcomes. It returns nil
// without workers.
func (s *Service) beginAccess() accesscall.Begin {
	if !s.cfg.Workers {
		return nil
	}
	return func(ctx context.Context, r accesscall.Request) (accesscall.Call, error) {
		count := func(outcome string) { s.telemetry.AccessCall(r.Record.Upstream, r.Record.Rule, outcome) }
		call, err := s.runner.BeginAccess(ctx, r)
		if err != nil {
			count("refused")
			return call, err
		}
		return accesscall.Call{ID: call.ID, Send: func(ctx context.Context, sink accesscall.Sink) error {
			err := call.Send(ctx, sink)
			if errors.As(err, new(*accesscall.Failure)) {
				count("failed")
			} else {
				count("responded")
			}
			return err
		}}, nil
	}
}
