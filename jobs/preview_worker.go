package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/riverqueue/river"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/egress"
	"countersign/jobs/upstream"
	"countersign/policy"
	"countersign/policy/accesscall"
)

const (
	previewWorkers = 32
	// previewTimeout bounds the GET, and maxPreviewBytes its response.
	previewTimeout  = 10 * time.Second
	maxPreviewBytes = 256 << 10
	maxETag         = 1024
	// previewSnooze is the wait for a limit, or for the configuration that the ticket was submitted under. A process
	// waits for that configuration for at most previewReloadWait.
	previewSnooze     = time.Second
	previewReloadWait = 5 * time.Second
)

// preview is the worker of the preview job. It reads the object outside any transaction, and records the result. A
// preview that cannot be read is recorded as failed, so that people are still asked.
func (r *Runner) preview(ctx context.Context, args previewArgs) error {
	var unproven error
	t, err := r.store.AdvanceProven(ctx, tickets.Ref{ID: args.TicketID}, func(_ approvals.Ticket, why error, _ time.Time) (approvals.Transition, error) {
		unproven = why
		return approvals.Transition{}, nil
	})
	if err != nil || !t.AwaitsPreview() {
		return err
	}
	if unproven != nil { // the path may have been edited
		return fmt.Errorf("preview ticket %s: %w", t.ID, unproven)
	}
	if !r.store.Now().Before(t.WakeAt) {
		return r.fireTimer(ctx, t.ID, approvals.Ticket.Wake)
	}
	p, err := r.readPreview(ctx, t)
	if err != nil {
		return err
	}
	_, err = advance(ctx, r.store, t.ID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.RecordPreview(approvals.Actor{Kind: approvals.ActorWorker, Name: r.id, Via: "job"}, p, now)
	})
	return err
}

// readPreview applies the checks and limits of a call, and makes the GET. After an error, the job runs again.
func (r *Runner) readPreview(ctx context.Context, t approvals.Ticket) (approvals.Preview, error) {
	config := r.cfg.Policy()
	if config.Digest != t.Plan.PolicyDigest && r.store.Now().Sub(t.StageSince) < previewReloadWait {
		return approvals.Preview{}, river.JobSnooze(previewSnooze)
	}
	if why := r.previewObstacle(config, t); why != "" {
		return approvals.Preview{Error: why}, nil
	}
	place, err := r.executor.Admit(ctx, config, t.Call.Upstream, t.Caller)
	health := execution.Nothing
	defer func() { place.Release(health) }()
	switch full, isFull := errors.AsType[*execution.NoRoomError](err); {
	case errors.Is(err, accesscall.ErrBusy):
		return approvals.Preview{}, river.JobSnooze(previewSnooze)
	case isFull && full.Open:
		return approvals.Preview{Error: "the upstream's circuit breaker is open"}, nil
	case isFull:
		return approvals.Preview{}, river.JobSnooze(max(full.Wait, previewSnooze))
	case r.sender.Stopped(ctx) != nil:
		return approvals.Preview{Error: "calls to upstreams are halted"}, nil
	case err != nil:
		return approvals.Preview{}, err
	}
	u, _ := config.Upstream(t.Call.Upstream)
	u.Timeout, u.MaxResponseBytes, u.ResponseHeaders = min(u.Timeout, previewTimeout), maxPreviewBytes, []string{"Etag"}
	got := r.sender.Send(ctx, &upstream.Call{Upstream: u, Request: previewCall(t)})
	if got.ErrorClass == upstream.NoCredential {
		r.executor.LogFailure(ctx, slog.String("ticket_id", t.ID), u.Name, got)
		return approvals.Preview{Error: "the upstream's credential could not be read"}, ctx.Err()
	}
	if got.Kind == egress.Answered { // the preview's short timeout must not open the circuit breaker
		health = got.Health
	}
	return previewOf(config, t, got.Outcome), ctx.Err()
}

// previewObstacle says why the current configuration rules out a ticket's preview, or returns "".
func (r *Runner) previewObstacle(config *policy.Config, t approvals.Ticket) string {
	today := config.Today(t)
	u, _ := config.Upstream(t.Call.Upstream)
	switch {
	case u.Protocol == policy.ProtocolMCP:
		return "an MCP upstream has no objects to GET"
	case t.Plan.Preview.Path == "":
		return "servers may read the call's path in more than one way"
	case today.Rule != t.Plan.Rule || today.Preview == nil || today.Preview.Path != t.Plan.Preview.Path,
		slices.ContainsFunc(today.Redact, func(rule string) bool { return !slices.Contains(t.Plan.Redact, rule) }),
		!r.store.CompatibleUpstream(t.Plan.UpstreamDigest, u.Digest):
		return "the configuration changed after the call was submitted"
	}
	return ""
}

// previewCall returns the GET. It keeps the call's headers that may select a tenant or an API version, and drops those
// that describe the body, set a condition or shape the response.
func previewCall(t approvals.Ticket) approvals.Call {
	headers := slices.DeleteFunc(slices.Clone(t.Call.Headers), func(h approvals.Header) bool {
		name := strings.ToLower(h.Name)
		return strings.HasPrefix(name, "content-") || strings.HasPrefix(name, "if-") ||
			slices.Contains([]string{"accept", "digest", "idempotency-key", "prefer", "range"}, name)
	})
	headers = append(headers, approvals.Header{Name: "Accept", Value: "application/json"})
	return approvals.Call{Upstream: t.Call.Upstream, Method: http.MethodGet, Path: t.Plan.Preview.Path, Headers: headers}
}

// previewOf converts the result of the GET. An object that cannot be shown still has its ETag.
func previewOf(config *policy.Config, t approvals.Ticket, got egress.Outcome) (p approvals.Preview) {
	switch {
	case got.Kind != egress.Answered:
		return approvals.Preview{Error: "the upstream did not respond: " + got.ErrorClass}
	case got.Status != http.StatusOK:
		return approvals.FailedPreview(got.Status)
	case got.Truncated:
		p.Error = fmt.Sprintf("the response is incomplete or larger than %d KiB", maxPreviewBytes>>10)
	default:
		p = config.ReadPreview(t, got.Body)
	}
	etags := slices.DeleteFunc(got.Headers, func(h egress.Header) bool { return h.Name != "Etag" })
	if len(etags) == 1 && len(etags[0].Value) <= maxETag {
		p.ETag = etags[0].Value
	}
	return p
}
