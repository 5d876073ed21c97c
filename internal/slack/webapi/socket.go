package webapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"countersign/internal/concurrency/sleep"
	"countersign/internal/dial"
	"countersign/internal/slack/wire"
)

// The kinds of envelopes.
const (
	EnvelopeInteraction = "interactive"
	EnvelopeCommand     = "slash_commands"
	EnvelopeEvent       = "events_api"
)

// Envelope is a Slack request received in Socket Mode. It is not signed: the connection is authenticated instead.
type Envelope struct {
	// ID is the same in every delivery of the request.
	ID string `json:"envelope_id"`
	// Type is one of [EnvelopeInteraction], [EnvelopeCommand] and [EnvelopeEvent].
	Type string `json:"type"`
	// Payload is the request's JSON. A command's form is sent as an object.
	Payload json.RawMessage `json:"payload"`
	// AcceptsResponse is true if the acknowledgement may carry a payload.
	AcceptsResponse bool   `json:"accepts_response_payload"`
	RetryAttempt    int    `json:"retry_attempt"`
	RetryReason     string `json:"retry_reason"`
}

// Ack is the response to an [Envelope].
type Ack struct {
	// Done says that the request is stored. Otherwise it is not acknowledged: Slack redelivers an
	// event, and shows the user a warning for a click or a command.
	Done bool
	// Payload is JSON for Slack, or nil. It is omitted if it has 20 kB or more, because Slack would drop it.
	Payload []byte
}

const (
	// maxEnvelope bounds a frame, maxAck an acknowledgement, in bytes.
	maxEnvelope = 1 << 20
	maxAck      = 20_000
	// maxHandling is how many envelopes are handled at once, all connections together. Slack
	// waits for the others.
	maxHandling = 32
	lastRetry   = time.Minute
	// steadyAfter is how long a connection must last to count as healthy.
	steadyAfter = 30 * time.Second
)

// ErrSocketOff means that Socket Mode was turned off in the app's settings.
var ErrSocketOff = errors.New("socket mode is turned off for this app; turn it on under Socket Mode in the app's Slack settings")

// SocketConfig configures a [Socket].
type SocketConfig struct {
	// AppToken is the app-level token with the scope connections:write. Required.
	AppToken wire.Secret
	// APIURL and HTTP are those of [Config]. HTTP is required.
	APIURL string
	HTTP   Doer
	// DialTLS connects for wss and returns a connection that has done its handshake. Required.
	DialTLS func(ctx context.Context, network, addr string) (net.Conn, error)
	// Dial connects for ws, which must lead to an emulator only. Nil: ws is refused.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Handle processes or stores a request before it is acknowledged. It is called concurrently, and is not cancelled
	// when the connection ends. Required.
	Handle func(ctx context.Context, e Envelope) Ack
	// Connections is how many connections stay open, so that one can be replaced while another receives. Slack allows
	// an app ten in total, and a replacement briefly adds one. Zero: 2.
	Connections int
	// HandleFor bounds Handle. Zero: 10 s.
	HandleFor time.Duration
	// PingEvery is the interval between pings. A connection that is silent for SilentFor is closed. Zero: 10 s and 35
	// s.
	PingEvery, SilentFor time.Duration
	// Retry is the first pause after a failure; it doubles up to a minute. Zero: 1 s.
	Retry time.Duration
	// Now is the wall clock. Required.
	Now func() time.Time
	// Logger: nil means that nothing is logged.
	Logger *slog.Logger
}

// Socket receives Slack requests over outbound WebSocket connections (Socket Mode).
//
// It uses gorilla/websocket directly, because slack-go's socketmode package can lose requests. That package drops a
// click that follows a disconnect warning, and sends a pending acknowledgement on the next connection. It also
// reconnects without a pause after Socket Mode is turned off.
type Socket struct {
	c      SocketConfig
	client *Client
	dialer websocket.Dialer
	places chan struct{}
	open   atomic.Int32
	// dialed and ended count this Socket's connections, including those that failed.
	dialed, ended atomic.Int64
	greeted       func(ctx context.Context, others int)
	problem       atomic.Pointer[error]
}

// OnGreeting has f called for each new connection of s, which must not run yet. others is how many of the app's
// connections do not belong to s, by Slack's count. It may be too low while s opens or closes another one.
func OnGreeting(s *Socket, f func(ctx context.Context, others int)) { s.greeted = f }

