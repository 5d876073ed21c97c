package policy

import (
	"errors"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/internal/urlpath"
	"countersign/policy/internal/yamlfile"
)

const (
	defaultListen   = "127.0.0.1:8080"
	defaultDrain    = time.Minute
	drainMargin     = 10 * time.Second // the default drain exceeds every upstream's timeout by this much
	defaultKeep     = 30 * day
	maxKeep         = 3650 * day
	defaultBody     = 1 << 20
	defaultSlackAPI = "https://slack.com/api/"
)

func (d *decoder) server(n ast.Node) {
	s := &d.draft.server
	var dir yamlfile.Word
	var proxies []yamlfile.Word
	d.Object(n, "server", yamlfile.Fields{
		"listen":          d.Word(&d.draft.listen),
		"public_url":      d.Word(&d.draft.publicURL),
		"data_dir":        d.Word(&dir),
		"drain":           d.Duration(&s.Drain, time.Second, 20*time.Minute),
		"keep_tickets":    d.Duration(&s.KeepTickets, day, maxKeep),
		"max_body":        d.Size(&s.MaxBody, 1<<10, 16<<20),
		"trusted_proxies": d.Words("trusted_proxies", &proxies),
	})
	s.DataDir = dir.Text
	for _, w := range proxies {
		// A very wide network would let callers forge their own address.
		if prefix, ok := d.prefix(w); ok {
			s.TrustedProxies = append(s.TrustedProxies, prefix)
		}
	}
}

// finishServer applies defaults and checks the addresses.
func (d *decoder) finishServer() {
	s, public := &d.draft.server, d.draft.publicURL
	s.Listen = defaultListen
	local := true
	if listen := d.draft.listen; listen.Text != "" {
		host, port, err := net.SplitHostPort(listen.Text)
		if n, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || strconv.FormatUint(n, 10) != port {
			d.Problem(listen.At, "write host:port, such as 127.0.0.1:8080", "listen is not an address")
		}
		s.Listen, local = listen.Text, isLoopback(host)
	}
	if public.Text != "" {
		s.PublicURL = d.baseURL(public, "public_url")
		if u, err := url.Parse(s.PublicURL); err == nil && u.Scheme == "http" && !isLoopback(u.Hostname()) {
			d.Problem(public.At, "", "public_url must be https unless its host is a loopback address")
		}
		return
	}
	switch {
	case !local:
		d.Problem(d.draft.listen.At, "set server.public_url", "public_url is needed when listen is not a loopback address")
	case !strings.HasSuffix(s.Listen, ":0"):
		s.PublicURL = "http://" + s.Listen
	}
}

func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && addr.Unmap().IsLoopback()
}

// baseURL checks a base URL and returns it without a trailing slash. It returns "" after reporting a problem.
func (d *decoder) baseURL(w yamlfile.Word, what string) string {
	if err := checkBase(w.Text); err != nil {
		d.Problem(w.At, "", "%s %s", what, err)
		return ""
	}
	return strings.TrimRight(w.Text, "/")
}

// checkBase says why a text is not a base URL, without repeating it.
func checkBase(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Opaque != "" || u.Hostname() == "":
		return errors.New("is not an absolute URL")
	case u.Scheme != "https" && u.Scheme != "http":
		return errors.New("must be http or https")
	case u.User != nil || strings.Contains(u.Host, "@"):
		return errors.New("must not have user information; use credentials")
	case strings.ContainsAny(text, "?#"):
		return errors.New("must not have a query or fragment")
	case !plainHost(u.Hostname()):
		return errors.New("must have a host name in lower-case ASCII letters, digits, - and ., or an address")
	case !plainPort(u):
		return errors.New("has a bad port")
	}
	if _, ok := urlpath.Split(strings.TrimRight(u.EscapedPath(), "/") + "/"); !ok {
		return errors.New("has a path that servers may read in different ways")
	}
	return nil
}

