package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

const (
	// maxTokenBytes bounds a token. Entra sends up to 200 groups, which take 11 KiB as IDs and more
	// as names. The API server accepts 64 KiB of headers.
	maxTokenBytes = 32 << 10
	// MaxSubject bounds a subject, in bytes (OpenID Connect Core 1.0 section 2).
	MaxSubject = 255
	// Leeway is how far the clock of a provider may be off.
	Leeway = time.Minute
)

var (
	// ErrInvalid means that a token is rejected. The wrapping error says why, for the log.
	ErrInvalid = errors.New("the token is not valid")
	// ErrUnavailable means that the issuer's keys could not be fetched. The same token may be accepted later.
	ErrUnavailable = errors.New("the identity provider is unavailable")
)

// Identity is the holder of a verified token.
type Identity struct {
	// Issuer and Subject identify the holder only together.
	Issuer, Subject string
	// Email is an address that the issuer has verified; "" for none.
	Email string
	// Claims are the claims that are strings or lists, as encoding/json decodes them. The token's size bounds them. The
	// issuer may not have verified all of them: a display name that the user chose is a claim too.
	Claims map[string]any
}

// Login is a provider whose tokens are accepted.
type Login struct {
	// Issuer is the provider's URL, exactly as its tokens have it.
	Issuer string
	// Audience is the required aud claim.
	Audience string
}

// Doer sends one HTTP request. It must not follow redirects, and must enforce the allowed destinations.
type Doer interface {
	Do(*http.Request) (*http.Response, error)
}

// Config holds the dependencies of a [Verifier].
type Config struct {
	// HTTP sends the requests to providers. Required, unless HTTPFor is set.
	HTTP Doer
	// HTTPFor, if set, takes the place of HTTP. It is called for every request, with the issuer that the request is for.
	HTTPFor func(issuer string) Doer
	// Logins returns the providers that are configured now. Required.
	Logins func() []Login
	// Now is the clock. Required.
	Now func() time.Time
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Verifier verifies tokens. It keeps the providers' keys, and is safe for concurrent use.
type Verifier struct {
	c         Config
	mu        sync.Mutex
	providers map[string]*provider // by issuer
}

// New returns a verifier. It makes no request yet.
func New(c Config) (*Verifier, error) {
	if c.HTTP == nil && c.HTTPFor == nil || c.Logins == nil || c.Now == nil {
		return nil, errors.New("identity.New: every field is required")
	}
	if c.HTTPFor == nil {
		c.HTTPFor = func(string) Doer { return c.HTTP }
	}
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return &Verifier{c: c, providers: make(map[string]*provider)}, nil
}

// Verify returns the holder of a token. The error is [ErrInvalid] or [ErrUnavailable]. An issuer's first token, or one
// with an unknown key id, waits up to 5 s for the issuer's keys.
func (v *Verifier) Verify(ctx context.Context, raw string) (Identity, error) {
	h, err := peek(raw)
	if err != nil {
		return Identity{}, err
	}
	logins := v.c.Logins()
	var audiences []string
	for _, l := range logins {
		if l.Issuer == h.issuer {
			audiences = append(audiences, l.Audience)
		}
	}
	if len(audiences) == 0 {
		return Identity{}, invalid("its issuer is not configured")
	}
	who, _, err := v.verify(ctx, raw, h, audiences)
	return who, err
}

// Reach fetches an issuer's keys, as its first token would. The error says why there are none.
func (v *Verifier) Reach(ctx context.Context, issuer string) error {
	p := v.provider(issuer, v.c.Logins())
	if err := p.refresh(ctx, header{}); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.keys) == 0 {
		return fmt.Errorf("%w: it has no key of a supported type", ErrUnavailable)
	}
	return nil
}

// verify is [Verifier.Verify] with a list of accepted audiences. It also returns the claims.
func (v *Verifier) verify(ctx context.Context, raw string, h header, audiences []string) (Identity, claims, error) {
	key, err := v.provider(h.issuer, v.c.Logins()).key(ctx, h)
	if err != nil {
		return Identity{}, nil, err
	}
	return v.check(ctx, raw, h, key, audiences)
}

// provider returns the cached state of an issuer, and drops issuers that are no longer configured.
func (v *Verifier) provider(issuer string, logins []Login) *provider {
	v.mu.Lock()
	defer v.mu.Unlock()
	for known := range v.providers {
		if !slices.ContainsFunc(logins, func(l Login) bool { return l.Issuer == known }) {
			delete(v.providers, known)
		}
	}
	p, known := v.providers[issuer]
	if !known {
		p = &provider{issuer: issuer, http: v.c.HTTPFor, now: v.c.Now}
		v.providers[issuer] = p
	}
	return p
}

// check verifies the signature with the key that the token names, and then checks every claim.
func (v *Verifier) check(ctx context.Context, raw string, h header, key publicKey, audiences []string) (Identity, claims, error) {
	token, err := oidc.NewVerifier(h.issuer, key.set(), &oidc.Config{
		SupportedSigningAlgs: []string{h.alg},
		SkipClientIDCheck:    true, // checkParties accepts one of several
		SkipExpiryCheck:      true, // checkTimes allows less leeway
	}).Verify(ctx, raw)
	if err != nil {
		return Identity{}, nil, invalid("%w", err)
	}
	var all claims
	if err := token.Claims(&all); err != nil {
		return Identity{}, nil, invalid("%w", err)
	}
	if err := all.checkParties(h.issuer, audiences); err != nil {
		return Identity{}, nil, err
	}
	if err := all.checkTimes(v.c.Now()); err != nil {
		return Identity{}, nil, err
	}
	return Identity{Issuer: h.issuer, Subject: all.text("sub"), Email: all.email(), Claims: all.comparable()}, all, nil
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, args...))
}
