package api

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/api/proxy"
	"countersign/approvals"
	"countersign/internal/call/preset"
	"countersign/internal/identity"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

// authenticate identifies the client: a caller or a person, by key or by token. It also takes the configuration
// snapshot that the whole request uses.
func (s *Server) authenticate(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		x := exchange.Of(c.Request().Context())
		key := requestKey(c.Request())
		config := s.policy()
		if config == nil {
			return problem.New(problem.NotReady, "the configuration is not loaded yet").RetryAfter(time.Second)
		}
		x.Config, x.ReportsRun = config, slices.Contains(runReports, c.Path())
		if err := s.resolveIdentity(c.Request().Context(), x, key, c.RealIP()); err != nil {
			return err
		}
		if x.Caller.Name == "" && x.Person.Name == "" {
			if key != "" {
				s.failedLogins.add(c.RealIP(), key)
			}
			if key == "" && proxy.WaitsForChallenge(c.Request()) {
				return unauthenticated(key) // not a failure: this is the first step of every command
			}
			return s.authFailure(c.RealIP(), key)
		}
		if x.Person.Name != "" && c.Request().Method != http.MethodPost { // a change reads the register under the ticket's lock
			if err := s.refreshRegister(c.Request().Context(), x); err != nil {
				return err
			}
		}
		return next(c)
	}
}

// refreshRegister gives a request the current register of accounts.
func (s *Server) refreshRegister(ctx context.Context, x *exchange.Exchange) (err error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	x.Config, err = x.Config.Refreshed(ctx)
	return err
}

// clientAddress returns the client's IP address. It trusts X-Forwarded-For only from configured proxies.
func (s *Server) clientAddress(r *http.Request) string {
	var server policy.Server
	if config := s.policy(); config != nil {
		server = config.Server
	}
	return server.ClientAddress(r.RemoteAddr, r.Header.Values("X-Forwarded-For"))
}

// resolveIdentity sets the caller or person that a key or token belongs to. It sets neither for an unknown one, and refuses
// an inactive person and their caller. A run can still learn of its end, and report its exit status.
func (s *Server) resolveIdentity(ctx context.Context, x *exchange.Exchange, key, ip string) error {
	if err := s.resolveHolder(ctx, x, key, ip); err != nil {
		return err
	}
	holder := cmp.Or(x.Person.Name, x.Caller.Person)
	isRunReport := x.Run != nil && x.ReportsRun
	if why := x.Config.Directory().Inactive[holder]; why != "" && !isRunReport {
		return problem.New(problem.Unauthenticated, "this key belongs to %s, who is inactive, because %s", holder, why).
			With("WWW-Authenticate", `Bearer realm="countersign", error="invalid_token"`).Because(problem.ErrKnownKey)
	}
	return nil
}

// resolveHolder finds the holder of a key or token. A key with the personal prefix is never tried as anything else.
func (s *Server) resolveHolder(ctx context.Context, x *exchange.Exchange, key, ip string) error {
	switch {
	case key == "":
		return nil
	case approvals.RunOfKey(key) != "":
		return s.resolveRunKey(ctx, x, key, ip)
	case strings.HasPrefix(key, personPrefix):
		if person, known := x.Config.PersonByKey(key, s.now()); known {
			x.Person, x.Ref = person, "key"
			return nil
		}
		return x.Config.CheckUnknown(key)
	}
	if caller, k, known := x.Config.CallerByKey(key, s.now()); known {
		s.acceptCallerKey(ctx, x, caller, k, ip)
		return nil
	}
	return s.resolveToken(ctx, x, key)
}

const (
	// personPrefix is the prefix of every personal key.
	personPrefix = "csp_"
	// maxRef bounds the account reference that the audit log stores, in bytes.
	maxRef = 512
)

// acceptCallerKey accepts a caller's key unless it comes from a network that is not allowed. The key may then have been
// stolen, so the response is the same as for an unknown key.
func (s *Server) acceptCallerKey(ctx context.Context, x *exchange.Exchange, caller policy.Caller, key policy.CallerKey, ip string) {
	// An unparsable address matches no network.
	if addr, _ := netip.ParseAddr(ip); !key.MayFrom(addr) {
		s.reportWrongNetwork(ctx, caller, key, ip)
		return
	}
	x.Caller, x.APIKey = restrictToKey(caller, key), key
	s.store.NoteKeyUse(key.Hash, s.now())
	if key.Name != "" {
		x.Ref = shorten.Bytes("key "+key.Name, maxRef)
	}
}

// wrongNetworkRate limits the reports about each key, because a thief may try it any number of times.
var wrongNetworkRate = policy.Rate{N: 1, Per: time.Minute}

