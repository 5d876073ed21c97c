package config

import (
	"errors"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

// IsLoopback reports whether a host is localhost or a loopback address.
func IsLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && addr.Unmap().IsLoopback()
}

// BaseURL checks a base URL and returns it without a trailing slash. It returns "" after reporting a problem.
func (d *Decoder) BaseURL(w yamlfile.Word, what string) string {
	if err := CheckBase(w.Text); err != nil {
		d.Problem(w.At, "", "%s %s", what, err)
		return ""
	}
	return strings.TrimRight(w.Text, "/")
}

// CheckBase says why a text is not a base URL, without repeating it.
func CheckBase(text string) error {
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
	case !PlainHost(u.Hostname()):
		return errors.New("must have a host name in lower-case ASCII letters, digits, - and ., or an address")
	case !PlainPort(u):
		return errors.New("has a bad port")
	}
	if _, ok := urlpath.Split(strings.TrimRight(u.EscapedPath(), "/") + "/"); !ok {
		return errors.New("has a path that servers may read in different ways")
	}
	return nil
}

var hostPattern = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$`)

// PlainHost accepts host names and addresses that all parsers read in the same way.
func PlainHost(host string) bool {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Zone() == "" && !addr.Is4In6()
	}
	last := host[strings.LastIndexByte(host, '.')+1:]
	numeric := last != "" && strings.Trim(last, "0123456789") == "" || strings.HasPrefix(last, "0x")
	return len(host) <= 253 && hostPattern.MatchString(host) && !numeric
}

// PlainPort accepts a URL without a port, or with one that all parsers read in the same way.
func PlainPort(u *url.URL) bool {
	if u.Port() == "" {
		return !strings.HasSuffix(u.Host, ":")
	}
	n, err := strconv.ParseUint(u.Port(), 10, 16)
	return err == nil && n > 0 && strconv.FormatUint(n, 10) == u.Port()
}

// prefix parses a network, and refuses one so wide that it would disable the check.
func (d *Decoder) prefix(w yamlfile.Word) (netip.Prefix, bool) {
	p, ok := d.Network(w)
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

// Network reads a network of any width, or a single address.
func (d *Decoder) Network(w yamlfile.Word) (netip.Prefix, bool) {
	if address, err := netip.ParseAddr(w.Text); err == nil && address.Zone() == "" {
		address = address.Unmap()
		return netip.PrefixFrom(address, address.BitLen()), true
	}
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
