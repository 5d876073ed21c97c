package execute

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
	"countersign/approvals/outcome"
	"countersign/internal/call/preset"
	"countersign/internal/egress"
	"countersign/jobs/upstream"
)

// unsendable returns the problem of a call that failed for a reason other than its connection, or nil.
func unsendable(got upstream.Result) *approvals.Problem {
	switch got.ErrorClass {
	case egress.ErrorInvalid:
		return approvals.NewProblem(outcome.RequestInvalid, "the request is not valid HTTP or the upstream's settings forbid it; nothing was sent")
	case upstream.NoCredential:
		return approvals.NewProblem(outcome.NoCredential, "the upstream's credential could not be read; nothing was sent")
	case upstream.ToolsUnlisted:
		return approvals.NewProblem(outcome.Unreachable, fmt.Sprintf("the MCP server's tools could not be listed (%v); the call was not sent", got.Err))
	case upstream.ToolChanged:
		return approvals.NewProblem(outcome.ToolChanged, got.Err.Error()+"; nothing was sent")
	}
	return nil
}

// outcomeOf converts the result of a call to the outcome of its attempt.
func (x *Execution) outcomeOf(ctx context.Context, got upstream.Result) approvals.Outcome {
	failed := func(kind approvals.OutcomeKind, cause outcome.Cause, detail string) approvals.Outcome {
		return approvals.Outcome{Kind: kind, Problem: approvals.NewProblem(cause, detail)}
	}
	changed := got.Status == http.StatusPreconditionFailed && !got.Success && x.ticket.AddedIfMatch() != ""
	noResponse := "the request was sent but no response arrived; the call may have happened (" + got.ErrorClass + ")"
	switch p := unsendable(got); {
	case p != nil:
		return failed(approvals.NotSent, p.Cause, p.Detail)
	case got.Kind == egress.NotSent && x.unreachable != nil && x.call.Approved:
		return failed(approvals.NotSent, outcome.Unreachable, "the upstream could not be reached before the execution deadline; nothing was sent ("+got.ErrorClass+")")
	case got.Kind == egress.NotSent:
		return failed(approvals.NotSent, outcome.Unreachable, "the upstream could not be reached; nothing was sent ("+got.ErrorClass+")")
	case got.Kind != egress.Answered && got.ErrorClass == egress.ErrorTimeout:
		return failed(approvals.Unknown, outcome.Timeout, noResponse)
	case got.Kind != egress.Answered:
		return failed(approvals.Unknown, outcome.NoResponse, noResponse)
	}
	out := approvals.Outcome{Kind: approvals.Answered, Success: got.Success, Result: &approvals.Result{
		ResultSummary: approvals.ResultSummary{
			Status: got.Status, Size: got.Size, Digest: hexDigest(got.Digest), Truncated: got.Truncated,
			DurationMS: got.Duration.Milliseconds(), ExecutedAt: x.e.Now().UTC().Truncate(time.Microsecond),
		},
		Headers: upstream.Headers(got.Headers), Body: got.Body,
	}}
	response := x.fullResponse(ctx, got)
	out.Result.Report = x.e.Policy().ResponseValues(x.ticket, response)
	out = x.withRetryAdvice(out, got, response)
	cause, detail := outcome.Status, outcome.Answered(got.Status)
	if got.ToolFailure != "" {
		cause, detail = outcome.UpstreamError, got.ToolFailure
	}
	switch {
	case out.Throttled:
		out.Success = false
		cause, detail = outcome.UpstreamError, detail+", and reported "+preset.DescribeThrottling(response)
	case got.Success:
		failure, inconclusive := x.call.Upstream.CheckResponse(x.ticket, response)
		hasCondition := x.ticket.Plan.SuccessWhen != "" || x.call.Upstream.SuccessWhen != ""
		if !hasCondition && x.call.ToolDeniesSuccess(got) {
			failure, inconclusive = "the tool's result says that it did not succeed", true
		}
		out.Success, out.Inconclusive = failure == "", inconclusive
		cause, detail = outcome.DespiteStatus, detail+outcome.But+failure
		if out.Success && preset.StreamBrokeOff(x.call.Upstream.Preset, x.ticket.Call, response) {
			out.Result.Truncated = true
		}
	case x.call.ToolMayHaveActed(got), got.ToolFailure == "" && mayConfirmWrite(x.ticket.Call.Method, got.Status):
		out.Inconclusive = true
	case preset.RefusalMayHideEffect(x.ticket.Call, response):
		// After such an attempt of its own, the ticket is in doubt anyway, and a further attempt may get the outcome.
		out.Inconclusive = !x.ticket.ReachedUpstreamBefore() && !x.config.Reads(x.ticket.Call)
	}
	if x.ownRejection(got) {
		out.Final = true
		cause, detail = outcome.UpstreamError, detail+" again, although it accepts the credential for other calls"
	}
	if changed {
		cause, detail = outcome.UpstreamError, "the object changed after the approvers saw it, so the upstream refused the call (412); submit it again"
	}
	if !out.Success {
		out.Problem = approvals.NewProblem(cause, detail)
	}
	return out
}

// mayConfirmWrite reports whether a status that is not listed under success may still mean that a write was done. Many
// servers confirm one with a redirect to its result.
func mayConfirmWrite(method string, status int) bool {
	return !httpmethod.Reads(method) && (status/100 == 2 || status == http.StatusFound || status == http.StatusSeeOther)
}

// fullResponse returns a response as conditions and presets read it, with every header and a decoded body. It is never
// stored. A shutdown does not stop the decoding, because that would put a known outcome in doubt.
func (x *Execution) fullResponse(ctx context.Context, got upstream.Result) approvals.Result {
	body, complete := got.DecodedBody(context.WithoutCancel(ctx), x.call.Upstream.MaxResponseBytes)
	return approvals.Result{
		ResultSummary: approvals.ResultSummary{Status: got.Status, Size: max(got.Size, int64(len(body))), Truncated: !complete},
		Headers:       upstream.Headers(got.AllHeaders), Body: body,
	}
}

// hexDigest converts an RFC 9530 content digest to hex, the form of all stored digests.
func hexDigest(field string) string {
	raw, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(strings.TrimPrefix(field, "sha-256=:"), ":"))
	if err != nil {
		return field
	}
	return hex.EncodeToString(raw)
}

// LogFailure logs a call that got no complete response. id names its ticket or its access record.
func (e *Executor) LogFailure(ctx context.Context, id slog.Attr, name string, got upstream.Result) {
	attrs := []slog.Attr{id, slog.String("upstream", name), slog.String("outcome", string(got.Kind)), slog.String("class", got.ErrorClass), slog.Any("error", got.Err)}
	switch {
	case got.ErrorClass == upstream.NoCredential:
		e.Log.LogAttrs(ctx, slog.LevelError, "cannot read the upstream's credential; check its credentials and auth settings", attrs...)
	case got.Err != nil:
		e.Log.LogAttrs(ctx, slog.LevelWarn, "upstream call failed", attrs...)
	}
}

// logErrorResponse logs a response that is no success, if the call outlasts an outage.
func (x *Execution) logErrorResponse(ctx context.Context, o approvals.Outcome) {
	if o.Result != nil && !o.Success && x.call.Approved {
		x.e.Log.WarnContext(ctx, "an attempt of an approved call failed", slog.String("ticket_id", x.id), slog.String("upstream", x.call.Upstream.Name),
			slog.String("code", strconv.Itoa(o.Result.Status)))
	}
}
