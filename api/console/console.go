package console

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/go-webauthn/webauthn/webauthn"
	"golang.org/x/time/rate"

	"countersign/api/actions/ask"
	"countersign/approvals"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/internal/identity"
	"countersign/policy"
)

// Config configures a [Console].
type Config struct {
	// Store holds tickets and sessions. Required.
	Store *db.Store
	// Policy returns the active configuration. Each request uses one snapshot. Required.
	Policy func() *policy.Config
	// OnCall refreshes the PagerDuty schedules that a decision depends on, and returns the configuration with the
	// result. After an error, the decision is refused. It may be nil.
	OnCall func(ctx context.Context, t approvals.Ticket, person string) (*policy.Config, error)
	// Now is the clock. Required.
	Now func() time.Time
	// CheckCall returns an error, worded for users, if a call cannot be sent. It takes an escaped path, a raw query
	// without "?", and headers. Required.
	CheckCall func(path, rawQuery string, headers []approvals.Header) error
	// PublicURL is the service's public address, without /console. With https, cookies are sent over https only. If it
	// is empty, links are relative and http is assumed.
	PublicURL string
	// FingerprintKey is the key for request fingerprints; see [approvals.Fingerprint]. If it is nil, no fingerprints
	// are shown, and calls that need a typed fingerprint cannot be approved here.
	FingerprintKey []byte
	// Begin returns the URL that starts a login at the provider with the given issuer. Finish exchanges the returned
	// code for the identity. See [identity.Verifier]. If they are nil, provider logins are off.
	Begin  func(ctx context.Context, issuer string, a identity.Attempt) (string, error)
	Finish func(ctx context.Context, issuer string, a identity.Attempt, code string) (identity.Identity, error)
	// SlackFacts returns the configuration with data at most 30 s old for the given Slack users. If Slack cannot be
	// reached, it returns the last known data and an error. If it is nil, logins from Slack are off.
	SlackFacts func(ctx context.Context, users ...string) (*policy.Config, error)
	// Choice lets a visitor log in as any person. Use it only for the demo.
	Choice bool
	// Calls is the kill switch for upstream calls. If it is nil, the switch is not shown.
	Calls Switch
	// LogKey is the audit log's public key, used to check receipts. If it is empty, the visitor must enter one.
	LogKey string
	// Export writes all events that match a search as a download. Its still argument checks that the visitor still has
	// access. If Export is nil, downloads are off.
	Export func(w http.ResponseWriter, r *http.Request, by approvals.Actor, f auditlog.AuditFilter, filters any, still func() bool) error
	// Jobs is River's UI, served to operators under /console/river. Optional.
	Jobs http.Handler
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Switch halts and resumes upstream calls in all processes.
type Switch interface {
	Halted(ctx context.Context) (bool, error)
	Halt(ctx context.Context, by approvals.Actor, why string) error
	Resume(ctx context.Context, by approvals.Actor, why string) error
}

// Console serves the pages. It is safe for concurrent use.
type Console struct {
	c            Config
	store        *db.Store
	secure       bool
	mux          *http.ServeMux
	origin       *http.CrossOriginProtection
	relyingParty *webauthn.WebAuthn // nil: passkeys are not available
	streams      streams
	asking       *ask.Service
	// refusedLogins limits how many refused logins are audited.
	refusedLogins *rate.Limiter
	// anonymousForms is a semaphore for reading the forms of visitors who are not logged in.
	anonymousForms chan struct{}
}

// New returns a Console, or an error if a required field is missing.
func New(c Config) (*Console, error) {
	if c.Store == nil || c.Policy == nil || c.Now == nil || c.CheckCall == nil {
		return nil, errors.New("console.New: Store, Policy, Now and CheckCall are required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	c.PublicURL = strings.TrimSuffix(c.PublicURL, "/")
	s := &Console{c: c, store: c.Store, secure: strings.HasPrefix(c.PublicURL, "https://"), mux: http.NewServeMux(), origin: http.NewCrossOriginProtection()}
	s.asking = ask.New(c.Store, c.Now)
	s.streams.closing = make(chan struct{})
	s.refusedLogins = rate.NewLimiter(rate.Every(time.Second), 60)
	s.anonymousForms = make(chan struct{}, maxAnonymousForms)
	s.relyingParty = newRelyingParty(c.PublicURL)
	if c.PublicURL != "" { // a reverse proxy may have changed the Host header
		if err := s.origin.AddTrustedOrigin(originOf(c.PublicURL)); err != nil {
			return nil, err
		}
	}
	for _, r := range routes {
		s.mux.Handle(r.method+" "+r.pattern, s.guard(r))
	}
	s.mux.Handle("GET /console/static/{file}", http.HandlerFunc(serveStatic))
	return s, nil
}

// ServeHTTP serves everything below /console.
func (s *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, pattern := s.mux.Handler(r); pattern == "" {
		s.guard(route{audience: public, serve: (*visit).notFound}).ServeHTTP(w, r)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// Drain closes all live views so that the server can stop. Browsers reconnect automatically.
func (s *Console) Drain() { s.streams.close() }

// requestTimeout bounds the handling of a request that is not a live view.
const requestTimeout = 15 * time.Second

func (s *Console) deadline(ctx context.Context, r route) (context.Context, context.CancelFunc) {
	if r.live {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, requestTimeout)
}
