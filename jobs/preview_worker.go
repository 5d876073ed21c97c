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
	"countersign/audit"
	"countersign/db"
	"countersign/egress"
	"countersign/internal/accesscall"
	"countersign/policy"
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
	t, err := r.cfg.Store.AdvanceProven(ctx, db.Ref{ID: args.TicketID}, func(_ approvals.Ticket, why error, _ time.Time) (approvals.Transition, error) {
		unproven = why
		return approvals.Transition{}, nil
	})
	if err != nil || !t.AwaitsPreview() {
		return err
	}
	if unproven != nil { // the path may have been edited
		return fmt.Errorf("preview ticket %s: %w", t.ID, unproven)
	}
	if !r.cfg.Store.Now().Before(t.WakeAt) {
		_, err := advance(ctx, r.cfg.Store, t.ID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.Wake(r.cfg.Policy().Directory(), now)
		})
		return err
	}
	p, err := r.readPreview(ctx, t)
	if err != nil {
		return err
	}
	_, err = advance(ctx, r.cfg.Store, t.ID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.RecordPreview(approvals.Actor{Kind: approvals.ActorWorker, Name: r.id, Via: "job"}, p, now)
	})
	return err
}

// readPreview applies the checks and limits of a call, and makes the GET. After an error, the job runs again.
func (r *Runner) readPreview(ctx context.Context, t approvals.Ticket) (approvals.Preview, error) {
	config := r.cfg.Policy()
	if config.Digest != t.Plan.PolicyDigest && r.cfg.Store.Now().Sub(t.StageSince) < previewReloadWait {
		return approvals.Preview{}, river.JobSnooze(previewSnooze)
	}
	if why := r.previewObstacle(config, t); why != "" {
		return approvals.Preview{Error: why}, nil
	}
	stopped, stop := context.WithCancel(context.WithoutCancel(ctx))
	leave, ok := r.directCalls.enter(stop, maxAccessCalls)
	if !ok {
		stop()
		return approvals.Preview{}, river.JobSnooze(previewSnooze)
	}
	request := accesscall.Request{Config: config, Call: previewCall(t), Record: audit.AccessRecord{Caller: t.Caller, Upstream: t.Call.Upstream}}
	slot, verdict := &accessCall{r: r, request: request, stopped: stopped, leave: func() { leave(); stop() }}, db.Nothing
	defer func() { slot.release(verdict) }() //nolint:contextcheck // the slot is freed even if the job is cancelled
	err := slot.admit(ctx)
	switch full, isFull := errors.AsType[*db.NoRoomError](err); {
	case isFull && full.Open:
		return approvals.Preview{Error: "the upstream's circuit breaker is open"}, nil
	case isFull:
		return approvals.Preview{}, river.JobSnooze(max(full.Wait, previewSnooze))
	case r.callsHalted(ctx) || r.cfg.Store.Hold() != "":
		return approvals.Preview{Error: "calls to upstreams are halted"}, nil
	case err != nil:
		return approvals.Preview{}, err
	}
	got, err := r.sendPreview(ctx, config, request.Call)
	if err != nil {
		r.log.ErrorContext(ctx, "cannot read the upstream's credential for a preview", slog.String("ticket_id", t.ID), slog.Any("error", err))
		return approvals.Preview{Error: "the upstream's credential could not be read"}, ctx.Err()
	}
	if got.Kind == egress.Answered { // the preview's short timeout must not open the circuit breaker
		verdict = verdictOf(got)
	}
	return previewOf(config, t, got), ctx.Err()
}

// previewObstacle says why the current configuration rules out a ticket's preview, or returns "".
func (r *Runner) previewObstacle(config *policy.Config, t approvals.Ticket) string {
	today := config.Today(t)
	upstream, _ := config.Upstream(t.Call.Upstream)
	switch {
	case upstream.Protocol == policy.ProtocolMCP:
		return "an MCP upstream has no objects to GET"
	case t.Plan.Preview.Path == "":
		return "servers may read the call's path in more than one way"
	case today.Rule != t.Plan.Rule || today.Preview == nil || today.Preview.Path != t.Plan.Preview.Path,
		slices.ContainsFunc(today.Redact, func(rule string) bool { return !slices.Contains(t.Plan.Redact, rule) }),
		!r.cfg.Store.CompatibleUpstream(t.Plan.UpstreamDigest, upstream.Digest):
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

// sendPreview makes the GET. It returns an error if the upstream's credential cannot be read.
func (r *Runner) sendPreview(ctx context.Context, config *policy.Config, call approvals.Call) (egress.Outcome, error) {
	x := &execution{r: r, config: config}
	x.upstream, _ = config.Upstream(call.Upstream)
	up, err := x.upstreamFor(ctx, approvals.Ticket{Call: call})
	if err != nil {
		return egress.Outcome{}, err
	}
	up.Timeout, up.MaxResponseBytes, up.ResponseHeaders = min(up.Timeout, previewTimeout), maxPreviewBytes, []string{"Etag"}
	got := r.cfg.Executor.Do(ctx, up, x.requestOf(call), nil)
	if got.Status == http.StatusUnauthorized || got.Status == http.StatusForbidden {
		x.credentialsRefused()
	}
	return got, nil
}

// previewOf converts the result of the GET. An object that cannot be shown still has its ETag.
func previewOf(config *policy.Config, t approvals.Ticket, got egress.Outcome) (p approvals.Preview) {
	switch {
	case got.Kind != egress.Answered:
		return approvals.Preview{Error: "the upstream did not respond: " + got.ErrorClass}
	case got.Status != http.StatusOK:
		return approvals.Preview{Error: fmt.Sprintf("the upstream responded with %d", got.Status)}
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

// withIfMatch returns a ticket's call with the If-Match that its preview adds, if any.
func withIfMatch(t approvals.Ticket) approvals.Call {
	call := t.Call
	if etag := t.AddedIfMatch(); etag != "" {
		call.Headers = append(slices.Clone(call.Headers), approvals.Header{Name: "If-Match", Value: etag})
	}
	return call
}

// explainChanged explains a 412 to the If-Match that the preview added. If an earlier attempt got no response, that
// attempt may be what changed the object, so the outcome stays unknown.
func (x *execution) explainChanged(t approvals.Ticket, out approvals.Outcome) approvals.Outcome {
	switch {
	case out.Success || out.Result == nil || out.Result.Status != http.StatusPreconditionFailed || t.AddedIfMatch() == "":
	case x.earlierIntent.IsZero():
		out.Problem.Detail = "the object changed after the approvers saw it, so the upstream refused the call (412); submit it again"
	default:
		return approvals.Outcome{Kind: approvals.Unknown, Problem: &approvals.Problem{
			Code: "no_answer", Detail: "an attempt got no response, and the object changed before the next one (412); the call may have happened",
		}}
	}
	return out
}
