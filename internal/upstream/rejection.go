package upstream

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/preset"
	"countersign/internal/deadline"
)

// noteTimeout bounds the record of a rejection.
const noteTimeout = 2 * time.Second

// noteResponse tells the store whether the upstream has rejected its credential. began is when the call began, because a
// response says nothing about a later time.
func (s *Sender) noteResponse(ctx context.Context, c *Call, got Result, began time.Time) {
	listing := got.ErrorClass == ToolsUnlisted
	rejected, known := got.Status == http.StatusUnauthorized, got.Status != 0 || listing && got.Err == nil
	conclusive := c.Approved || listing
	if preset.MayRejectCredential(c.Upstream.Preset, got.Status) {
		body, _ := got.DecodedBody(ctx, preset.MaxThrottledBody)
		rejected, known = preset.RejectsCredential(approvals.Result{Headers: Headers(got.AllHeaders), Body: body[:min(len(body), preset.MaxThrottledBody)]})
		conclusive = true // the code names the credential
	}
	if !rejected {
		if known {
			s.cfg.Store.NoteResponse(c.Upstream.Name, began)
		}
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(noteTimeout))
	defer cancel()
	rejection := db.Rejection{Upstream: c.Upstream.Name, Path: c.Request.Path, Conclusive: conclusive, At: began}
	if err := s.cfg.Store.NoteRejection(ctx, rejection); err != nil {
		s.cfg.Logger.WarnContext(ctx, "cannot record that an upstream rejected its credential", slog.String("upstream", c.Upstream.Name), slog.Any("error", err))
	}
}
