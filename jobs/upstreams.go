package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"countersign/internal/egress"
	"countersign/internal/mcp/toolcall"
	"countersign/jobs/upstream"
	"countersign/policy"
)

// CheckUpstreams reports every upstream of a configuration that cannot be called, because of its egress settings or its
// certificates. Without this check, the mistake would first show when an approved call fails. It runs no credential
// programs.
func CheckUpstreams(config *policy.Config) error {
	var errs []error
	for _, u := range config.Upstreams {
		if err := upstream.Check(u); err != nil {
			errs = append(errs, fmt.Errorf("upstream %q: %w", u.Name, err))
		}
	}
	return errors.Join(errs...)
}

// CheckSignIn fetches a token for an upstream, as a call would. It does not make a call.
func CheckSignIn(ctx context.Context, executor *egress.Executor, u policy.Upstream, now func() time.Time) error {
	return upstream.CheckSignIn(ctx, executor, u, now)
}

// ListTools returns the tools that an upstream with protocol mcp offers to a caller. If want is "", it asks the server.
// Otherwise it may return a cached list that has that tool. It works without Start.
func (r *Runner) ListTools(ctx context.Context, upstream, caller, want string) ([]toolcall.Tool, error) {
	u, known := r.cfg.Policy().Upstream(upstream)
	if !known || u.Protocol != policy.ProtocolMCP {
		return nil, errors.New("the upstream is not an MCP server")
	}
	return r.sender.Tools(ctx, u, caller, want)
}

// ToolInstructions returns the instructions for models of an upstream with protocol mcp, or "". It works without Start.
func (r *Runner) ToolInstructions(ctx context.Context, upstream, caller string) string {
	u, known := r.cfg.Policy().Upstream(upstream)
	if !known || u.Protocol != policy.ProtocolMCP {
		return ""
	}
	return r.sender.Instructions(ctx, u, caller)
}
