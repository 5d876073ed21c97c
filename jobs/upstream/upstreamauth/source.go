// Package upstreamauth implements the auth block of an upstream. It fetches and caches tokens, and returns an
// [egress.Authenticator] that adds them to a request.
//
// Every library gets an explicit address and a client from package egress that reaches only that address. Nothing here
// reads the environment, retries, or falls back to a default credential chain.
package upstreamauth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"countersign/internal/egress"
	"countersign/internal/lru"
	"countersign/policy"
)

const (
	cacheSize = 1024
	// fetchTimeout bounds all requests for one token.
	fetchTimeout = 15 * time.Second
	// refreshMargin is how long before its expiry a token is replaced, so that it outlasts the commit of a send intent.
	refreshMargin = time.Minute
	// defaultLifetime applies to a token that comes without an expiry.
	defaultLifetime = 5 * time.Minute
	// minAgeOnForbidden is how old a token must be for a 403 to drop it. A 403 usually means a missing permission, and
	// must not cause a token request for every call.
	minAgeOnForbidden = 10 * time.Second
)

// Source provides authenticators. It is safe for concurrent use.
type Source struct {
	executor *egress.Executor
	now      func() time.Time
	tokens   lru.Cache[string, *token]
	fetches  singleflight.Group
}

// New returns a Source that sends its token requests through executor.
func New(executor *egress.Executor, now func() time.Time) *Source {
	return &Source{executor: executor, now: now, tokens: lru.New[string, *token](cacheSize)}
}

// Check reports a key in a that cannot be used. It sends no request. a may be nil.
func Check(a *policy.Auth) (err error) {
	switch {
	case a == nil:
	case a.GCP != nil && !a.GCP.Key.IsZero():
		_, err = parseServiceAccount(a.GCP.Key)
	case a.GitHubApp != nil:
		_, err = parseAppKey(a.GitHubApp.PrivateKey)
	}
	return err
}

// NeedsToken reports whether a gets a token from a service. a may be nil.
func NeedsToken(a *policy.Auth) bool {
	if a != nil && a.AWS != nil {
		return a.AWS.Role != "" || a.AWS.MetadataURL != ""
	}
	return a != nil && a.Basic == nil && a.Query == nil
}

// Cached returns the upstream's authenticator, unless that needs a token request. The authenticator is nil for an
// upstream without auth.
func (s *Source) Cached(u policy.Upstream) (auth egress.Authenticator, ok bool) {
	switch a := u.Auth; {
	case a == nil:
		return nil, true
	case a.Basic != nil:
		return basic(a.Basic), true
	case a.Query != nil:
		return query(a.Query), true
	case !NeedsToken(a):
		return s.awsSigner(a.AWS, staticKeys(a.AWS)), true
	}
	if t, ok := s.tokens.Get(cacheKey(u)); ok && t.usable() {
		return t, true
	}
	return nil, false
}

// Get returns the upstream's authenticator, and fetches a token if it must. Concurrent calls share one fetch. via
// supplies the proxy and the certificates for the token request. Errors contain no secret.
func (s *Source) Get(ctx context.Context, u policy.Upstream, via egress.Upstream) (egress.Authenticator, error) {
	if auth, ok := s.Cached(u); ok {
		return auth, nil
	}
	fetch := s.fetches.DoChan(cacheKey(u), func() (any, error) {
		if auth, ok := s.Cached(u); ok { // another fetch has just finished
			return auth, nil
		}
		return s.refresh(context.WithoutCancel(ctx), u, via)
	})
	select {
	case result := <-fetch:
		if result.Err != nil {
			return nil, result.Err
		}
		auth, _ := result.Val.(egress.Authenticator)
		return auth, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for a token: %w", ctx.Err())
	}
}

// refresh fetches a token and caches it.
func (s *Source) refresh(ctx context.Context, u policy.Upstream, via egress.Upstream) (*token, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	sign, expiry, err := fetcher{s, via}.fetch(ctx, u.Auth)
	if err != nil {
		return nil, cleanError(err, secretValues(u.Auth))
	}
	t := &token{signer: sign, now: s.now, fetched: s.now()}
	lifetime := defaultLifetime
	if !expiry.IsZero() {
		lifetime = expiry.Sub(t.fetched)
	}
	t.refreshAt = t.fetched.Add(lifetime - min(refreshMargin, lifetime/2))
	s.tokens.Add(cacheKey(u), t)
	return t, nil
}

// cacheKey changes with the upstream's settings and with the values of its secrets.
func cacheKey(u policy.Upstream) string {
	sum := sha256.Sum256([]byte(strings.Join(secretValues(u.Auth), "\x00")))
	return u.Digest + string(sum[:])
}

// secretValues returns the values of the secrets that a token request may carry.
func secretValues(a *policy.Auth) []string {
	return (&policy.Config{Upstreams: []policy.Upstream{{Auth: a}}}).Secrets()
}

// signer is an authenticator with fixed secrets.
type signer func(req *http.Request, body []byte) ([]egress.Secret, error)

// Authenticate implements egress.Authenticator.
func (sign signer) Authenticate(req *http.Request, body []byte) ([]egress.Secret, error) {
	return sign(req, body)
}

// Responded does nothing, because a configured secret cannot be replaced.
func (signer) Responded(int) {}

// token is an authenticator whose secret was fetched and expires.
type token struct {
	signer
	now                func() time.Time
	fetched, refreshAt time.Time
	rejected           atomic.Bool
}

func (t *token) usable() bool { return !t.rejected.Load() && t.now().Before(t.refreshAt) }

// Responded marks the token as rejected, so that the next call fetches a new one.
func (t *token) Responded(status int) {
	mayHaveExpired := status == http.StatusForbidden && t.now().Sub(t.fetched) >= minAgeOnForbidden
	if status == http.StatusUnauthorized || mayHaveExpired {
		t.rejected.Store(true)
	}
}

// fetcher makes the token requests of one upstream.
type fetcher struct {
	*Source
	via egress.Upstream
}

// fetch gets a token. expiry is zero if the service did not state one.
func (f fetcher) fetch(ctx context.Context, a *policy.Auth) (sign signer, expiry time.Time, err error) {
	switch {
	case a.AWS != nil:
		keys, err := f.awsKeys(ctx, a.AWS)
		return f.awsSigner(a.AWS, keys), keys.Expires, err
	case a.OAuth2 != nil:
		return bearer(f.oauth2Token(ctx, a.OAuth2))
	case a.GCP != nil:
		return bearer(f.gcpToken(ctx, a.GCP))
	default:
		return bearer(f.githubToken(ctx, a.GitHubApp))
	}
}

// client returns a client that reaches only the token service at address.
func (f fetcher) client(address string) *httpClient {
	return f.executor.TokenClient(f.via, parsed(address))
}

// metadataClient returns a client that reaches only the metadata service at address.
func (f fetcher) metadataClient(address string) *httpClient {
	return f.executor.MetadataClient(parsed(address))
}

type httpClient = http.Client //nolint:forbidigo // package egress makes these clients

// parsed parses an address that has been validated. For any other, it returns a URL that matches no request.
func parsed(address string) *url.URL {
	u, err := url.Parse(address)
	if err != nil {
		return &url.URL{}
	}
	return u
}

// Identity returns texts that differ if two authenticators of an upstream have different secrets. They are secret too.
func Identity(a *policy.Auth, auth egress.Authenticator) []string {
	if t, fetched := auth.(*token); fetched {
		return []string{t.fetched.String()}
	}
	return secretValues(a)
}
