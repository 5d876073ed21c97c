package identity

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"

	"countersign/internal/deadline"
	"countersign/internal/text/boundedjson"
)

// endpoints are the provider's URLs for a browser login.
type endpoints struct {
	Authorize string `json:"authorization_endpoint"`
	Token     string `json:"token_endpoint"`
	Userinfo  string `json:"userinfo_endpoint"`
}

// Client is the console's registration with a provider.
type Client struct {
	// Issuer is the provider, which must be among the Logins of the [Config].
	Issuer string
	// ID and Secret are the client's credentials. Secret is "" for a public client.
	ID, Secret string
	// Scope is requested in addition to openid and email.
	Scope string
	// Redirect is the URL that the provider sends the browser back to.
	Redirect string
}

// Attempt holds the random values of one browser login. The provider returns State and Nonce.
// Verifier is the PKCE code verifier (RFC 7636).
type Attempt struct{ State, Nonce, Verifier string }

// Begin returns the URL that starts OpenID Connect's authorization code flow, with PKCE. The
// error is [ErrUnavailable] if the provider's metadata cannot be read.
func (v *Verifier) Begin(ctx context.Context, c Client, a Attempt) (string, error) {
	at, err := v.endpointsOf(ctx, c.Issuer)
	if err != nil {
		return "", err
	}
	u, err := url.Parse(at.Authorize)
	if err != nil {
		return "", fmt.Errorf("%w: it has no authorization endpoint", ErrUnavailable)
	}
	challenge := sha256.Sum256([]byte(a.Verifier))
	q := u.Query()
	for name, value := range map[string]string{
		"response_type": "code", "scope": strings.TrimSpace("openid email " + c.Scope), "client_id": c.ID, "redirect_uri": c.Redirect, "state": a.State, "nonce": a.Nonce,
		"code_challenge": base64.RawURLEncoding.EncodeToString(challenge[:]), "code_challenge_method": "S256",
	} {
		q.Set(name, value)
	}
	u.RawQuery = q.Encode()
	return u.String(), nil
}

// Finish exchanges the code that a browser came back with, and returns the user. The error is [ErrInvalid], also when
// the provider rejects the code, or [ErrUnavailable].
func (v *Verifier) Finish(ctx context.Context, c Client, a Attempt, code string) (Identity, error) {
	at, err := v.endpointsOf(ctx, c.Issuer)
	if err != nil {
		return Identity{}, err
	}
	got, err := v.exchange(ctx, at.Token, c, a, code)
	if err != nil {
		return Identity{}, err
	}
	h, err := peek(got.ID)
	switch {
	case err != nil:
		return Identity{}, err
	case h.issuer != c.Issuer:
		return Identity{}, invalid("it is from another issuer")
	}
	who, all, err := v.verify(ctx, got.ID, h, []string{c.ID})
	switch {
	case err != nil:
		return Identity{}, err
	case a.Nonce == "" || subtle.ConstantTimeCompare([]byte(all.text("nonce")), []byte(a.Nonce)) != 1:
		return Identity{}, invalid("it was made for another login")
	}
	if _, stated := all.emailVerified(); !stated && at.Userinfo != "" && got.Access != "" {
		// A person who is configured by subject needs no address, so a failure does not end the login.
		if who.Email, err = v.provider(c.Issuer, v.c.Logins()).verifiedEmail(ctx, at.Userinfo, got.Access, who.Subject); err != nil {
			v.c.Logger.WarnContext(ctx, "the login has no verified email address: userinfo cannot be read", slog.String("issuer", c.Issuer), slog.Any("error", err))
		}
	}
	return who, nil
}

// verifiedEmail asks the userinfo endpoint for the subject's verified address. Okta leaves
// email_verified out of the ID tokens of this flow.
func (p *provider) verifiedEmail(ctx context.Context, endpoint, accessToken, subject string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(fetchTimeout))
	defer cancel()
	raw, err := p.get(ctx, endpoint, acceptJSON, accessToken)
	if err != nil {
		return "", err
	}
	var profile claims
	if boundedjson.Unmarshal(raw, &profile) != nil {
		return "", errors.New("the response is not a JSON object")
	}
	if profile.text("sub") != subject { // OpenID Connect Core 1.0 section 5.3.2
		return "", errors.New("the response is about another subject")
	}
	return profile.email(), nil
}

// endpointsOf returns the endpoints of a configured provider.
func (v *Verifier) endpointsOf(ctx context.Context, issuer string) (endpoints, error) {
	p := v.provider(issuer, v.c.Logins())
	p.mu.Lock()
	at, fresh := p.endpoints, p.fresh(keyLifetime)
	p.mu.Unlock()
	if !fresh {
		if err := p.refresh(ctx, header{}); err != nil {
			return endpoints{}, err
		}
		p.mu.Lock()
		at = p.endpoints
		p.mu.Unlock()
	}
	if at.Authorize == "" || at.Token == "" {
		return endpoints{}, fmt.Errorf("%w: it does not support browser logins", ErrUnavailable)
	}
	return at, nil
}

// tokens is the token endpoint's response.
type tokens struct {
	ID     string `json:"id_token"`
	Access string `json:"access_token"`
}

// exchange redeems an authorization code.
func (v *Verifier) exchange(ctx context.Context, endpoint string, c Client, a Attempt, code string) (got tokens, err error) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(fetchTimeout))
	defer cancel()
	form := url.Values{"grant_type": {"authorization_code"}, "code": {code}, "redirect_uri": {c.Redirect}, "code_verifier": {a.Verifier}}
	if c.Secret == "" { // Okta refuses client_id together with an Authorization header
		form.Set("client_id", c.ID)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return got, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", acceptJSON)
	if c.Secret != "" { // RFC 6749 section 2.3.1
		req.SetBasicAuth(url.QueryEscape(c.ID), url.QueryEscape(c.Secret))
	}
	resp, err := v.c.HTTPFor(c.Issuer).Do(req)
	if err != nil {
		return got, fmt.Errorf("%w: exchange a code: %w", ErrUnavailable, err)
	}
	defer resp.Body.Close() //nolint:errcheck // the body has been read
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	switch {
	case err != nil:
		return got, fmt.Errorf("%w: exchange a code: %w", ErrUnavailable, err)
	case resp.StatusCode >= http.StatusInternalServerError:
		return got, fmt.Errorf("%w: exchange a code: %s", ErrUnavailable, describeFailure(resp.StatusCode, raw))
	case resp.StatusCode != http.StatusOK:
		return got, invalid("the provider rejected the code: %s", describeFailure(resp.StatusCode, raw))
	case json.Unmarshal(raw, &got) != nil || got.ID == "":
		return tokens{}, invalid("the provider returned no ID token")
	}
	return got, nil
}

// describeFailure quotes an OAuth error response (RFC 6749 section 5.2) for the log, shortened.
func describeFailure(status int, body []byte) string {
	var failure claims
	if boundedjson.Unmarshal(body, &failure) != nil || failure.text("error") == "" {
		return fmt.Sprintf("status %d", status)
	}
	return fmt.Sprintf("status %d, %.60q: %.300q", status, failure.text("error"), failure.text("error_description"))
}