// NewSocket validates c and returns a socket that is not connected yet.
func NewSocket(c SocketConfig) (*Socket, error) {
	if c.DialTLS == nil || c.Handle == nil || c.Now == nil {
		return nil, errors.New("a socket needs a dialer, a handler and a clock")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	client, err := New(Config{Token: c.AppToken, APIURL: c.APIURL, HTTP: c.HTTP, Logger: c.Logger})
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	c.Connections = cmp.Or(c.Connections, 2)
	c.HandleFor = cmp.Or(c.HandleFor, 10*time.Second)
	c.PingEvery = cmp.Or(c.PingEvery, 10*time.Second)
	c.SilentFor = cmp.Or(c.SilentFor, 35*time.Second)
	if c.Dial == nil {
		c.Dial = dial.New(nil).DialContext
	}
	c.Retry = cmp.Or(c.Retry, time.Second)
	return &Socket{
		c: c, client: client, places: make(chan struct{}, maxHandling),
		// No Proxy: the dial functions apply the configured one, and the environment is ignored.
		dialer: websocket.Dialer{
			NetDialContext: c.Dial, NetDialTLSContext: c.DialTLS, HandshakeTimeout: 10 * time.Second,
			WriteBufferSize: maxAck, // a longer message is fragmented, and Slack drops it (slack-go/slack#1196)
		},
	}, nil
}

// Open returns the number of open connections.
func (s *Socket) Open() int { return int(s.open.Load()) }

// Problem returns why the last connection failed or ended, or nil if one was opened since.
func (s *Socket) Problem() error {
	if err := s.problem.Load(); err != nil {
		return *err
	}
	return nil
}

// Run receives until ctx ends, and returns nil once the requests in flight are acknowledged. It reconnects after a
// failure. It returns an error only if an operator must act: Slack refuses the token (an [*Error]), or
// Socket Mode is off ([ErrSocketOff]). It may then be called again.
func (s *Socket) Run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var slots sync.WaitGroup
	var fatal atomic.Pointer[error]
	for range s.c.Connections {
		slots.Go(func() {
			if err := s.keepOne(ctx); err != nil {
				fatal.CompareAndSwap(nil, &err)
				stop(err)
			}
		})
	}
	slots.Wait()
	if err := fatal.Load(); err != nil {
		return *err
	}
	return nil
}

// keepOne maintains one connection. It opens the replacement before it retires the old one.
func (s *Socket) keepOne(ctx context.Context) error {
	var old *connection
	defer func() { old.retire() }()
	for failures := 0; ; {
		next, err := s.connect(ctx)
		if ctx.Err() != nil {
			next.retire()
			return nil
		}
		if err == nil {
			old.retire()
			old = next
			err = next.wait(ctx)
		}
		if err != nil && ctx.Err() == nil {
			s.problem.Store(&err)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case isFinal(err):
			return err
		case next != nil && next.steady():
			failures = 0
		default:
			failures++
		}
		if err != nil {
			s.c.Logger.WarnContext(ctx, "a connection to Slack is lost; reconnecting", slog.Any("error", err), slog.Int("failures", failures))
		}
		if sleep.For(ctx, s.delay(failures, err)); ctx.Err() != nil {
			return nil
		}
	}
}

// fatalCodes are the errors of apps.connections.open that close all connections. After any other, only the failed one is
// tried again. slack-go and Slack's Node SDK list the first six. The last two mean that the token is of the wrong kind.
var fatalCodes = []string{
	"invalid_auth", "not_authed", "account_inactive", "token_revoked", "user_removed_from_team", "team_disabled",
	"missing_scope", "not_allowed_token_type",
}

func isFinal(err error) bool {
	if said, ok := errors.AsType[*Error](err); ok {
		return slices.Contains(fatalCodes, said.Code)
	}
	return errors.Is(err, ErrSocketOff)
}

// delay returns the reconnect delay: exponential backoff with jitter.
func (s *Socket) delay(failures int, err error) time.Duration {
	if failures == 0 {
		return 0
	}
	d := min(s.c.Retry<<min(failures-1, 10), lastRetry)
	d = d/2 + rand.N(d/2+1) //nolint:gosec // jitter, not a secret
	var said *Error
	if errors.As(err, &said) {
		d = max(d, said.RetryAfter)
	}
	return d
}

// connect opens a connection and waits for Slack's hello.
func (s *Socket) connect(ctx context.Context) (*connection, error) {
	target, err := s.target(ctx)
	if err != nil {
		return nil, err
	}
	endedBefore := s.ended.Load()
	s.dialed.Add(1)
	conn, resp, err := s.dialer.DialContext(ctx, target, nil)
	if resp != nil && resp.Body != nil {
		_ = resp.Body.Close()
	}
	if err != nil {
		s.countEnded()
		return nil, fmt.Errorf("connect to slack's socket: %w", secretURL(err))
	}
	l := newConnection(s, conn)
	go l.read(ctx)
	if err := l.greeted(ctx); err != nil {
		l.retire()
		return nil, err
	}
	go l.ping()
	s.problem.Store(nil)
	if s.greeted != nil {
		ours := int(s.dialed.Load() - endedBefore) // all that Slack can have counted
		s.greeted(ctx, max(l.appConnections-ours, 0))
	}
	return l, nil
}

// countEnded counts a connection as ended once Slack has had the time to notice.
func (s *Socket) countEnded() { time.AfterFunc(steadyAfter, func() { s.ended.Add(1) }) }

// target fetches the URL for one connection (apps.connections.open).
func (s *Socket) target(ctx context.Context) (string, error) {
	target, err := s.client.socketURL(ctx)
	if err != nil {
		return "", err
	}
	u, err := url.Parse(target)
	if err != nil || u.Host == "" || (u.Scheme != "wss" && (u.Scheme != "ws" || s.c.Dial == nil)) {
		return "", s.client.missingData(ctx, methodConnect)
	}
	return target, nil
}
