package proxy

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"countersign/policy"
)

// presetRoute says which upstream a request is for. It is known before authentication, because the
// preset says where the key is and how an error looks.
type presetRoute struct {
	upstream policy.Upstream
	// byHost is set if the Host header selected the upstream.
	byHost bool
}

type presetRouteKey struct{}

// presetRouteOf returns the request's route. Its upstream is zero if the request is for anything else.
func presetRouteOf(r *http.Request) presetRoute {
	route, _ := r.Context().Value(presetRouteKey{}).(presetRoute)
	return route
}

// Route finds the upstream that a request is for. With a preset, it gives the request the usual form /proxy/{upstream}/{path}.
func Route(current func() *policy.Config, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route, target, found := findPresetRoute(current(), r)
		if found {
			r = r.WithContext(context.WithValue(r.Context(), presetRouteKey{}, route))
		}
		if route.upstream.Preset != "" {
			prefix := Prefix + route.upstream.Name
			// The router needs only the prefix. The call is read from RequestURI.
			r.URL = &url.URL{Path: prefix + "/" + strings.TrimPrefix(pathOf(target), "/"), RawQuery: r.URL.RawQuery}
			r.RequestURI = prefix + target
		}
		next.ServeHTTP(w, r)
	})
}

// findPresetRoute also returns the request's raw path and query below the upstream.
func findPresetRoute(config *policy.Config, r *http.Request) (route presetRoute, target string, found bool) {
	if config == nil {
		return presetRoute{}, "", false
	}
	if upstream, ok := upstreamByHost(config, r.Host); ok {
		return presetRoute{upstream: upstream, byHost: true}, originForm(r.RequestURI), true
	}
	rest, proxied := strings.CutPrefix(r.RequestURI, Prefix)
	if !proxied {
		return presetRoute{}, "", false
	}
	name := rest[:strings.IndexAny(rest+"/", "/?")]
	upstream, _ := config.Upstream(name)
	return presetRoute{upstream: upstream}, rest[len(name):], upstream.ErrorFormat != ""
}

// originForm returns the raw path and query of a request target, which may be an absolute URL (RFC 9112 section 3.2).
func originForm(target string) string {
	if strings.HasPrefix(target, "/") {
		return target
	}
	_, rest, _ := strings.Cut(target, ":")
	if authority, ok := strings.CutPrefix(rest, "//"); ok {
		rest = authority[strings.IndexAny(authority+"/", "/?"):]
	}
	return "/" + strings.TrimPrefix(rest, "/")
}

// upstreamByHost prefers an upstream that lists the host with its port.
func upstreamByHost(config *policy.Config, host string) (policy.Upstream, bool) {
	host = strings.ToLower(host)
	name := host
	if _, port, err := net.SplitHostPort(host); err == nil {
		name = strings.TrimSuffix(host, ":"+port)
	}
	for _, want := range []string{host, strings.TrimSuffix(name, ".")} {
		for i := range config.Upstreams {
			if slices.Contains(config.Upstreams[i].Hosts, want) {
				return config.Upstreams[i], true
			}
		}
	}
	return policy.Upstream{}, false
}

// pathOf returns the decoded path of a request target that net/http has accepted.
func pathOf(target string) string {
	escaped, _, _ := strings.Cut(target, "?")
	path, _ := url.PathUnescape(escaped)
	return path
}

// UpstreamOf returns the upstream that a proxied request is for, or false if the request is for anything else.
func UpstreamOf(r *http.Request) (policy.Upstream, bool) {
	upstream := presetRouteOf(r).upstream
	return upstream, upstream.Name != ""
}
