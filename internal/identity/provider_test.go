package identity_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/deadline"
	"countersign/internal/identity"
)

// doer lets a test see what is asked of providers.
type doer func(*http.Request) (*http.Response, error)

func (d doer) Do(r *http.Request) (*http.Response, error) { return d(r) }

func noLogins() []identity.Login { return nil }

func TestEachFieldOfTheConfigIsRequired(t *testing.T) {
	t.Parallel()
	now := new(clock).now
	for name, c := range map[string]identity.Config{
		"HTTP": {Logins: noLogins, Now: now}, "Logins": {HTTP: dead{}, Now: now}, "Now": {HTTP: dead{}, Logins: noLogins},
	} {
		_, err := identity.New(c)
		require.EqualError(t, err, "identity.New: every field is required", name)
	}
}

func TestReachSaysWhyAProviderHasNoKeys(t *testing.T) {
	t.Parallel()
	keysAt := func(p *idp, uri string) { p.meta = map[string]any{"issuer": p.url, "jwks_uri": uri} }
	for _, c := range []struct {
		why    string
		change func(*idp)
	}{
		{"read its metadata: status 502", func(p *idp) { p.status = http.StatusBadGateway }},
		{"read its metadata: the response is too long", func(p *idp) { p.long = 1<<20 + 1 }},
		{"its metadata cannot be read", func(p *idp) { keysAt(p, "") }},
		{"its metadata cannot be read", func(p *idp) { keysAt(p, p.url+"/keys"); p.meta["token_endpoint"] = 7 }},
		{"its metadata names another issuer", func(p *idp) { keysAt(p, p.url+"/keys"); p.meta["issuer"] = p.url + "/" }},
		{"read its keys: parse", func(p *idp) { keysAt(p, "https://[") }},
		{"read its keys: status 404", func(p *idp) { keysAt(p, p.url+"/gone") }},
		{"its keys cannot be read", func(p *idp) { p.keys = nil }},
		{"it has no key of a supported type", func(p *idp) { p.keys = []any{} }},
	} {
		w := setup(t)
		w.direct(t, new([]identity.Login))
		w.idp.set(c.change)
		err := w.verifier.Reach(t.Context(), w.idp.url)
		require.ErrorIs(t, err, identity.ErrUnavailable, c.why)
		require.ErrorContains(t, err, "is unavailable: "+c.why)
	}
}

func TestRSAKeysAreTakenUpToTheirBounds(t *testing.T) {
	t.Parallel()
	number := func(first byte, length int) []byte {
		return append([]byte{first}, bytes.Repeat([]byte{1}, length-1)...)
	}
	for name, c := range map[string]struct {
		n, e  []byte
		taken bool
	}{
		"2047 bits":              {number(0x7f, 256), []byte{3}, false},
		"2048 bits":              {number(0x80, 256), []byte{3}, true},
		"8192 bits":              {number(0xff, 1024), []byte{3}, true},
		"8193 bits":              {number(1, 1025), []byte{3}, false},
		"an exponent of 31 bits": {number(0x80, 256), number(0x7f, 4), true},
		"an exponent of 32 bits": {number(0x80, 256), number(0x80, 4), false},
	} {
		w := setup(t)
		w.idp.set(func(p *idp) { p.keys = []any{map[string]any{"kty": "RSA", "n": b64(c.n), "e": b64(c.e)}} })
		require.Equal(t, c.taken, w.verifier.Reach(t.Context(), w.idp.url) == nil, name)
	}
}

func TestAProviderThatHangsIsGivenUpAfterFiveSeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now //nolint:forbidigo // the clock of the bubble
		v, err := identity.New(identity.Config{Logins: noLogins, Now: now, HTTP: doer(func(r *http.Request) (*http.Response, error) {
			require.Contains(t, r.Header.Get("Accept"), "application/json")
			<-r.Context().Done()
			return nil, r.Context().Err()
		})})
		require.NoError(t, err)
		begun := now()
		require.ErrorIs(t, v.Reach(t.Context(), "https://idp.example"), identity.ErrUnavailable)
		require.Equal(t, deadline.Of(5*time.Second), now().Sub(begun))
	})
}

// direct gives the world a verifier that reaches its provider without a socket, and without a client's own limits.
func (w *world) direct(t *testing.T, logins *[]identity.Login) {
	t.Helper()
	var err error
	w.verifier, err = identity.New(identity.Config{
		Logins: func() []identity.Login { return *logins }, Now: w.clock.now,
		HTTP: doer(func(r *http.Request) (*http.Response, error) {
			answer := httptest.NewRecorder()
			w.idp.serve(answer, r)
			return answer.Result(), nil
		}),
	})
	require.NoError(t, err)
}

func TestKeysAreRenewedAtHalfTimeAndAFailureIsNotRepeatedAtOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	synctest.Test(t, func(t *testing.T) {
		w.direct(t, &[]identity.Login{{Issuer: w.idp.url, Audience: audience}})
		askedAfter := func(d time.Duration) int {
			w.clock.move(d)
			w.accept(t, w.token(t), "by keys that count")
			synctest.Wait()
			return w.idp.times()
		}
		require.Equal(t, 1, askedAfter(0))
		w.idp.set(func(p *idp) { p.keys = nil })
		require.Equal(t, 1, askedAfter(30*time.Minute-time.Second))
		require.Equal(t, 2, askedAfter(time.Second))
		require.Equal(t, 2, askedAfter(4*time.Second))
		require.Equal(t, 3, askedAfter(time.Second))
	})
}

func TestTheKeysOfAnIssuerThatWasRemovedAreForgotten(t *testing.T) {
	t.Parallel()
	w := setup(t)
	ours, other := identity.Login{Issuer: w.idp.url, Audience: audience}, identity.Login{Issuer: w.idp.url + "/other"}
	logins := []identity.Login{ours}
	w.direct(t, &logins)
	w.accept(t, w.token(t), "at first")
	logins = []identity.Login{other}
	require.Error(t, w.verifier.Reach(t.Context(), other.Issuer))
	logins = []identity.Login{ours}
	w.idp.set(func(p *idp) { p.keys = []any{} })
	w.refuse(t, w.token(t), "by a key that it has withdrawn meanwhile")
}

func TestALoginThatFailsSaysWhy(t *testing.T) {
	t.Parallel()
	for why, change := range map[string]func(*idp){
		"read its metadata: status 502":              func(p *idp) { p.status = http.StatusBadGateway },
		"it does not support browser logins":         func(p *idp) { delete(p.meta, "token_endpoint") },
		"the provider rejected the code: status 400": func(p *idp) { p.code = http.StatusBadRequest },
		"the provider returned no ID token":          func(p *idp) { p.login = "" },
		"it does not have three parts":               func(p *idp) { p.login = "x" },
		"it is for another audience":                 func(*idp) {},
	} {
		w := setup(t)
		w.idp.set(func(p *idp) {
			p.meta = map[string]any{"issuer": p.url, "jwks_uri": p.url + "/keys", "authorization_endpoint": p.url, "token_endpoint": p.url + "/token"}
			p.login = w.token(t, "nonce", "n")
			change(p)
		})
		_, err := w.verifier.Finish(t.Context(), identity.Client{Issuer: w.idp.url, ID: "console"}, identity.Attempt{Nonce: "n"}, "code")
		require.ErrorContains(t, err, why)
	}
}
