package mcp

import (
	"cmp"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"
	"github.com/modelcontextprotocol/go-sdk/oauthex"

	"countersign/api/problem"
	"countersign/policy"
)

// MetadataPath is followed by the path of the resource (RFC 9728 section 3.1).
const MetadataPath = "/.well-known/oauth-protected-resource"

// baseURL returns the address at which clients reach this server.
func (s *Server) baseURL(c echo.Context) string {
	return cmp.Or(s.Gate.PublicURL, c.Scheme()+"://"+c.Request().Host)
}

// ResourceMetadata tells a client which identity providers issue tokens for callers. The response is the same for
// every name below /mcp, so it does not reveal which upstreams exist. Without a provider there is no metadata: MCP
// requires at least one, and clients would start a sign-in that cannot succeed.
func (s *Server) ResourceMetadata(c echo.Context) error {
	config := s.Policy()
	if config == nil {
		return problem.New(problem.NotReady, "the configuration is not loaded yet")
	}
	issuers := issuersOf(config)
	if len(issuers) == 0 {
		return problem.New(problem.NotFound, "no caller signs in with OAuth; send a caller's key as Authorization: Bearer")
	}
	return c.JSON(http.StatusOK, oauthex.ProtectedResourceMetadata{
		Resource:     s.baseURL(c) + strings.TrimPrefix(c.Request().URL.EscapedPath(), MetadataPath),
		ResourceName: "Countersign", AuthorizationServers: issuers, BearerMethodsSupported: []string{"header"},
	})
}

// issuersOf returns the identity providers of callers. config may be nil.
func issuersOf(config *policy.Config) (issuers []string) {
	if config == nil {
		return nil
	}
	for _, caller := range config.Callers {
		for _, login := range caller.Logins {
			issuers = append(issuers, login.Issuer)
		}
	}
	slices.Sort(issuers)
	return slices.Compact(issuers)
}

// ChallengeWithMetadata adds the address of the resource metadata to the challenge of a 401.
func (s *Server) ChallengeWithMetadata(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		err := next(c)
		if f, ok := errors.AsType[*problem.Error](err); ok && f.Code == problem.Unauthenticated && len(issuersOf(s.Policy())) > 0 {
			address := s.baseURL(c) + MetadataPath + strings.TrimSuffix(c.Request().URL.EscapedPath(), "/")
			return f.With(echo.HeaderWWWAuthenticate, f.Header.Get(echo.HeaderWWWAuthenticate)+`, resource_metadata="`+address+`"`)
		}
		return err
	}
}

// CheckOrigin refuses requests from other sites' pages, as MCP requires against DNS rebinding.
func (s *Server) CheckOrigin(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if origin := c.Request().Header.Get(echo.HeaderOrigin); origin != "" && !trustedOrigin(origin, s.Gate.PublicURL) {
			return problem.New(problem.Denied, "requests from the origin %s are not accepted; call from a program, not from a web page", problem.Quote(origin))
		}
		return next(c)
	}
}

// trustedOrigin reports whether an origin is the public URL's. A server on a loopback address trusts all such addresses.
func trustedOrigin(origin, publicURL string) bool {
	from, err := url.Parse(origin)
	own, ownErr := url.Parse(cmp.Or(publicURL, "http://localhost"))
	if err != nil || ownErr != nil {
		return false
	}
	return from.Scheme == own.Scheme && strings.EqualFold(from.Host, own.Host) || isLoopback(from.Hostname()) && isLoopback(own.Hostname())
}

func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && addr.IsLoopback()
}
