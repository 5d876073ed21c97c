package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/proxy"
	"countersign/api/stream"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/concurrency/ratelimit"
	"countersign/internal/identity"
	"countersign/internal/mcp/toolcall"
	"countersign/policy"
	"countersign/policy/accesscall"
)

// Defaults for Config.MaxWait and Config.RequestTimeout.
const (
	DefaultMaxWait        = 60 * time.Second
	DefaultRequestTimeout = 15 * time.Second
)

// Config holds the dependencies and settings of a Server.
type Config struct {
	// Store stores the tickets. Required.
	Store Store
	// Policy returns the current configuration. Each request uses one snapshot of it. Required.
	Policy func() *policy.Config
	// OnCall refreshes the PagerDuty schedules that a decision depends on, and returns the configuration with the
	// result. After an error, the decision is refused. It may be nil.
	OnCall func(ctx context.Context, t approvals.Ticket, person string) (*policy.Config, error)
	// Fresh refreshes the people and groups that a ticket's approvals depend on, before a run is started. It may be nil.
	Fresh func(ctx context.Context, t approvals.Ticket) error
	// WithRequester returns config with Slack's data about the account that an on_behalf_of names. Nil: Slack is not asked.
	WithRequester func(ctx context.Context, config *policy.Config, who string) (*policy.Config, error)
	// CheckCall returns an error if a call cannot be sent. The path is escaped and the query has no "?". The error is
	// shown to the caller. Required.
	CheckCall func(path, rawQuery string, headers []approvals.Header) error
	// CheckCallbackURL returns a callback URL's origin as scheme://host:port, or an error that is shown to the caller.
	// Required.
	CheckCallbackURL func(raw string) (origin string, err error)
	// PublicURL is the base of absolute links, without a trailing slash. Empty: links are relative to this server.
	PublicURL string
	// MaxBody bounds request bodies, in bytes. Zero: 1 MiB.
	MaxBody int64
	// MaxWait bounds a long poll. Zero: 60 s. The write timeout of the HTTP server must
	// exceed it by RequestTimeout.
	MaxWait time.Duration
	// MaxWaitersPerCaller caps the concurrent long polls and streams of one caller or person. Zero: only the caller's
	// configured limit applies, and 1,000 for a person.
	MaxWaitersPerCaller int
	// Heartbeat is how often a stream sends a keep-alive and authenticates its client again. Zero: 15 s.
	Heartbeat time.Duration
	// StreamWriteTimeout bounds one write to a stream. A client that does not read is disconnected. Zero: 20 s.
	StreamWriteTimeout time.Duration
	// RequestTimeout bounds the handling of a request, not counting a requested wait. Zero: 15 s.
	RequestTimeout time.Duration
	// Now is the clock. Required.
	Now func() time.Time
	// Logger gets one line per request. Nil: slog.Default().
	Logger *slog.Logger
	// Observe is called after each request, with the route's template and the ticket's id, if any. Optional.
	Observe func(ctx context.Context, method, route string, status int, took time.Duration, ticketID string)
	// Version of the build, shown at /healthz. Empty: not shown.
	Version string
	// FingerprintKey is the key for [approvals.Fingerprint]. Nil: no fingerprints are shown.
	FingerprintKey []byte
	// Identify verifies a token of an identity provider; see [identity.Verifier.Verify]. Nil: tokens are not accepted.
	Identify func(ctx context.Context, token string) (identity.Identity, error)
	// Direct sends the call of an approved ticket from this process and streams the response to sink. It returns after
	// the outcome is recorded. Cancelling ctx does not stop the call. An error before sink is used means that the call
	// was not sent here or got no response. An error afterwards means that sink did not get the whole body. Nil:
	// workers send proxied calls, and the client gets the stored response.
	Direct func(ctx context.Context, ticketID string, sink accesscall.Sink) error
	// SubmitDirect opens the ticket of a call that Direct sends next, and may start that call. Nil: Store.Submit opens it.
	SubmitDirect func(ctx context.Context, r tickets.SubmitRequest) (tickets.SubmitResult, error)
	// RequestSend lets a worker send a call with late_approval: on_repeat, for a waiting request that cannot use Direct.
	// Nil: such a request does not send its call.
	RequestSend func(ctx context.Context, ticketID string) error
	// BeginAccess starts a proxied call that gets an access record and no ticket. Nil: every call gets a ticket.
	BeginAccess accesscall.Begin
	// ListTools returns the tools of an upstream with protocol mcp. Nil: /mcp/<name> is 404.
	ListTools toolcall.Lister
	// ToolInstructions returns the instructions for models of an upstream with protocol mcp. Nil: none are passed on.
	ToolInstructions func(ctx context.Context, upstream, caller string) string
	// VerifyEndpoint sends the verification challenge to a callback endpoint and records the result. TestEndpoint posts
	// a test event to address, or to the verification URL if address is "". ErrEndpointGone and ErrEndpointUnverified
	// become 409. Nil: this process makes no outbound calls and responds with 503.
	VerifyEndpoint func(ctx context.Context, id string) error
	TestEndpoint   func(ctx context.Context, id, address string) (EndpointTest, error)
	// LogStopped reports a stop of the audit log that the store does not know of, for /readyz. It may be nil.
	LogStopped func() bool
	// Halt and Resume turn the kill switch on and off. Nil: those operations respond with 503.
	Halt, Resume func(ctx context.Context, by approvals.Actor, why string) error
	// LoginLink returns a link to the console for the holder of the personal key with this SHA-256 in hex. Nil: that
	// operation responds with 503.
	LoginLink func(ctx context.Context, by approvals.Actor, keyHash string) (url string, expires time.Time, err error)
	// KeySet returns the JWK set of the keys that sign callbacks. Nil: an empty set.
	KeySet func() []byte
	// Slack handles POST /slack/interactions, /slack/commands and /slack/events. It gets the raw body. Nil: those paths
	// are 404.
	Slack http.Handler
	// Console handles /console and everything below it. Nil: those paths are 404.
	Console http.Handler
}

