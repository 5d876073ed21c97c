package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"countersign/cmd/countersign/internal/service"
	"countersign/policy"
)

// checkConfig summarises a valid configuration and warns about risky settings.
func (d *doctor) checkConfig(ctx context.Context) {
	c := d.config
	d.ok(fmt.Sprintf("valid: rules %d, callers %d, upstreams %d, people %d, digest %s",
		len(c.Rules), len(c.Callers), len(c.Upstreams), len(c.People), c.Digest[:12]))
	for _, w := range d.source.AccessWarnings(ctx, c) {
		d.warn(w.Message, w.Hint)
	}
	d.checkPublicURL()
	d.checkDrain()
	d.checkRequesters()
	d.checkCertificates()
}

// renewBefore is how long before expiry a certificate gets a warning.
const renewBefore = 14 * 24 * time.Hour

// checkCertificates checks the expiry of the certificates.
func (d *doctor) checkCertificates() {
	ends := d.config.CertificatesEnd()
	for _, to := range slices.Sorted(maps.Keys(ends)) {
		what := fmt.Sprintf("the certificate for %s expires at %s", to, ends[to].Format(time.RFC3339))
		switch left := ends[to].Sub(d.opts.Now()); {
		case left <= 0:
			d.fail(strings.Replace(what, " expires at ", " expired at ", 1), "TLS handshakes fail until you replace the certificate file")
		case left < renewBefore:
			d.warn(what, "replace the certificate file; it is reloaded automatically")
		default:
			d.ok(what)
		}
	}
}

func (d *doctor) checkPublicURL() {
	u, err := url.Parse(d.config.Server.PublicURL)
	switch overHTTP := d.config.Slack.Configured() && !d.socketMode(); {
	case err != nil || u.Host == "":
		d.warn("server.public_url is not set", "set it, or links in responses, callbacks and cards will not work")
	case overHTTP && service.IsLoopbackURL(u.String()) && !service.IsLoopbackURL(d.config.Slack.APIURL):
		d.fail("server.public_url is "+d.config.Server.PublicURL+", and Slack calls public https addresses only",
			"set it to the address that Slack reaches, or set slack.mode to socket")
	case u.Scheme == "https":
		d.ok("server.public_url is " + d.config.Server.PublicURL)
	default: // the configuration allows http only for loopback addresses
		d.warn("server.public_url is "+d.config.Server.PublicURL, "links work on this machine only, which is enough for testing; cards in a real Slack workspace do not link to the console")
	}
}

// checkDrain warns about upstreams whose calls may outlast a shutdown.
func (d *doctor) checkDrain() {
	for _, up := range d.config.Upstreams {
		if drain := d.config.Server.Drain; up.Timeout > drain {
			d.warn(fmt.Sprintf("server.drain is %s, and a call to %s may take %s", drain, up.Name, up.Timeout),
				"a call interrupted by a shutdown has an unknown outcome; raise server.drain above the timeout")
		}
	}
}

// checkLogins fetches the signing keys of each identity provider, and checks that an operator can sign in.
func (d *doctor) checkLogins(ctx context.Context) {
	d.checkOperators()
	verifier, err := service.NewLoginVerifier(func() *policy.Config { return d.config }, d.opts.Now)
	if err != nil {
		d.fail(err.Error(), "")
		return
	}
	for _, l := range d.config.Logins() {
		if err := verifier.Reach(ctx, l.Issuer); err != nil {
			d.fail(l.Issuer+": "+err.Error(), "requests with its tokens get 503; "+loginAdvice(err))
			continue
		}
		d.ok(l.Issuer + " publishes its signing keys")
	}
}

func loginAdvice(err error) string {
	if text := err.Error(); strings.HasSuffix(text, "status 401") || strings.HasSuffix(text, "status 403") {
		return "the issuer must serve its metadata and keys without a login. In Kubernetes, bind the ClusterRole " +
			"system:service-account-issuer-discovery to the group system:unauthenticated"
	}
	return "check that issuer matches the tokens' iss claim, that this machine can reach it and its jwks_uri, and the login's proxy, proxy_authorization and ca"
}

// lookupTimeout bounds one DNS lookup.
const lookupTimeout = 10 * time.Second

// checkUpstreams resolves the host of each upstream, or of its proxy, and fetches its token. It lists the tools of MCP
// servers, and calls no other upstream.
func (d *doctor) checkUpstreams(ctx context.Context) {
	if len(d.config.Upstreams) == 0 {
		d.warn("no upstreams are configured", "no call can be submitted")
	}
	known := map[string]string{} // lookup error by host; "" if it resolved
	for _, caller := range d.config.Callers {
		for _, e := range caller.Endpoints {
			d.checkPrograms(ctx, caller.Name+"'s callbacks to "+e.Origin, e.Headers)
		}
	}
	for _, up := range d.config.Upstreams {
		d.checkPrograms(ctx, up.Name, up.Credentials)
		host, field := up.BaseURL.Hostname(), "base_url"
		if up.Proxy != nil {
			host, field = up.Proxy.Hostname(), "proxy"
		}
		reason, cached := known[host]
		if !cached {
			reason = lookup(ctx, host)
			known[host] = reason
		}
		if reason != "" {
			d.fail(fmt.Sprintf("%s: %s does not resolve: %s", up.Name, host, reason), "calls to it will fail; correct "+field+" or the name server")
			continue
		}
		d.ok(fmt.Sprintf("%s: %s resolves", up.Name, host))
		d.checkSignIn(ctx, up)
		d.checkTools(ctx, up)
	}
}

// lookup returns why a host does not resolve, or "" if it does.
func lookup(ctx context.Context, host string) string {
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	_, err := net.DefaultResolver.LookupHost(ctx, host)
	var dnsErr *net.DNSError
	switch {
	case errors.As(err, &dnsErr):
		return dnsErr.Err
	case err != nil:
		return err.Error()
	}
	return ""
}

// namedChannels returns the channels in the configuration, and for each the settings that name it.
func (d *doctor) namedChannels() (names []string, where map[string][]string) {
	where = map[string][]string{}
	add := func(name, place string) {
		if name == "" {
			return
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
		if !slices.Contains(where[name], place) {
			where[name] = append(where[name], place)
		}
	}
	add(d.config.Slack.Channel, "slack.channel")
	add(d.config.Slack.FallbackChannel, "slack.fallback_channel")
	add(d.config.Slack.AlertChannel, "slack.alert_channel")
	for _, r := range rulesAndRuns(d.config) {
		for _, s := range r.Stages {
			add(s.Channel, r.Name)
			add(s.Fallback, r.Name)
		}
		add(r.Announce, r.Name)
		if r.BreakGlass != nil {
			add(r.BreakGlass.Announce, r.Name)
		}
	}
	return names, where
}

// rulesAndRuns returns everything that can have stages, with names such as "rule refund" and "run deploy".
func rulesAndRuns(c *policy.Config) (out []policy.Rule) {
	for _, r := range c.Rules {
		r.Name = "rule " + r.Name
		out = append(out, r)
	}
	for _, r := range c.Runs {
		r.Name = "run " + r.Name
		out = append(out, r.Rule)
	}
	return out
}
