// Package upstream sends calls to the APIs behind the gate. Tickets, tool calls, tool listings, access records and
// previews all go through [Sender.Send].
//
// The package owns the credentials, the retries, the limits and the circuit breaker's health. Package egress below it
// makes one guarded HTTP exchange. Package execute above it decides whether a call may be sent, and records the outcome.
package upstream

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/execution"
	"countersign/internal/call/preset"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/egress"
	"countersign/internal/incident"
	"countersign/internal/lru"
	"countersign/internal/mcp/mcpclient"
	"countersign/jobs/upstream/credexec"
	"countersign/jobs/upstream/upstreamauth"
	"countersign/policy"
	"countersign/policy/accesscall"
)

// Error classes of a call that was not sent, in addition to those of package egress.
const (
	// NoCredential means that the upstream's credential could not be read.
	NoCredential = accesscall.NoCredential
	// ToolsUnlisted means that an MCP server did not list its tools.
	ToolsUnlisted = "tools_unlisted"
	// ToolChanged means that an MCP server changed or removed the tool after the call was submitted.
	ToolChanged = "tool_changed"
)

// Config configures a Sender. All fields are required.
type Config struct {
	Executor    *egress.Executor
	Credentials *credexec.Source
	Store       *db.Store
	// Worker identifies this process in the slots that it takes.
	Worker string
	Now    func() time.Time
	Logger *slog.Logger
}

// Sender sends calls. It is safe for concurrent use.
type Sender struct {
	cfg   Config
	store *db.Store
	auth  *upstreamauth.Source
	mcp   *mcpclient.Client
	tls   lru.Cache[tlsKey, TLS]
	// accepted has the last success of an approved call, by upstream.
	accepted sync.Map
}

// New returns a Sender.
func New(c Config) *Sender {
	return &Sender{cfg: c, store: c.Store, auth: upstreamauth.New(c.Executor, c.Now), mcp: mcpclient.New(c.Executor, c.Now), tls: lru.New[tlsKey, TLS](tlsCacheSize)}
}

// Call is a request to an upstream, and how to send it. Only Upstream and Request are required.
type Call struct {
	// Upstream is a copy, so a caller may lower its timeout or its response limit.
	Upstream policy.Upstream
	// Request is sent with all its headers: they were checked at submit. For an MCP server it is a tool call, or the zero
	// value to list the tools.
	Request approvals.Call
	// Caller selects the session of an MCP server. CachedTools lets a tool call rely on a recent list of tools.
	Caller      string
	CachedTools bool
	// Approved means that the call outlasts an outage; see [Sender.OutlastsOutage]. Its ticket then commits [Result.Observation].
	Approved bool
	// Success replaces the upstream's successful statuses.
	Success []approvals.StatusRange
	// IdempotencyKey, KeyHeader, Receipt, Conn, Reuse, Sized and StreamEnd are as in [egress.Request].
	IdempotencyKey string
	KeyHeader      string
	Receipt        func() string
	Conn           *egress.Connection
	Reuse          bool
	Sized          func(bytes int64)
	StreamEnd      <-chan struct{}
	// Retries is how often a call that provably was not sent is tried again.
	Retries int
	// BeforeSend runs when only the request itself remains to be sent. An error ends the call. After a success it does not
	// run again.
	BeforeSend func() error
	// LastCheck runs after BeforeSend, once in each try. An error ends the call.
	LastCheck func() error
	// Sink receives the response as it arrives; see [Result.Wait].
	Sink accesscall.Sink

	checked bool                 // LastCheck has run in this try
	auth    egress.Authenticator // set by Ready
	catalog *mcpclient.Catalog   // the tools of an MCP server, once they are known
	// credential identifies the credential of the last attempt; see [Sender.Accepts].
	credential credentialID
}

// Result is how a call ended.
type Result struct {
	egress.Outcome
	// Health is what the call says about the upstream's health, for its circuit breaker.
	Health execution.CallHealth
	// ToolFailure says why a tool's response with a 2xx status is not a success.
	ToolFailure string
	// Observation is what the last attempt has shown about the upstream, or nil.
	Observation *incident.Observation

	toolSink accesscall.Sink
}

// Send sends a call at most once. It retries only what provably was not sent, with a pause that doubles.
func (s *Sender) Send(ctx context.Context, c *Call) Result {
	for try := 0; ; try++ {
		began := s.store.Now()
		c.checked = false
		got := s.attempt(ctx, c)
		got.Observation = s.observe(ctx, c, got, began)
		s.remember(c, got.Observation)
		if got.Status == http.StatusUnauthorized || got.Status == http.StatusForbidden {
			s.dropCredentials(c.Upstream)
		}
		if try == c.Retries || ctx.Err() != nil || !c.mayRetry(got) {
			return got
		}
		sleep.For(ctx, time.Second<<try)
	}
}

