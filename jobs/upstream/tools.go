package upstream

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/internal/egress"
	"countersign/internal/mcp/mcpclient"
	"countersign/internal/mcp/toolcall"
	"countersign/jobs/upstream/credexec"
	"countersign/policy"
)

// catalogMaxAge is how long a list of tools is trusted for calls that need no approval. An approved call always asks
// the server again.
const catalogMaxAge = 10 * time.Second

// Tools returns the tools that an MCP server offers to a caller. If want is "", it asks the server. Otherwise it may
// return a cached list that has that tool. While calls are stopped, it returns the last known list.
func (s *Sender) Tools(ctx context.Context, u policy.Upstream, caller, want string) ([]toolcall.Tool, error) {
	server := s.mcp.Server(u.Digest, caller)
	if c := server.Since(s.cfg.Now().Add(-catalogMaxAge)); offers(c, want) {
		return c.Tools, nil
	}
	if err := s.Stopped(ctx); err != nil {
		if c := server.Latest(); c != nil && (want == "" || offers(c, want)) {
			return c.Tools, nil
		}
		return nil, err
	}
	call := &Call{Upstream: u, Caller: caller}
	got := s.Send(ctx, call)
	if got.Err == nil {
		return call.catalog.Tools, nil
	}
	if got.ErrorClass == NoCredential {
		s.cfg.Logger.ErrorContext(ctx, "cannot read the upstream's credential; check its credentials and auth settings",
			slog.String("upstream", u.Name), slog.Any("error", got.Err))
		got.Err = errors.New("its credential could not be read")
	}
	// A repeated call must find its ticket while the server is down. The definition is checked again before the send.
	if c := server.Latest(); offers(c, want) {
		return c.Tools, nil
	}
	return nil, got.Err
}

// Instructions returns an MCP server's instructions for models. If the server does not respond before ctx ends, it
// returns the last that are known, or "".
func (s *Sender) Instructions(ctx context.Context, u policy.Upstream, caller string) string {
	server := s.mcp.Server(u.Digest, caller)
	if server.Since(s.cfg.Now().Add(-catalogMaxAge)) == nil && s.Stopped(ctx) == nil {
		s.Send(ctx, &Call{Upstream: u, Caller: caller})
	}
	if c := server.Latest(); c != nil {
		return c.Instructions()
	}
	return ""
}

// CheckTools lists an MCP server's tools in a session of its own, as a call would. It runs the upstream's credential
// programs, and calls no tool.
func CheckTools(ctx context.Context, executor *egress.Executor, u policy.Upstream, now func() time.Time) (*mcpclient.Catalog, error) {
	credentials, err := credexec.New(credexec.Config{Now: now})
	if err != nil {
		return nil, err
	}
	s := New(Config{Executor: executor, Credentials: credentials, Now: now})
	up, err := s.withCredentials(ctx, &Call{Upstream: u})
	if err != nil {
		return nil, err
	}
	up.BaseURL = u.BaseURL // with its query
	catalog, err := s.mcp.Server(u.Digest, "").Refresh(ctx, up)
	if err == nil {
		catalog.Close(ctx, up)
	}
	return catalog, err
}

func offers(c *mcpclient.Catalog, tool string) bool {
	if c == nil {
		return false
	}
	_, found := toolcall.Find(c.Tools, tool)
	return found
}

// attemptTool lists an MCP server's tools if it must, checks the tool's definition and calls it.
func (s *Sender) attemptTool(ctx context.Context, c *Call, up egress.Upstream) Result {
	if c.catalog == nil {
		c.catalog = s.cachedCatalog(c)
	}
	if c.catalog == nil {
		if got := s.listTools(ctx, c, up); got.Err != nil || c.Request.Method == "" {
			return got
		}
	}
	tool, err := submittedTool(c.catalog, c.Request)
	if err != nil {
		return unsent(ToolChanged, err)
	}
	got := c.catalog.Call(ctx, up, tool, c.request(), c.beforeSend)
	return Result{Outcome: got.Outcome, Health: healthOf(got.Outcome), ToolFailure: got.Failure, toolSink: c.Sink}
}

// ToolMayHaveActed reports whether a call's tool has failed after it may have done a part of its work. A tool that its
// server marks as read-only has no such work.
func (c *Call) ToolMayHaveActed(got Result) bool {
	reply := mcpclient.Result{Outcome: got.Outcome, Failure: got.ToolFailure}
	return c.catalog != nil && reply.FailedAfterStart() && !toolcall.Reads(c.catalog.Tools, c.Request.Path)
}

// ToolDeniesSuccess reports whether a tool that is not read-only says in its result that it has failed.
func (c *Call) ToolDeniesSuccess(got Result) bool {
	return c.catalog != nil && !toolcall.Reads(c.catalog.Tools, c.Request.Path) && mcpclient.DeniesSuccess(got.Body)
}

// listTools does the handshake if it is needed, and sets c.catalog. The Status of a failure is that of the listing.
func (s *Sender) listTools(ctx context.Context, c *Call, up egress.Upstream) Result {
	c.Conn.Close() // a server may handle one connection at a time; the call opens it again
	server := s.mcp.Server(c.Upstream.Digest, c.Caller)
	before := server.Latest()
	up.BaseURL = c.Upstream.BaseURL // with its query
	var err error
	c.catalog, err = server.Refresh(ctx, up)
	if err == nil && len(c.catalog.Warnings) > 0 && (before == nil || !slices.Equal(before.Warnings, c.catalog.Warnings)) {
		s.cfg.Logger.WarnContext(ctx, "some tools of an MCP server are not offered; countersign doctor lists them all",
			slog.String("upstream", up.Name), slog.Int("count", len(c.catalog.Warnings)), slog.String("first", c.catalog.Warnings[0]))
	}
	got := unsent(ToolsUnlisted, err)
	if failed, ok := errors.AsType[*mcpclient.Error](err); ok {
		s.cfg.Logger.WarnContext(ctx, "cannot list the tools of an MCP server; check its base_url and credentials",
			slog.String("upstream", up.Name), slog.Any("error", errors.Join(err, failed.Outcome.Err)))
		got.Status, got.Health = failed.Outcome.Status, healthOf(failed.Outcome)
	}
	return got
}

// cachedCatalog returns a recent list of tools that the call may rely on, or nil.
func (s *Sender) cachedCatalog(c *Call) *mcpclient.Catalog {
	catalog := s.mcp.Server(c.Upstream.Digest, c.Caller).Since(s.cfg.Now().Add(-catalogMaxAge))
	if catalog == nil || !c.CachedTools {
		return nil
	}
	if _, err := submittedTool(catalog, c.Request); err != nil {
		return nil
	}
	return catalog
}

// submittedTool returns the call's tool, if its definition is the one that the call was submitted for.
func submittedTool(c *mcpclient.Catalog, call approvals.Call) (toolcall.Tool, error) {
	tool, found := toolcall.Find(c.Tools, toolcall.Name(call))
	switch {
	case !found:
		return tool, errors.New("the MCP server removed the tool after the call was submitted")
	case tool.Digest != toolcall.Definition(call) && tool.ExactDigest != toolcall.Definition(call):
		return tool, errors.New("the MCP server changed the tool's definition after the call was submitted")
	}
	return tool, nil
}
