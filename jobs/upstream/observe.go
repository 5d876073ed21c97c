package upstream

import (
	"context"
	"net/http"
	"time"

	"countersign/approvals"
	"countersign/internal/call/preset"
	"countersign/internal/egress"
	"countersign/internal/incident"
)

// observe returns what an attempt has shown about its upstream, or nil if it has shown nothing.
func (s *Sender) observe(ctx context.Context, c *Call, got Result, began time.Time) *incident.Observation {
	seen := &incident.Observation{
		Upstream: c.Upstream.Name, Began: began, At: s.store.Now(), Path: incident.PathOf(c.Request.Method, c.Request.Path),
		Success: got.Success, Status: got.Status, Cause: causeOf(got.Status), Unsent: got.Kind == egress.NotSent,
	}
	switch class := got.ErrorClass; {
	case class == egress.ErrorInvalid, class == egress.ErrorRefused, class == egress.ErrorCanceled, got.Kind != egress.Answered && ctx.Err() != nil:
		return nil
	case class == ToolsUnlisted:
		seen.Path, seen.Success = incident.PathOf("", ""), got.Err == nil
		seen.Conclusive = seen.Cause == incident.Rejected
		if got.Err != nil && seen.Cause == "" {
			seen.Cause = incident.NoTools
		}
	case class == NoCredential:
		seen.Cause = incident.NoCredential
	case class == ToolChanged:
		seen.Cause = incident.ToolChanged
	case got.Kind == egress.NotSent:
		seen.Cause = incident.Unreachable
	case got.Kind != egress.Answered:
		seen.Cause = incident.NoResponse
	case got.Success:
		seen.Cause = ""
	case rejectsCredential(ctx, c, got):
		seen.Cause, seen.Conclusive = incident.Rejected, true // the code names the credential
	}
	return seen
}

// causeOf returns "" for a status that concerns only its call.
func causeOf(status int) incident.Cause {
	switch {
	case status == http.StatusUnauthorized:
		return incident.Rejected
	case status == http.StatusForbidden:
		return incident.Forbidden
	case status == http.StatusTooManyRequests:
		return incident.RateLimited
	case status >= http.StatusInternalServerError:
		return incident.ServerError
	}
	return ""
}

// rejectsCredential reports whether a response has an API's own sign of a bad credential.
func rejectsCredential(ctx context.Context, c *Call, got Result) bool {
	api := c.Upstream.Preset
	if c.Upstream.Auth != nil && c.Upstream.Auth.AWS != nil { // an upstream that no SDK calls needs no preset
		api = "aws"
	}
	if !preset.MayRejectCredential(api, got.Status) {
		return false
	}
	body, _ := got.DecodedBody(ctx, preset.MaxThrottledBody)
	return preset.RejectsCredential(approvals.Result{Headers: Headers(got.AllHeaders), Body: body[:min(len(body), preset.MaxThrottledBody)]})
}

// remember remembers an observation. An approved call commits its own with its ticket, unless it got no further than a listing of tools.
func (s *Sender) remember(c *Call, seen *incident.Observation) {
	if seen != nil && (!c.Approved || seen.Conclusive && seen.Unsent) {
		s.store.Observe(*seen)
	} else if seen != nil && seen.Cause == "" { // only the ticket knows whether it is a success
		s.store.NoteResponse(seen.Upstream, seen.Began)
	}
}