// attempt reads the credentials, checks a tool's definition and makes the exchange.
func (s *Sender) attempt(ctx context.Context, c *Call) Result {
	up, err := s.withCredentials(ctx, c)
	if err != nil {
		return unsent(NoCredential, err)
	}
	if c.Approved && c.Upstream.RetriesOn(http.StatusUnauthorized) {
		c.credential = credentialOf(c.Upstream, up)
	}
	if c.Upstream.Protocol == policy.ProtocolMCP {
		return s.attemptTool(ctx, c, up)
	}
	request := c.request()
	request.Blank = preset.API{Preset: c.Upstream.Preset, BaseURL: c.Upstream.BaseURL}.Tokens(c.Request)
	request.Sized = c.Sized // not for a tool, whose call may take several exchanges
	got := Result{Outcome: s.cfg.Executor.Do(ctx, up, request, c.beforeSend)}
	got.Health = healthOf(got.Outcome)
	if up.Auth != nil && rejectsCredential(ctx, c, got) {
		up.Auth.Responded(http.StatusUnauthorized) // the status alone did not say so
	}
	return got
}

// mayRetry reports whether nothing was sent and another attempt may help. A connection that fails before BeforeSend is
// not retried here: nothing is committed yet, so the caller can leave the call to another process.
func (c *Call) mayRetry(got Result) bool {
	switch got.ErrorClass {
	case NoCredential, ToolsUnlisted:
		return true
	case egress.ErrorInvalid, egress.ErrorRefused, ToolChanged:
		return false
	}
	return got.Kind == egress.NotSent && c.BeforeSend == nil
}

func (c *Call) beforeSend(*http.Request) error {
	if c.BeforeSend != nil {
		if err := c.BeforeSend(); err != nil {
			return err
		}
	}
	c.BeforeSend = nil
	if c.LastCheck == nil || c.checked { // a tool call can take several exchanges
		return nil
	}
	c.checked = true
	return c.LastCheck()
}

func (c *Call) request() egress.Request {
	out := egress.Request{
		Method: c.Request.Method, Path: c.Request.Path, RawQuery: c.Request.Query, Body: c.Request.Body,
		IdempotencyKey: c.IdempotencyKey, KeyHeader: c.KeyHeader, Receipt: c.Receipt, Over: c.Conn, Reuse: c.Reuse, StreamEnd: c.StreamEnd,
	}
	for _, h := range c.Request.Headers {
		out.Headers = append(out.Headers, egress.Header{Name: h.Name, Value: h.Value})
	}
	if c.Sink != nil {
		out.Answer = func(status int, headers []egress.Header, length int64) io.Writer {
			return c.Sink.Head(status, Headers(headers), length)
		}
	}
	return out
}

// Connect opens a connection for [Call.Conn]. It returns an error if the upstream cannot be reached now but may be
// later. For any other failure it returns neither, and Send reports the reason.
func (s *Sender) Connect(ctx context.Context, u policy.Upstream) (*egress.Connection, error) {
	keys, err := s.tlsOf(u)
	if err != nil {
		return nil, nil //nolint:nilerr // waiting would not help
	}
	conn, got := s.cfg.Executor.Connect(ctx, target(u, keys))
	if got.ErrorClass == egress.ErrorInvalid || got.ErrorClass == egress.ErrorBlocked {
		return nil, nil
	}
	return conn, got.Err
}

// Ready reports whether Send would have nothing slow to do before BeforeSend: no credential program, token request, tool
// listing or new connection. It does no I/O. It keeps the cached token and tools in c, so that they cannot expire before Send.
func (s *Sender) Ready(c *Call) bool {
	var cached bool
	c.auth, cached = s.auth.Cached(c.Upstream)
	if !cached || runsProgram(c.Upstream) || c.Conn != nil && !c.Conn.Stands() {
		c.auth = nil
		return false
	}
	if c.Upstream.Protocol != policy.ProtocolMCP {
		return true
	}
	c.catalog = s.cachedCatalog(c)
	return c.catalog != nil
}

// Wait returns when the call's sink has all of the response that will come. Record the outcome first, because a client
// may read slowly. A tool's result is written only now: only the whole of it says whether the call succeeded.
func (r Result) Wait() (err error) {
	switch {
	case r.Stream != nil:
		err = r.Stream.Wait()
	case r.toolSink != nil && r.Kind == egress.Answered && !r.Truncated:
		_, err = r.toolSink.Head(r.Status, Headers(r.Headers), r.Size).Write(r.Body)
	}
	if err != nil {
		return fmt.Errorf("pass the response on: %w", err)
	}
	return nil
}

// Headers converts the headers of a response.
func Headers(kept []egress.Header) (out []approvals.Header) {
	for _, h := range kept {
		out = append(out, approvals.Header{Name: h.Name, Value: h.Value})
	}
	return out
}

func unsent(class string, err error) Result {
	return Result{Outcome: egress.Outcome{Kind: egress.NotSent, ErrorClass: class, Err: err}, Health: execution.Nothing}
}
