package identity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"countersign/internal/deadline"
	"countersign/internal/text/boundedjson"
)

const (
	// keyLifetime is how long fetched keys are trusted. A key that the provider withdraws is rejected after at most
	// this long.
	keyLifetime = time.Hour
	// renewAfter is the age at which keys are fetched again in the background, so that a slow provider or a short
	// outage blocks no request.
	renewAfter = keyLifetime / 2
	// refreshEvery limits fetches after a failure, and for an unknown key id, which any client can send.
	refreshEvery = 5 * time.Second
	// fetchTimeout bounds fetching the metadata and the keys together.
	fetchTimeout = 5 * time.Second
	// maxResponse bounds a provider's response, in bytes.
	maxResponse = 1 << 20

	acceptJSON = "application/json"
	// acceptKeys adds the type of RFC 7517, without which kube-apiserver responds with 406.
	acceptKeys = acceptJSON + ", application/jwk-set+json"
)

// provider is an issuer and the keys it has published.
type provider struct {
	issuer string
	http   func(issuer string) Doer
	now    func() time.Time

	fetching sync.Mutex // held during a fetch

	mu        sync.Mutex // guards the fields below; never held during a fetch
	keys      []publicKey
	endpoints endpoints
	fetched   time.Time // the last successful fetch, or zero
	failed    time.Time // the last fetch if it failed, or zero
	failure   error

	loads atomic.Int64 // successful fetches
}

// errKeyNotFetched means that the issuer may have published a token's key since the last fetch.
var errKeyNotFetched = fmt.Errorf("%w: the token's key is unknown, and the keys were fetched too recently to fetch them again", ErrUnavailable)

// key returns the key that a token names. The error is [ErrInvalid] if there is none, and [ErrUnavailable] if the keys
// cannot be fetched now.
func (p *provider) key(ctx context.Context, h header) (publicKey, error) {
	loads := p.loads.Load()
	if k, found := p.lookup(h); found {
		p.renew(ctx)
		return k, nil
	}
	if err := p.refresh(ctx, h); err != nil {
		return publicKey{}, err
	}
	if k, found := p.lookup(h); found {
		return k, nil
	}
	if p.loads.Load() == loads && p.mayBeNew(h.kid) {
		return publicKey{}, errKeyNotFetched
	}
	return publicKey{}, invalid("its issuer has no such key")
}

// mayBeNew reports whether a key id could belong to a key that was published after the last fetch.
func (p *provider) mayBeNew(kid string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return kid != "" && !slices.ContainsFunc(p.keys, func(k publicKey) bool { return k.kid == kid })
}

// lookup finds a key among those that are still trusted. A token without a key id is accepted only if exactly one key
// fits.
func (p *provider) lookup(h header) (publicKey, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.fresh(keyLifetime) {
		return publicKey{}, false
	}
	var fit []publicKey
	for _, k := range p.keys {
		if k.alg == h.alg && (h.kid == "" || k.kid == h.kid) {
			fit = append(fit, k)
		}
	}
	if len(fit) != 1 {
		return publicKey{}, false
	}
	return fit[0], true
}

// fresh reports whether the keys were fetched within a duration.
func (p *provider) fresh(within time.Duration) bool {
	return !p.fetched.IsZero() && p.now().Before(p.fetched.Add(within))
}

// refresh fetches the keys, unless that was done a moment ago. Concurrent callers wait for the same fetch.
func (p *provider) refresh(ctx context.Context, h header) error {
	p.fetching.Lock()
	defer p.fetching.Unlock()
	if _, found := p.lookup(h); found {
		return nil // an earlier caller fetched this key
	}
	if done, err := p.throttled(); done {
		return err
	}
	return p.load(ctx)
}

// renew fetches aging keys in the background, unless a fetch is running. If it fails, the cached keys stay trusted
// until keyLifetime.
func (p *provider) renew(ctx context.Context) {
	p.mu.Lock()
	due := !p.fresh(renewAfter)
	p.mu.Unlock()
	if !due || !p.fetching.TryLock() {
		return
	}
	go func() {
		defer p.fetching.Unlock()
		if done, _ := p.throttled(); !done {
			_ = p.load(ctx) // it is retried, and a request that needs an unknown key gets the error
		}
	}()
}

// load fetches and stores the keys. The caller holds p.fetching.
func (p *provider) load(ctx context.Context) error {
	// Other requests wait for this fetch, so a client that disconnects must not cancel it.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(fetchTimeout))
	defer cancel()
	keys, at, err := p.fetch(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.failed, p.failure = p.now(), fmt.Errorf("%w: %w", ErrUnavailable, err)
		return p.failure
	}
	p.keys, p.endpoints, p.fetched, p.failed, p.failure = keys, at, p.now(), time.Time{}, nil
	p.loads.Add(1)
	return nil
}

// throttled reports whether the last fetch is too recent to repeat, and returns its error.
func (p *provider) throttled() (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failure != nil && p.now().Before(p.failed.Add(refreshEvery)) {
		return true, p.failure
	}
	return p.fresh(refreshEvery), nil
}

// fetch reads the provider's metadata (OpenID Connect Discovery 1.0 section 4) and then its keys.
func (p *provider) fetch(ctx context.Context) ([]publicKey, endpoints, error) {
	raw, err := p.get(ctx, strings.TrimSuffix(p.issuer, "/")+"/.well-known/openid-configuration", acceptJSON, "")
	if err != nil {
		return nil, endpoints{}, fmt.Errorf("read its metadata: %w", err)
	}
	var metadata struct {
		Issuer  string `json:"issuer"`
		JWKSURI string `json:"jwks_uri"`
		endpoints
	}
	if boundedjson.Unmarshal(raw, &metadata) != nil || metadata.JWKSURI == "" {
		return nil, endpoints{}, errors.New("its metadata cannot be read")
	}
	if metadata.Issuer != p.issuer {
		return nil, endpoints{}, errors.New("its metadata names another issuer")
	}
	raw, err = p.get(ctx, metadata.JWKSURI, acceptKeys, "")
	if err != nil {
		return nil, endpoints{}, fmt.Errorf("read its keys: %w", err)
	}
	keys, ok := parseKeys(raw)
	if !ok {
		return nil, endpoints{}, errors.New("its keys cannot be read")
	}
	return keys, metadata.endpoints, nil
}

// get reads a JSON document, with a bearer token unless that is "".
func (p *provider) get(ctx context.Context, url, accept, bearer string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", accept)
	if bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}
	resp, err := p.http(p.issuer).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // the body has been read
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d", resp.StatusCode)
	}
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	if err == nil && len(raw) > maxResponse {
		err = errors.New("the response is too long")
	}
	return raw, err
}