// Errors from verifying or testing a callback endpoint.
var (
	// ErrEndpointGone means that the endpoint was removed from the configuration.
	ErrEndpointGone = errors.New("this endpoint was removed from the configuration")
	// ErrEndpointUnverified means that the endpoint has not passed verification.
	ErrEndpointUnverified = errors.New("this endpoint is not verified; verify it first")
)

// Server serves the HTTP API. It is safe for concurrent use.
type Server struct {
	store          Store
	gate           *gate.Gate
	policy         func() *policy.Config
	fresh          func(context.Context, approvals.Ticket) error
	onCall         func(context.Context, approvals.Ticket, string) (*policy.Config, error)
	publicURL      string
	maxBody        int64
	maxWait        time.Duration
	timeout        time.Duration
	now            func() time.Time
	log            *slog.Logger
	observe        func(ctx context.Context, method, route string, status int, took time.Duration, ticketID string)
	version        string
	fingerprint    []byte
	identify       func(ctx context.Context, token string) (identity.Identity, error)
	keySet         func() []byte
	verifyEndpoint func(ctx context.Context, id string) error
	testEndpoint   func(ctx context.Context, id, address string) (EndpointTest, error)
	halt, resume   func(ctx context.Context, by approvals.Actor, why string) error
	loginLink      func(ctx context.Context, by approvals.Actor, keyHash string) (string, time.Time, error)
	authFailures   *ratelimit.Limiter[netip.Prefix]
	logStopped     func() bool
	failedLogins   authFailureLog
	limiter        *ratelimit.Limiter[bucket]
	submitting     submitSlots
	bodies         exchange.Bodies
	heartbeat      time.Duration
	streamWrite    time.Duration
	tokens         pageTokens
	feeds          *stream.Feeds
	echo           *echo.Echo
}

