package execute

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"countersign/internal/deadline"
	"countersign/policy"
)

const (
	// heldGrace is how long after the approval a job leaves a call to the process that holds its request. That process
	// may have died.
	heldGrace = 5 * time.Second
	// heldSnooze is how soon the job checks again.
	heldSnooze = 500 * time.Millisecond
)

// leftToHolder reports whether a client is waiting for this call, at a process that will send it and stream the
// response. The query is skipped in a configuration where such requests are rare. The claim decides who sends, so a wrong
// result cannot send the call twice.
func (e *Executor) leftToHolder(ctx context.Context, id string) bool {
	if !slices.ContainsFunc(e.Policy().Upstreams, func(u policy.Upstream) bool { return u.Preset != "" || u.LateApproval == policy.LateSend }) {
		return false
	}
	held, err := e.store.Held(ctx, id, deadline.Of(heldGrace))
	if err != nil {
		e.Log.WarnContext(ctx, "cannot tell whether a client is waiting for a call", slog.String("ticket_id", id), slog.Any("error", err))
	}
	return held
}
