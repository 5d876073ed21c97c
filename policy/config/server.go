package config

import (
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

// Server says how the service is reached and run.
type Server struct {
	// Listen is host:port. Default 127.0.0.1:8080.
	Listen string
	// PublicURL is the base of the URLs that the service hands out, without a trailing slash. It defaults to the
	// scheme and Listen if that is a loopback address with a port.
	PublicURL string
	// DataDir is the embedded database's directory, relative to the working directory. If it is "", the program
	// chooses.
	DataDir string
	// TrustedProxies are the networks of proxies whose X-Forwarded-For header is trusted. Default none.
	TrustedProxies []netip.Prefix
	// Drain bounds the wait for work in progress at shutdown. Default one minute, or more if an upstream's timeout needs it.
	Drain time.Duration
	// KeepTickets is how long a ticket can be read after it ended. Default 30 days.
	KeepTickets time.Duration
	// MaxBody bounds the body of a submission, in bytes. Default 1 MiB.
	MaxBody int64
	// TLS is nil if the listener speaks plain HTTP.
	TLS *TLS `json:",omitempty"`
}

// Operations says where metrics and profiles are served.
type Operations struct {
	// Listen is host:port. With the default, "", the main listener serves the metrics if there is a token.
	Listen string
	// Token is the required bearer token. It may be zero only for a loopback address.
	Token Secret
}

// Database says where the tickets are kept.
type Database struct {
	// URL is the Postgres URL. It is zero if none is configured.
	URL Secret
	// ReadURL is the URL of a standby. It is zero if none is configured.
	ReadURL Secret
	// MaxConnections is the most connections that one process opens. Zero means a default that fits the server.
	MaxConnections int `json:",omitempty"`
}

const (
	defaultListen   = "127.0.0.1:8080"
	day             = 24 * time.Hour
	defaultKeep     = 30 * day
	maxKeep         = 3650 * day
	defaultBody     = 1 << 20
	defaultSlackAPI = "https://slack.com/api/"
)

// Server decodes the server section.
func (d *Decoder) Server(n ast.Node) {
	s := &d.Service.Server
	var dir yamlfile.Word
	var proxies []yamlfile.Word
	d.Object(n, "server", yamlfile.Fields{
		"listen":          d.Word(&d.Service.listen),
		"public_url":      d.Word(&d.Service.publicURL),
		"data_dir":        d.Word(&dir),
		"tls":             d.serverTLS,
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

// FinishServer applies defaults and checks the addresses.
func (d *Decoder) FinishServer() {
	s, public := &d.Service.Server, d.Service.publicURL
	s.Listen = defaultListen
	local := true
	if listen := d.Service.listen; listen.Text != "" {
		host, port, err := net.SplitHostPort(listen.Text)
		if n, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || strconv.FormatUint(n, 10) != port {
			d.Problem(listen.At, "write host:port, such as 127.0.0.1:8080", "listen is not an address")
		}
		s.Listen, local = listen.Text, IsLoopback(host)
	}
	if public.Text != "" {
		s.PublicURL = d.BaseURL(public, "public_url")
		if u, err := url.Parse(s.PublicURL); err == nil && u.Scheme == "http" && !IsLoopback(u.Hostname()) {
			d.Problem(public.At, "", "public_url must be https unless its host is a loopback address")
		} else if err == nil && u.Scheme == "http" && s.TLS != nil {
			d.Problem(public.At, "", "public_url must be https, because server.tls is set")
		} else if err == nil && u.Path != "" {
			d.Warn(public.At, "give Countersign a host of its own", "public_url has a path, and the console does not work below one")
		}
		return
	}
	switch {
	case !local:
		d.Problem(d.Service.listen.At, "set server.public_url", "public_url is needed when listen is not a loopback address")
	case !strings.HasSuffix(s.Listen, ":0"):
		s.PublicURL = s.Scheme() + "://" + s.Listen
	}
}

// Database decodes the database section.
func (d *Decoder) Database(n ast.Node) {
	d.Object(n, "database", yamlfile.Fields{
		"url": d.Secret(&d.Service.Database.URL, nil), "read_url": d.Secret(&d.Service.Database.ReadURL, nil),
		"max_connections": d.Number(&d.Service.Database.MaxConnections, new(yamlfile.Pos), 10, 1000),
	})
}

// Operations decodes the operations section.
func (d *Decoder) Operations(n ast.Node) {
	var listen yamlfile.Word
	d.Object(n, "operations", yamlfile.Fields{
		"listen": d.Word(&listen),
		"token":  d.Secret(&d.Service.Operations.Token, checkOperationsToken),
	})
	if m, ok := n.(*ast.MappingNode); ok && !yamlfile.HasField(m, "listen") && !yamlfile.HasField(m, "token") {
		d.Problem(d.At(n), "", "operations needs listen or token")
	}
	host, port, err := net.SplitHostPort(listen.Text)
	if _, bad := strconv.ParseUint(port, 10, 16); listen.Text != "" && (err != nil || bad != nil) {
		d.Problem(listen.At, "write host:port, such as 127.0.0.1:9090", "listen is not an address")
		return
	}
	if listen.Text != "" && !IsLoopback(host) && d.Service.Operations.Token.IsZero() && !d.NoSecrets {
		d.Problem(listen.At, "set token, or listen on 127.0.0.1", "anyone who can reach this address could read metrics and profiles")
	}
	d.Service.Operations.Listen = listen.Text
}

// checkOperationsToken requires a token that is hard to guess and valid in a header.
func checkOperationsToken(value string) error {
	if len(value) < 24 {
		return errors.New("is shorter than 24 characters")
	}
	return HeaderSafe(value)
}

// ClientAddress returns the client's IP address. connected is the peer's host:port. If the peer is a trusted proxy, the
// result is the last X-Forwarded-For entry that is not one. It is "" if that entry is not an address: the request must
// not appear to come from the proxy.
func (s Server) ClientAddress(connected string, forwardedFor []string) string {
	addr := address(connected)
	if len(forwardedFor) > 0 {
		for _, next := range slices.Backward(strings.Split(strings.Join(forwardedFor, ","), ",")) {
			if !s.trusts(addr) {
				break
			}
			addr = address(strings.TrimSpace(next))
		}
	}
	if !addr.IsValid() {
		return ""
	}
	return addr.String()
}

func (s Server) trusts(addr netip.Addr) bool {
	return slices.ContainsFunc(s.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// address parses an IP address with an optional port, which some proxies add. It returns the zero Addr on failure.
func address(text string) netip.Addr {
	if with, err := netip.ParseAddrPort(text); err == nil {
		return with.Addr().Unmap()
	}
	addr, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if err != nil {
		return netip.Addr{}
	}
	return addr.Unmap()
}