// New builds a Server. The error names every field of c that is missing or invalid.
func New(c Config) (*Server, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	c = c.withDefaults()
	s := &Server{
		store:  c.Store,
		policy: c.Policy, onCall: c.OnCall, fresh: c.Fresh,
		publicURL: strings.TrimSuffix(c.PublicURL, "/"), maxBody: c.MaxBody, maxWait: c.MaxWait, timeout: c.RequestTimeout,
		now: c.Now, log: c.Logger, observe: c.Observe, version: c.Version, fingerprint: c.FingerprintKey, identify: c.Identify,
		keySet: c.KeySet, verifyEndpoint: c.VerifyEndpoint, testEndpoint: c.TestEndpoint,
		halt: c.Halt, resume: c.Resume, loginLink: c.LoginLink, logStopped: c.LogStopped,
		authFailures: ratelimit.New[netip.Prefix](maxFailingNetworks), limiter: ratelimit.New[bucket](maxBuckets),
		bodies:    exchange.NewBodies(c.RequestTimeout),
		heartbeat: c.Heartbeat, streamWrite: c.StreamWriteTimeout,
		feeds: stream.NewFeeds(c.Store, func(e approvals.Event) any { return renderEvent(e) }),
	}
	s.gate = gate.New(gate.Config{
		WithRequester: c.WithRequester,
		Store:         s.store, CheckCall: c.CheckCall, CheckCallbackURL: c.CheckCallbackURL, Executor: executor{&c}, HasWorkers: c.Direct != nil,
		PublicURL: s.publicURL, MaxWaiters: c.MaxWaitersPerCaller, Timeout: c.RequestTimeout, Now: c.Now, Log: c.Logger,
	})
	s.failedLogins = authFailureLog{every: authFailureWindow, note: s.recordAuthFailures, by: make(map[authFailureSource]int)}
	s.tokens.secret = func(ctx context.Context) ([]byte, error) { return c.Store.Secret(ctx, "page-tokens") }
	s.echo = s.routes(c)
	return s, nil
}

func (c Config) check() error {
	var errs []error
	for name, missing := range map[string]bool{
		"Store": c.Store == nil, "Policy": c.Policy == nil, "CheckCall": c.CheckCall == nil,
		"CheckCallbackURL": c.CheckCallbackURL == nil, "Now": c.Now == nil,
	} {
		if missing {
			errs = append(errs, fmt.Errorf("api.New: %s is required", name))
		}
	}
	for name, negative := range map[string]bool{
		"MaxBody": c.MaxBody < 0, "MaxWait": c.MaxWait < 0,
		"MaxWaitersPerCaller": c.MaxWaitersPerCaller < 0, "RequestTimeout": c.RequestTimeout < 0, "Heartbeat": c.Heartbeat < 0, "StreamWriteTimeout": c.StreamWriteTimeout < 0,
	} {
		if negative {
			errs = append(errs, fmt.Errorf("api.New: %s is negative", name))
		}
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	if c.MaxBody == 0 {
		c.MaxBody = 1 << 20
	}
	if c.MaxWait == 0 {
		c.MaxWait = DefaultMaxWait
	}
	if c.Heartbeat == 0 {
		c.Heartbeat = 15 * time.Second
	}
	if c.StreamWriteTimeout == 0 {
		c.StreamWriteTimeout = 20 * time.Second
	}
	if c.RequestTimeout == 0 {
		c.RequestTimeout = DefaultRequestTimeout
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Observe == nil {
		c.Observe = func(context.Context, string, string, int, time.Duration, string) {}
	}
	return c
}

// Handler serves the API.
func (s *Server) Handler() http.Handler { return proxy.Route(s.policy, headAsGet(s.echo)) }

// Drain ends all long polls and streams, prevents new waits and makes /readyz respond with 503. Long polls get the
// ticket's current state. Call it before shutting the HTTP server down. It does not block.
func (s *Server) Drain() { s.gate.Drain() }
