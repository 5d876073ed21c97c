package upstreamauth

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"countersign/internal/call/callcheck"
	"countersign/internal/egress"
	"countersign/internal/text/boundedjson"
	"countersign/policy"
)

// maxToken bounds a token, in bytes.
const maxToken = 16 << 10

func (f fetcher) oauth2Token(ctx context.Context, c *policy.OAuth2Auth) (*oauth2.Token, error) {
	config := clientcredentials.Config{
		TokenURL: c.TokenURL, ClientID: c.ClientID.Reveal(), ClientSecret: c.ClientSecret.Reveal(), Scopes: c.Scopes,
		EndpointParams: url.Values{},
		AuthStyle:      oauth2.AuthStyleInHeader, // without a style, the library repeats a failed request in the other one
	}
	if c.SecretInBody {
		config.AuthStyle = oauth2.AuthStyleInParams
	}
	for name, value := range c.Params {
		config.EndpointParams.Set(name, value)
	}
	client := f.client(c.TokenURL)
	client.Transport = checkedTransport{client.Transport}
	return config.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
}

// checkedTransport refuses a response that would take too much memory in the library, which keeps all its members.
type checkedTransport struct{ base http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t checkedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body) // the base bounds it
	if err := errors.Join(err, resp.Body.Close(), boundedjson.Check(body, new(any))); err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// bearer converts the result of a token request to a signer that sends the token in the Authorization header.
func bearer(t *oauth2.Token, err error) (signer, time.Time, error) {
	if err != nil {
		return nil, time.Time{}, err
	}
	if t.AccessToken == "" || len(t.AccessToken) > maxToken || !callcheck.PlainValue(t.AccessToken) {
		return nil, time.Time{}, errors.New("the response has no token that can be sent in a header")
	}
	return func(req *http.Request, _ []byte) ([]egress.Secret, error) {
		req.Header.Set("Authorization", "Bearer "+t.AccessToken)
		return secrets(t.AccessToken), nil
	}, t.Expiry, nil
}

// read sends a token request and returns the body of a successful response. The client bounds the body.
func read(client *httpClient, req *http.Request) ([]byte, error) {
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = &oauth2.RetrieveError{Response: resp, Body: body}
	}
	return body, err
}