var hostPattern = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$`)

// plainHost accepts host names and addresses that all parsers read in the same way.
func plainHost(host string) bool {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Zone() == "" && !addr.Is4In6()
	}
	last := host[strings.LastIndexByte(host, '.')+1:]
	numeric := last != "" && strings.Trim(last, "0123456789") == "" || strings.HasPrefix(last, "0x")
	return len(host) <= 253 && hostPattern.MatchString(host) && !numeric
}

func plainPort(u *url.URL) bool {
	if u.Port() == "" {
		return !strings.HasSuffix(u.Host, ":")
	}
	n, err := strconv.ParseUint(u.Port(), 10, 16)
	return err == nil && n > 0 && strconv.FormatUint(n, 10) == u.Port()
}

func (d *decoder) database(n ast.Node) {
	d.Object(n, "database", yamlfile.Fields{
		"url": d.secret(&d.draft.database.URL, nil), "read_url": d.secret(&d.draft.database.ReadURL, nil),
		"max_connections": d.Number(&d.draft.database.MaxConnections, new(yamlfile.Pos), 10, 1000),
	})
}

var (
	teamPattern = regexp.MustCompile(`^[TE][A-Z0-9]{1,31}$`)
	appPattern  = regexp.MustCompile(`^A[A-Z0-9]{1,31}$`)
	userPattern = regexp.MustCompile(`^[UW][A-Z0-9]{1,31}$`)
	// groupPattern matches user group IDs, and enterprisePattern Enterprise Grid organisation IDs.
	groupPattern      = regexp.MustCompile(`^S[A-Z0-9]{1,31}$`)
	enterprisePattern = regexp.MustCompile(`^E[A-Z0-9]{1,31}$`)
	channelForm       = regexp.MustCompile(`^(#[^\s#@:,A-Z]{1,80}|[CGD][A-Z0-9]{2,31})$`)
)

// secrets decodes a list of at most so many references.
func (d *decoder) secrets(what string, dst *[]Secret, most int, check func(string) error) yamlfile.Field {
	return func(n ast.Node) {
		d.List(what, func(item ast.Node) {
			var s Secret
			d.secret(&s, check)(item)
			if s.IsZero() {
				return
			}
			for _, before := range *dst {
				if before.ref == s.ref {
					d.Problem(d.At(item), "", "%s has %s twice", what, s.ref)
				}
			}
			*dst = append(*dst, s)
		})(n)
		if seq, ok := n.(*ast.SequenceNode); ok && len(seq.Values) > most {
			d.Problem(d.At(n), "", "%s has %d items, at most %d are allowed", what, len(seq.Values), most)
		}
	}
}

// headerSafe accepts a valid header value.
func headerSafe(value string) error {
	if strings.TrimSpace(value) != value {
		return errors.New("has spaces around it")
	}
	for i := range len(value) {
		if value[i] < ' ' || value[i] > '~' {
			return errors.New("has a character that is not allowed in a header")
		}
	}
	return nil
}

func (d *decoder) egress(n ast.Node) {
	d.Object(n, "egress", yamlfile.Fields{"callbacks": d.egressPolicy(&d.draft.egress.Callbacks)})
}

func (d *decoder) egressPolicy(dst *EgressPolicy) yamlfile.Field {
	return func(n ast.Node) {
		var prefixes []yamlfile.Word
		d.Object(n, "callbacks", yamlfile.Fields{
			"allow_loopback": d.Boolean(&dst.AllowLoopback),
			"allow_http":     d.Boolean(&dst.AllowHTTP),
			"allow_prefixes": d.Words("allow_prefixes", &prefixes),
			"allow_ports":    d.ports(&dst.AllowPorts),
			"proxy":          d.proxy(&dst.Proxy),
		})
		for _, w := range prefixes {
			if prefix, ok := d.prefix(w); ok {
				dst.AllowPrefixes = append(dst.AllowPrefixes, prefix)
			}
		}
	}
}

func (d *decoder) ports(dst *[]uint16) yamlfile.Field {
	return d.List("allow_ports", func(n ast.Node) {
		var port int
		var at yamlfile.Pos
		d.Number(&port, &at, 1, 65535)(n)
		if port > 0 {
			*dst = append(*dst, uint16(port))
		}
	})
}

// prefix parses a network, and refuses one so wide that it would disable the check.
func (d *decoder) prefix(w yamlfile.Word) (netip.Prefix, bool) {
	p, ok := d.network(w)
	widest := 7
	if p.Addr().Is4() {
		widest = 8
	}
	if ok && p.Bits() < widest {
		d.Problem(w.At, "", "the network is too wide; at least /%d is required", widest)
		return netip.Prefix{}, false
	}
	return p, ok
}

// network reads a network of any width.
func (d *decoder) network(w yamlfile.Word) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(w.Text)
	switch {
	case err != nil:
		d.Problem(w.At, "write 10.1.0.0/16", "this is not a network")
	case p.Masked() != p:
		d.Problem(w.At, "write "+p.Masked().String(), "the network has host bits set")
	default:
		return p, true
	}
	return netip.Prefix{}, false
}

// serverWithDrain returns the server's settings. By default, a drain outlasts the longest call.
func (d *draft) serverWithDrain() Server {
	s := d.server
	if s.Drain == 0 {
		s.Drain = defaultDrain
		for _, u := range d.upstreams {
			s.Drain = max(s.Drain, u.Timeout+drainMargin)
		}
	}
	return s
}