// reportWrongNetwork logs and audits the use of a key from a network that is not allowed.
func (s *Server) reportWrongNetwork(ctx context.Context, caller policy.Caller, key policy.CallerKey, ip string) {
	name := caller.Name + "/" + key.Name
	if !s.take(bucket{"stray", name}, wrongNetworkRate).Allowed {
		return
	}
	s.log.WarnContext(ctx, "refused a valid key from a network that is not allowed",
		slog.String("caller", caller.Name), slog.String("key", key.Name), slog.String("remote_ip", ip))
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	actor := approvals.Actor{Kind: approvals.ActorCaller, Name: caller.Name, Via: "api"}
	err := s.store.NoteServiceEvent(ctx, "key/"+name, "key.astray", actor, map[string]string{"remote_ip": ip})
	if err != nil { // the request is still refused
		s.log.ErrorContext(ctx, "a service event could not be written", slog.Any("error", err))
	}
}

// resolveToken sets the caller or person that a token belongs to. A token that matches both is rejected, because its
// holder could approve their own calls.
func (s *Server) resolveToken(ctx context.Context, x *exchange.Exchange, token string) error {
	if s.identify == nil || strings.Count(token, ".") != 2 {
		return nil
	}
	who, err := s.identify(ctx, token)
	switch {
	case errors.Is(err, identity.ErrInvalid):
		x.TokenError = shorten.Bytes(err.Error(), maxRef)
		return nil
	case err != nil:
		return problem.New(problem.Unavailable, "the token's signing key cannot be fetched from the identity provider now; try again").RetryAfter(5 * time.Second).Because(err)
	}
	person, isPerson := x.Config.PersonByLogin(who.Issuer, who.Subject, who.Email)
	caller, isCaller := x.Config.CallerByToken(who.Issuer, who.Subject, who.Claims)
	if x.Requester = x.Config.RequesterByToken(caller, who.Issuer, who.Subject, who.Claims); x.Requester != nil {
		isPerson = false // a job's token may have the address of the person who started it
	}
	if isPerson && isCaller {
		s.log.WarnContext(ctx, "refused a token that matches both a person and a caller",
			slog.String("person", person.Name), slog.String("caller", caller.Name))
		return nil
	}
	ref := shorten.Bytes(who.Issuer+" "+who.Subject, maxRef)
	switch {
	case isPerson:
		x.Person, x.Ref = person, ref
	case isCaller:
		x.Caller, x.Ref = caller, ref
	default:
		x.TokenError = "the token is valid but matches no person or caller, or more than one caller: " + ref
		if who.Email == "" {
			x.TokenError += "; it has no verified e-mail address (email_verified)"
		}
		return cmp.Or(x.Config.CheckUnknown(who.Issuer+" "+who.Subject), x.Config.CheckUnknown(who.Email))
	}
	return nil
}

// requestKey returns the key or token of a request. The preset of a proxied request says where it is.
func requestKey(r *http.Request) string {
	upstream, _ := proxy.UpstreamOf(r)
	if key := bearer(r.Header); key != "" && upstream.Preset == "" {
		return key
	}
	return preset.Key(r.Header, upstream.KeyFrom)
}

// bearer returns the credential in the Authorization header (RFC 6750 section 2.1), or "" unless there is exactly one.
func bearer(h http.Header) string {
	values := h.Values(echo.HeaderAuthorization)
	if len(values) != 1 {
		return ""
	}
	scheme, key, _ := strings.Cut(values[0], " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(key)
}

// authFailure returns 401, or 429 after too many failures from one network. The limit never applies to a valid key:
// keys are too long to guess, and behind a load balancer all callers may share an address.
func (s *Server) authFailure(ip, key string) error {
	if !s.authFailures.Take(network(ip), authFailureBurst, authFailureBurst*authFailureInterval, s.now()).Allowed {
		f := problem.New(problem.QuotaExceeded, "too many failed authentications from this address; send a valid key or token").RetryAfter(authFailureInterval)
		f.Violated = []string{problem.AuthFailuresPolicy}
		return f.With("RateLimit-Policy", `"auth-failures";q=10;w=60`).With("RateLimit", `"auth-failures";r=0;t=`+problem.Seconds(authFailureInterval))
	}
	return unauthenticated(key)
}

func unauthenticated(key string) error {
	challenge := `Bearer realm="countersign"`
	if key != "" {
		challenge += `, error="invalid_token"`
	}
	return problem.New(problem.Unauthenticated, "send a valid key or token as Authorization: Bearer …").With("WWW-Authenticate", challenge)
}

const (
	// authFailureBurst and authFailureInterval limit failed authentications per network.
	authFailureBurst    = 10
	authFailureInterval = 6 * time.Second
	// maxFailingNetworks bounds how many networks are remembered.
	maxFailingNetworks = 8192
)

// network returns the addresses that one client is assumed to control: an IPv4 address or an IPv6 /64. Invalid
// addresses share the zero prefix.
func network(ip string) netip.Prefix {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return netip.Prefix{}
	}
	addr = addr.Unmap().WithZone("")
	bits := 64
	if addr.Is4() {
		bits = 32
	}
	prefix, err := addr.Prefix(bits)
	if err != nil {
		return netip.Prefix{}
	}
	return prefix
}
