package service

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"countersign/internal/egress"
	"countersign/internal/identity"
	"countersign/jobs/upstream"
	"countersign/policy"
)

// loginProviders verifies API tokens and console logins against the configured identity providers. With no provider,
// every token is rejected.
type loginProviders struct {
	console  string // the console's origin
	verifier *identity.Verifier
	current  func() *policy.Config
}

func (s *Service) newLoginProviders(current func() *policy.Config) (loginProviders, error) {
	verifier, err := identity.New(verifierConfig(current, s.cfg.Now, s.cfg.Log))
	return loginProviders{console: s.cfg.consoleURL(), verifier: verifier, current: current}, err
}

// NewLoginVerifier builds a token verifier for the configured identity providers.
func NewLoginVerifier(current func() *policy.Config, now func() time.Time) (*identity.Verifier, error) {
	return identity.New(verifierConfig(current, now, nil))
}

func verifierConfig(current func() *policy.Config, now func() time.Time, log *slog.Logger) identity.Config {
	return identity.Config{
		HTTPFor: func(issuer string) identity.Doer { return providerClient{config: current(), issuer: issuer} },
		Logins:  func() []identity.Login { return logins(current()) },
		Now:     now,
		Logger:  log,
	}
}

// providerClient sends the requests for one provider, with its proxy and its CA. Those requests are rare, so each gets
// its own connection, and a reload applies at once.
type providerClient struct {
	config *policy.Config
	issuer string
}

// Do implements [identity.Doer].
func (c providerClient) Do(req *http.Request) (*http.Response, error) {
	all := issuers(c.config)
	at := slices.Index(all, c.issuer)
	if at < 0 {
		return nil, errors.New("the issuer is no longer configured")
	}
	login := c.config.Logins()[at]
	trusted, err := upstream.ParseTLS(policy.Upstream{CA: login.CA})
	if err != nil {
		return nil, err
	}
	req.Close = true
	return egress.LoginClient(egress.LoginConfig{
		Issuers: func() []string { return all },
		// An issuer on this machine is allowed, for local testing.
		AllowLoopback: func() bool { return slices.ContainsFunc(all, IsLoopbackURL) },
		Tokens:        true, RootCAs: trusted.Authorities,
		Proxy: login.Proxy, ProxyAuthorization: egress.NewSecret(login.ProxyAuthorization.Reveal()),
	}).Do(req) //nolint:gosec // this client checks the destination
}

// consoleLoginEnabled reports whether people can log in to the console without Slack.
func (s *Service) consoleLoginEnabled() bool {
	return s.cfg.DemoLogin || slices.ContainsFunc(s.config.snapshot().Logins(), func(l policy.Login) bool { return l.ClientID != "" })
}

func (p loginProviders) begin(ctx context.Context, issuer string, a identity.Attempt) (string, error) {
	return p.verifier.Begin(ctx, p.client(issuer), a)
}

func (p loginProviders) finish(ctx context.Context, issuer string, a identity.Attempt, code string) (identity.Identity, error) {
	return p.verifier.Finish(ctx, p.client(issuer), a, code)
}

// client returns the console's OAuth client for an issuer.
func (p loginProviders) client(issuer string) identity.Client {
	c := p.current()
	for _, l := range c.Logins() {
		if l.Issuer == issuer {
			client := identity.Client{Issuer: issuer, ID: l.ClientID, Secret: l.ClientSecret.Reveal(), Redirect: p.console + "/console/login/return"}
			if l.Roles != nil {
				client.Scope = l.Roles.Scope
			}
			return client
		}
	}
	return identity.Client{Issuer: issuer}
}

func logins(config *policy.Config) []identity.Login {
	var out []identity.Login
	for _, l := range config.Logins() {
		out = append(out, identity.Login{Issuer: l.Issuer, Audience: l.Audience})
	}
	return out
}

func issuers(config *policy.Config) []string {
	var out []string
	for _, l := range config.Logins() {
		out = append(out, l.Issuer)
	}
	return out
}
