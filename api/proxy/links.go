package proxy

import (
	"cmp"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

// droppedLinks names the response headers from which a URL was removed.
const droppedLinks = "Countersign-Dropped-Links"

// Origins says where the proxy and the upstream are, for rewriting URLs.
type Origins struct {
	// PublicURL is Countersign's configured URL. If it is empty, the request's Host and HTTPS are used.
	PublicURL string
	Host      string
	HTTPS     bool
	// Upstream is the upstream's base URL, or nil if it was removed from the configuration.
	Upstream *url.URL
	// Paths are the upstream's path options.
	Paths callcheck.PathOptions
	// ByHost is set if the Host header selected the upstream. Links then keep that host, and have no prefix.
	ByHost bool
}

// RewriteLinks points the URLs in the response's headers at the proxy. A client sends its Countersign key to the URLs
// it follows, so they must lead neither straight to the upstream nor to another route of Countersign.
func RewriteLinks(h http.Header, status int, call approvals.Call, at Origins) {
	for _, name := range []string{"Azure-Asyncoperation", "Content-Location", "Link", "Location", "Operation-Location"} {
		lines := h.Values(name)
		if len(lines) == 0 {
			continue
		}
		h.Del(name)
		r := newLinkRewriter(call, at)
		r.redirect = name == "Location" && isRedirect(status)
		rewrite := r.url
		if name == "Link" {
			rewrite = r.linkHeader
		}
		for _, line := range lines {
			if line = rewrite(line); line != "" {
				h.Add(name, line)
			}
		}
		if r.dropped {
			h.Add(droppedLinks, name)
		}
	}
}

// isRedirect reports whether clients follow the Location of a response automatically.
func isRedirect(status int) bool {
	switch status {
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		return true
	}
	return false
}

// linkRewriter rewrites the URLs of one response header.
type linkRewriter struct {
	// prefix is the path below which the client reaches the upstream.
	prefix string
	paths  callcheck.PathOptions
	// called is the URL of the call at the upstream. It is nil if the upstream is not configured any more.
	called   *url.URL
	basePath string
	// origin is Countersign's own URL, and hosts are the names by which clients know it.
	origin   string
	hosts    []string
	redirect bool
	// dropped is set once a URL has been removed.
	dropped bool
}

func newLinkRewriter(call approvals.Call, at Origins) *linkRewriter {
	host, scheme := at.Host, "http"
	if at.HTTPS || strings.HasPrefix(at.PublicURL, "https:") { // a TLS terminator may not say so
		scheme = "https"
	}
	r := &linkRewriter{prefix: Prefix + call.Upstream, paths: at.Paths, origin: cmp.Or(at.PublicURL, scheme+"://"+host)}
	if at.ByHost {
		r.prefix, r.origin = "", scheme+"://"+host
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	r.hosts = []string{strings.Trim(host, "[]")}
	if public, err := url.Parse(at.PublicURL); err == nil {
		r.hosts = append(r.hosts, public.Hostname())
	}
	if base := at.Upstream; base != nil {
		r.basePath = strings.TrimSuffix(base.EscapedPath(), "/")
		if called, err := url.Parse(base.Scheme + "://" + base.Host + r.basePath + call.Path); err == nil {
			called.RawQuery = call.Query
			r.called = called
		}
	}
	return r
}

// linkHeader rewrites each entry of a Link header (RFC 8288) and keeps its parameters.
func (r *linkRewriter) linkHeader(value string) string {
	var kept []string
	for value = strings.TrimLeft(value, " \t,"); value != ""; value = strings.TrimLeft(value, " \t,") {
		target, rest, closed := strings.Cut(value, ">")
		if !closed || !strings.HasPrefix(target, "<") {
			r.dropped = true
			break
		}
		var parameters string
		parameters, value = cutElement(rest)
		if to := r.url(strings.TrimSpace(target[1:])); to != "" {
			kept = append(kept, "<"+to+">"+strings.TrimRight(parameters, " \t"))
		}
	}
	return strings.Join(kept, ", ")
}

// url returns what the client gets for a URL of the upstream's response, or "" if it must not get it.
func (r *linkRewriter) url(target string) string {
	written, err := url.Parse(target)
	if err != nil || r.called == nil {
		r.dropped = true
		return ""
	}
	to := r.called.ResolveReference(written)
	if proxied := r.proxied(to); proxied != "" {
		if written.Host != "" && !r.redirect { // clients pass such a URL to their HTTP library as it is
			return r.origin + proxied
		}
		return proxied
	}
	if r.leadsElsewhere(written) {
		return target
	}
	r.dropped = true
	return ""
}

// proxied returns the proxy's path and query for a URL below the upstream's base URL, or "".
func (r *linkRewriter) proxied(to *url.URL) string {
	path, below := strings.CutPrefix(to.EscapedPath(), r.basePath)
	if !r.paths.BaseURL || r.prefix == "" {
		path = cmp.Or(path, "/")
	}
	if !below || !r.atUpstream(to) || to.User != nil || r.paths.Check(path) != nil {
		return ""
	}
	out := r.prefix + path
	if to.RawQuery != "" {
		out += "?" + to.RawQuery
	}
	if to.Fragment != "" {
		out += "#" + to.EscapedFragment()
	}
	return out
}

// atUpstream reports whether a URL has the upstream's origin. A server behind a TLS terminator often writes the wrong
// scheme, so on default ports either scheme counts. The exception is a redirect from http to https, which would loop.
func (r *linkRewriter) atUpstream(to *url.URL) bool {
	if !isWeb(to) || hostName(to.Hostname()) != hostName(r.called.Hostname()) || explicitPort(to) != explicitPort(r.called) {
		return false
	}
	return to.Scheme == r.called.Scheme || !r.redirect || to.Scheme == "http"
}

// leadsElsewhere reports whether a URL that cannot be proxied is safe to pass on unchanged. A redirect may lead to the
// upstream's host, because clients do not send Authorization to another host when they follow one.
func (r *linkRewriter) leadsElsewhere(written *url.URL) bool {
	if !isWeb(written) {
		return written.Scheme != "" && !r.redirect // such as urn: or mailto:
	}
	if written.Host == "" || (r.atUpstream(written) && !r.redirect) {
		return false
	}
	host := hostName(written.Hostname())
	for _, own := range r.hosts {
		// Go's client also sends Authorization to a subdomain.
		if own = hostName(own); own != "" && (host == own || strings.HasSuffix(host, "."+own)) {
			return false
		}
	}
	return true
}

func isWeb(u *url.URL) bool { return u.Scheme == "http" || u.Scheme == "https" }

func hostName(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

// explicitPort returns the port of a URL, or "" if it is the scheme's default.
func explicitPort(u *url.URL) string {
	if port := u.Port(); (u.Scheme != "http" || port != "80") && (u.Scheme != "https" || port != "443") {
		return port
	}
	return ""
}

func (h *Handler) origins(c echo.Context, x *exchange.Exchange, call approvals.Call) Origins {
	at := Origins{PublicURL: h.Gate.PublicURL, Host: c.Request().Host, HTTPS: c.Scheme() == "https", ByHost: presetRouteOf(c.Request()).byHost}
	if up, known := x.Config.Upstream(call.Upstream); known {
		at.Upstream, at.Paths = up.BaseURL, up.Allowlist().Paths
	}
	return at
}
