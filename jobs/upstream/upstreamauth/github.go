package upstreamauth

import (
	"bytes"
	"context"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"

	"countersign/policy"
)

func parseAppKey(pem policy.Secret) (*rsa.PrivateKey, error) {
	key, err := jwt.ParseRSAPrivateKeyFromPEM([]byte(pem.Reveal()))
	if err != nil {
		return nil, fmt.Errorf("%s does not contain an RSA private key in PEM format", pem.Ref())
	}
	return key, nil
}

// githubToken creates an installation access token.
func (f fetcher) githubToken(ctx context.Context, c *policy.GitHubAppAuth) (*oauth2.Token, error) {
	req, err := githubTokenRequest(ctx, c, f.now())
	if err != nil {
		return nil, err
	}
	body, err := read(f.client(c.APIURL), req)
	if err != nil {
		return nil, err
	}
	var created struct {
		Token     string    `json:"token"`
		ExpiresAt time.Time `json:"expires_at"`
	}
	if json.Unmarshal(body, &created) != nil {
		return nil, errors.New("GitHub did not respond with a token")
	}
	return &oauth2.Token{AccessToken: created.Token, Expiry: created.ExpiresAt}, nil
}

func githubTokenRequest(ctx context.Context, c *policy.GitHubAppAuth, now time.Time) (*http.Request, error) {
	assertion, err := appAssertion(c, now)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(struct {
		Repositories []string          `json:"repositories,omitempty"`
		Permissions  map[string]string `json:"permissions,omitempty"`
	}{c.Repositories, c.Permissions})
	if err != nil {
		return nil, err
	}
	address := c.APIURL + "/app/installations/" + c.InstallationID + "/access_tokens"
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+assertion)
	req.Header.Set("Accept", "application/vnd.github+json")
	req.Header.Set("Content-Type", "application/json")
	return req, nil
}

// appAssertion returns the JWT that identifies the app. GitHub allows it 10 minutes; a minute at each end is left for
// clock drift.
func appAssertion(c *policy.GitHubAppAuth, now time.Time) (string, error) {
	key, err := parseAppKey(c.PrivateKey)
	if err != nil {
		return "", err
	}
	return jwt.NewWithClaims(jwt.SigningMethodRS256, jwt.RegisteredClaims{
		Issuer: c.AppID, IssuedAt: jwt.NewNumericDate(now.Add(-time.Minute)), ExpiresAt: jwt.NewNumericDate(now.Add(9 * time.Minute)),
	}).SignedString(key)
}
