package execute

import (
	"context"
	"errors"
	"net/http"
	"time"

	"countersign/approvals"
	"countersign/internal/mcp/mcpclient"
	"countersign/internal/mcp/toolcall"
	"countersign/jobs/upstream"
	"countersign/policy"
)

// An approved call outlasts a failing credential, and an MCP server that cannot list its tools. The first attempt does
// that work after its claim, as always, so the audit trail shows why a program ran. If it fails, the claim is released.
// Later attempts check before they claim, so a long outage adds no events.

// outageOf says what kept a call from being sent, if waiting may help. Otherwise it returns "".
func outageOf(t approvals.Ticket, got upstream.Result) string {
	switch {
	case got.ErrorClass == upstream.NoCredential:
		return "the upstream's credential could not be read"
	case got.ErrorClass == upstream.ToolsUnlisted && listingMayRecover(t, got.Err):
		return "the MCP server's tools could not be listed"
	}
	return ""
}

// listingMayRecover reports whether a call waits for an MCP server that has failed to list its tools.
func listingMayRecover(t approvals.Ticket, err error) bool {
	if failed, ok := errors.AsType[*mcpclient.Error](err); ok && failed.Outcome.Status == http.StatusUnauthorized {
		return t.Plan.RetriesOn(http.StatusUnauthorized)
	}
	return !errors.Is(err, toolcall.ErrPermanent)
}

// outlastsOutage reports whether a ticket's call waits for an upstream that fails.
func (x *Execution) outlastsOutage(t approvals.Ticket) bool {
	return x.e.Sender.OutlastsOutage(x.e.Policy(), t)
}

// mayAwaitOutage reports whether a ticket's call can still wait for the end of an outage.
func (x *Execution) mayAwaitOutage(t approvals.Ticket, now time.Time) bool {
	return t.AwaitsSend() && x.outlastsOutage(t) && untilFinalAttempt(t, now) > 0
}

// checkOutage postpones a call that was claimed before, while its outage lasts.
func (x *Execution) checkOutage(ctx context.Context, t approvals.Ticket) error {
	now := x.e.store.Now()
	if t.Epoch == 0 || !due(t, now) || !x.mayAwaitOutage(t, now) {
		return nil
	}
	u, ok := x.e.Policy().Upstream(t.Call.Upstream)
	if !ok || !x.e.store.CompatibleUpstream(t.Plan.UpstreamDigest, u.Digest) {
		return nil // the claim refuses the call
	}
	if stopped := x.e.Sender.Stopped(ctx); stopped != nil {
		return nil //nolint:nilerr // the claim reports the stop, and no program may run during one
	}
	postpone := func(reason approvals.Delay, cause error) error {
		return &postponement{reason: reason, cause: cause, limit: max(untilFinalAttempt(t, x.e.store.Now()), time.Millisecond), offer: true}
	}
	if err := x.e.Sender.CheckCredentials(ctx, u); err != nil {
		return postpone(approvals.DelayCredential, err)
	}
	if u.Protocol != policy.ProtocolMCP {
		return nil
	}
	if _, err := x.e.Sender.Tools(ctx, u, t.Caller, ""); err != nil && listingMayRecover(t, err) {
		return postpone(approvals.DelayTools, err)
	}
	return nil
}

// metOutage reports whether a claimed call has met an outage, and is to be tried again later.
func (x *Execution) metOutage() bool {
	return outageOf(x.ticket, x.got) != "" && x.mayAwaitOutage(x.ticket, x.e.store.Now())
}
