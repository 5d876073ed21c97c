package upstreamauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"
	oauth2jwt "golang.org/x/oauth2/jwt"

	"countersign/policy"
)

const gcpAccountPath = "/computeMetadata/v1/instance/service-accounts/default"

// serviceAccount is a Google key file. Package oauth2/google is not used to read it, because that package also accepts
// files that name programs to run and other addresses to call.
type serviceAccount struct {
	Type         string `json:"type"`
	Email        string `json:"client_email"`
	PrivateKey   string `json:"private_key"`
	PrivateKeyID string `json:"private_key_id"`
	TokenURL     string `json:"token_uri"`
}

func parseServiceAccount(key policy.Secret) (serviceAccount, error) {
	var a serviceAccount
	if json.Unmarshal([]byte(key.Reveal()), &a) != nil || a.Type != "service_account" || a.Email == "" {
		return a, fmt.Errorf("%s does not contain the JSON key of a service account", key.Ref())
	}
	if _, err := jwt.ParseRSAPrivateKeyFromPEM([]byte(a.PrivateKey)); err != nil {
		return a, fmt.Errorf("the private_key in %s is not an RSA key in PEM format", key.Ref())
	}
	if u := parsed(a.TokenURL); u.Host == "" || (u.Scheme != "https" && u.Scheme != "http") {
		return a, fmt.Errorf("the token_uri in %s is not an http or https URL", key.Ref())
	}
	return a, nil
}

func (f fetcher) gcpToken(ctx context.Context, c *policy.GCPAuth) (*oauth2.Token, error) {
	switch {
	case c.MetadataURL == "":
		return f.gcpKeyToken(ctx, c)
	case c.Audience != "":
		return f.gcpMetadataIDToken(ctx, c)
	default:
		return f.gcpMetadataAccessToken(ctx, c)
	}
}

func (f fetcher) gcpKeyToken(ctx context.Context, c *policy.GCPAuth) (*oauth2.Token, error) {
	account, err := parseServiceAccount(c.Key)
	if err != nil {
		return nil, err
	}
	config := oauth2jwt.Config{
		Email: account.Email, PrivateKey: []byte(account.PrivateKey), PrivateKeyID: account.PrivateKeyID,
		TokenURL: account.TokenURL, Scopes: c.Scopes, Subject: c.Subject,
	}
	if c.Audience != "" {
		config.PrivateClaims, config.UseIDToken = map[string]any{"target_audience": c.Audience}, true
	}
	return config.TokenSource(context.WithValue(ctx, oauth2.HTTPClient, f.client(account.TokenURL))).Token()
}

func (f fetcher) gcpMetadataAccessToken(ctx context.Context, c *policy.GCPAuth) (*oauth2.Token, error) {
	body, err := f.gcpMetadata(ctx, c, "/token?scopes="+url.QueryEscape(strings.Join(c.Scopes, ",")))
	if err != nil {
		return nil, err
	}
	var t oauth2.Token
	if json.Unmarshal(body, &t) != nil {
		return nil, errors.New("the metadata server did not respond with a token")
	}
	if t.ExpiresIn > 0 {
		t.Expiry = f.now().Add(time.Duration(t.ExpiresIn) * time.Second)
	}
	return &t, nil
}

func (f fetcher) gcpMetadataIDToken(ctx context.Context, c *policy.GCPAuth) (*oauth2.Token, error) {
	body, err := f.gcpMetadata(ctx, c, "/identity?format=full&audience="+url.QueryEscape(c.Audience))
	if err != nil {
		return nil, err
	}
	text := strings.TrimSpace(string(body))
	var claims jwt.RegisteredClaims // only the expiry is read; the upstream verifies the token
	if _, _, err := jwt.NewParser().ParseUnverified(text, &claims); err != nil || claims.ExpiresAt == nil {
		return nil, errors.New("the metadata server did not respond with an ID token")
	}
	return &oauth2.Token{AccessToken: text, Expiry: claims.ExpiresAt.Time}, nil
}

// gcpMetadata reads from the metadata server. Google's client cannot be given an address, so it is not used.
func (f fetcher) gcpMetadata(ctx context.Context, c *policy.GCPAuth, suffix string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.MetadataURL+gcpAccountPath+suffix, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Metadata-Flavor", "Google")
	return read(f.metadataClient(c.MetadataURL), req)
}
