package policy

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"countersign/policy/config"
	"countersign/policy/yamlfile"
)

// origin returns a callback origin in the canonical form scheme://host:port. It reports an origin that callbacks could
// not be sent to.
func (d *decoder) origin(w yamlfile.Word) (string, bool) {
	u, err := url.Parse(w.Text)
	if err != nil || u.Scheme == "" || u.Hostname() == "" {
		d.Problem(w.At, "write https://host or https://host:port", "this is not an origin")
		return "", false
	}
	policy := d.Service.Egress.Callbacks
	if wrong := originProblem(policy, u, w.Text); wrong != "" {
		d.Problem(w.At, "", "the origin %s", wrong)
		return "", false
	}
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	return u.Scheme + "://" + net.JoinHostPort(strings.ToLower(u.Hostname()), port), true
}

// originProblem says what is wrong with an origin's form or destination, or returns "".
func originProblem(p EgressPolicy, u *url.URL, text string) string {
	switch {
	case u.Scheme != "https" && u.Scheme != "http":
		return "must be https"
	case u.User != nil:
		return "must not have user information"
	case strings.TrimPrefix(u.EscapedPath(), "/") != "" || strings.ContainsAny(text, "?#"):
		return "must not have a path, query or fragment"
	case !config.PlainHost(strings.ToLower(u.Hostname())):
		return "must name one host in ASCII letters, digits, - and ."
	case !config.PlainPort(u):
		return "has a bad port"
	}
	return egressProblem(p, u)
}

// CallbackEgressProblem names each setting of egress.callbacks that keeps callbacks from a URL, or returns "".
func (c *Config) CallbackEgressProblem(u *url.URL) string {
	return egressProblem(c.Egress.Callbacks, u)
}

func egressProblem(p EgressPolicy, u *url.URL) string {
	var problems []string
	if u.Scheme == "http" && !p.AllowHTTP {
		problems = append(problems, "must be https (egress.callbacks.allow_http is off)")
	}
	switch host := strings.ToLower(u.Hostname()); {
	case config.IsLoopback(host) || strings.HasSuffix(host, ".localhost"):
		if !p.AllowLoopback {
			problems = append(problems, "is a loopback address (egress.callbacks.allow_loopback is off)")
		}
	case !allowsHost(p, host):
		problems = append(problems, "is an address outside egress.callbacks.allow_prefixes")
	case !allowsPort(p, u.Port()):
		problems = append(problems, "has a port other than 443 and 8443 (see egress.callbacks.allow_ports)")
	}
	return strings.Join(problems, ", and ")
}

// allowsHost reports whether a host is a name, or an address in AllowPrefixes.
func allowsHost(p EgressPolicy, host string) bool {
	addr, err := netip.ParseAddr(host)
	return err != nil || slices.ContainsFunc(p.AllowPrefixes, func(prefix netip.Prefix) bool { return prefix.Contains(addr) })
}

// allowsPort reports whether a port is allowed. "" is the scheme's default port.
func allowsPort(p EgressPolicy, port string) bool {
	switch {
	case port == "", port == "443", port == "8443", port == "80" && p.AllowHTTP:
		return true
	}
	return slices.ContainsFunc(p.AllowPorts, func(allowed uint16) bool { return strconv.Itoa(int(allowed)) == port })
}
