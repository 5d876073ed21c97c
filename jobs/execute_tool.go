package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"countersign/approvals"
	"countersign/egress"
	"countersign/internal/mcpclient"
	"countersign/internal/toolcall"
	"countersign/policy"
)

// catalogMaxAge is how long a list of tools is trusted for calls that need no approval. An approved call always asks
// the server again.
const catalogMaxAge = 10 * time.Second

// ListTools returns the tools that an upstream with protocol mcp offers to a caller. If want is "", it asks the server.
// Otherwise it may return a cached list that has that tool. It works without Start.
func (r *Runner) ListTools(ctx context.Context, upstream, caller, want string) ([]toolcall.Tool, error) {
	x := &execution{r: r}
	var known bool
	if x.upstream, known = r.cfg.Policy().Upstream(upstream); !known || x.upstream.Protocol != policy.ProtocolMCP {
		return nil, errors.New("the upstream is not an MCP server")
	}
	server := r.mcp.Server(x.upstream.Digest, caller)
	if c := server.Since(r.cfg.Now().Add(-catalogMaxAge)); offers(c, want) {
		return c.Tools, nil
	}
	c, err := x.fetchCatalog(ctx, server)
	if err == nil {
		return c.Tools, nil
	}
	// A repeated call must find its ticket while the server is down. The definition is checked again before the send.
	if c := server.Latest(); offers(c, want) {
		return c.Tools, nil
	}
	return nil, err
}

func offers(c *mcpclient.Catalog, tool string) bool {
	if c == nil {
		return false
	}
	_, found := toolcall.Find(c.Tools, tool)
	return found
}

func (x *execution) fetchCatalog(ctx context.Context, server *mcpclient.Server) (*mcpclient.Catalog, error) {
	up, err := x.upstreamFor(ctx, approvals.Ticket{})
	if err != nil {
		x.r.log.ErrorContext(ctx, "cannot read the upstream's credential; check its credentials and auth settings",
			slog.String("upstream", x.upstream.Name), slog.Any("error", err))
		return nil, errors.New("its credential could not be read")
	}
	return x.refreshCatalog(ctx, server, up)
}

// refreshCatalog does the handshake if it is needed, and lists the tools.
func (x *execution) refreshCatalog(ctx context.Context, server *mcpclient.Server, up egress.Upstream) (*mcpclient.Catalog, error) {
	c, err := server.Refresh(ctx, up)
	if failed, ok := errors.AsType[*mcpclient.Error](err); ok {
		x.r.log.WarnContext(ctx, "cannot list the tools of an MCP server; check its base_url and credentials",
			slog.String("upstream", x.upstream.Name), slog.Any("error", errors.Join(err, failed.Outcome.Err)))
		x.verdict = verdictOf(failed.Outcome)
		if failed.Outcome.Status == http.StatusUnauthorized || failed.Outcome.Status == http.StatusForbidden {
			x.credentialsRefused()
		}
	}
	return c, err
}

// needsHandshake reports whether an MCP server must be asked for its tools before the ticket's send intent. If not, it
// keeps the cached catalog for the call.
func (x *execution) needsHandshake(t approvals.Ticket) bool {
	if x.catalog = nil; x.upstream.Protocol != policy.ProtocolMCP {
		return false
	}
	c := x.r.mcp.Server(x.upstream.Digest, t.Caller).Since(x.r.cfg.Now().Add(-catalogMaxAge))
	if c == nil || t.Plan.Action != approvals.ActionAllow {
		return true
	}
	if _, err := approvedTool(c, t.Call); err != nil {
		return true
	}
	x.catalog = c
	return false
}

// approvedTool returns the call's tool, if its definition is the one that the call was submitted for.
func approvedTool(c *mcpclient.Catalog, call approvals.Call) (toolcall.Tool, error) {
	tool, found := toolcall.Find(c.Tools, toolcall.Name(call))
	switch {
	case !found:
		return tool, errors.New("the MCP server removed the tool after the call was submitted")
	case tool.Digest != toolcall.Definition(call):
		return tool, errors.New("the MCP server changed the tool's definition after the call was submitted")
	}
	return tool, nil
}

// callTool is call for an upstream with protocol mcp. The handshake and the check of the tool's definition come before
// the send intent. It retries only what provably was not sent.
func (x *execution) callTool(ctx context.Context, t approvals.Ticket) approvals.Outcome {
	for try := 1; ; try++ {
		last := try == dialAttempts || x.unreachable != nil || ctx.Err() != nil
		if outcome, done := x.tryTool(ctx, t, last); done {
			return outcome
		}
		sleep(ctx, time.Second<<(try-1))
	}
}

// tryTool makes one attempt. It returns false if nothing was sent and another attempt may help.
func (x *execution) tryTool(ctx context.Context, t approvals.Ticket, last bool) (outcome approvals.Outcome, done bool) {
	up, err := x.upstreamFor(ctx, t)
	if err != nil && last {
		return x.failNoCredential(ctx, err), true
	}
	if err == nil && x.catalog == nil {
		x.conn.Close() // a server may handle one connection at a time; the call opens it again
		x.catalog, err = x.refreshCatalog(ctx, x.r.mcp.Server(x.upstream.Digest, t.Caller), up)
	}
	if err != nil && last {
		return x.failUnsent(ctx, "upstream_unreachable", fmt.Sprintf("the MCP server's tools could not be listed (%v); the call was not sent", err)), true
	}
	if err != nil {
		return outcome, false
	}
	tool, err := approvedTool(x.catalog, t.Call)
	if err != nil {
		return x.failUnsent(ctx, "tool_changed", err.Error()+"; nothing was sent"), true
	}
	got := x.catalog.Call(ctx, up, tool, x.requestOf(t.Call), func(*http.Request) error { return x.beforeSend(ctx) })
	switch {
	case got.ErrorClass == egress.ErrorInvalid:
		return x.failInvalidRequest(ctx, got.Outcome), true
	case got.Kind == egress.NotSent && x.begun && !last:
		return outcome, false
	}
	if outcome = x.ended(ctx, got.Outcome); got.Failure != "" {
		outcome.Problem.Detail = got.Failure
	}
	return outcome, true
}

// passOnResult gives a tool's recorded result to the sink of a direct call. A result cannot be streamed, because only
// the whole of it says whether the call succeeded.
func (x *execution) passOnResult(outcome approvals.Outcome) error {
	result := outcome.Result
	if x.sink == nil || x.upstream.Protocol != policy.ProtocolMCP || result == nil || result.Truncated {
		return nil
	}
	if _, err := x.sink.Head(result.Status, result.Headers, result.Size).Write(result.Body); err != nil {
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return nil
}
