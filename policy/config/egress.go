package config

import (
	"net/netip"
	"net/url"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

// Egress says which destinations are allowed in addition to public addresses over https.
type Egress struct {
	Callbacks EgressPolicy
}

// EgressPolicy relaxes the destination checks. The zero value is the strictest.
type EgressPolicy struct {
	// AllowLoopback allows loopback addresses, for development.
	AllowLoopback bool
	// AllowHTTP allows plain http, including port 80.
	AllowHTTP bool
	// AllowPrefixes are private networks to allow.
	AllowPrefixes []netip.Prefix
	// AllowPorts are allowed in addition to 443 and 8443.
	AllowPorts []uint16
	// Proxy is the HTTP proxy for callbacks, as http://host:port, or nil. The destination checks still apply.
	Proxy *url.URL `json:",omitempty"`
	// ProxyAuthorization is the value of the proxy's Proxy-Authorization header.
	ProxyAuthorization Secret `json:",omitzero"`
}

// Egress decodes the egress section.
func (d *Decoder) Egress(n ast.Node) {
	d.Object(n, "egress", yamlfile.Fields{"callbacks": d.egressPolicy(&d.Service.Egress.Callbacks)})
}

func (d *Decoder) egressPolicy(dst *EgressPolicy) yamlfile.Field {
	return func(n ast.Node) {
		var prefixes []yamlfile.Word
		var authorizationAt yamlfile.Pos
		d.Object(n, "callbacks", yamlfile.Fields{
			"allow_loopback": d.Boolean(&dst.AllowLoopback),
			"allow_http":     d.Boolean(&dst.AllowHTTP),
			"allow_prefixes": d.Words("allow_prefixes", &prefixes),
			"allow_ports":    d.ports(&dst.AllowPorts),
			"proxy":          d.Proxy(&dst.Proxy),

			"proxy_authorization": d.WithPos(&authorizationAt, d.Secret(&dst.ProxyAuthorization, HeaderSafe)),
		})
		d.NeedProxy(n, authorizationAt, "set proxy")
		for _, w := range prefixes {
			if prefix, ok := d.prefix(w); ok {
				dst.AllowPrefixes = append(dst.AllowPrefixes, prefix)
			}
		}
	}
}

func (d *Decoder) ports(dst *[]uint16) yamlfile.Field {
	return d.List("allow_ports", func(n ast.Node) {
		var port int
		var at yamlfile.Pos
		d.Number(&port, &at, 1, 65535)(n)
		if port > 0 {
			*dst = append(*dst, uint16(port))
		}
	})
}

// NeedProxy reports an object that has proxy_authorization at a position, and no proxy. The position is zero without that key.
func (d *Decoder) NeedProxy(object ast.Node, at yamlfile.Pos, hint string) {
	if m, ok := object.(*ast.MappingNode); ok && at.Src != nil && !yamlfile.HasField(m, "proxy") {
		d.Problem(at, hint, "proxy_authorization is set, but there is no proxy")
	}
}

// Proxy decodes the address of a proxy. The address never holds credentials.
func (d *Decoder) Proxy(dst **url.URL) yamlfile.Field {
	return func(n ast.Node) {
		var w yamlfile.Word
		if d.Word(&w)(n); w.Text == "" {
			return
		}
		u, err := url.Parse(w.Text)
		if err := CheckBase(w.Text); err != nil {
			d.Problem(w.At, "", "proxy %s", err)
			return
		}
		if err != nil || u.Path != "" || u.Port() == "" {
			d.Problem(w.At, "write http://host:port", "proxy must have a port and no path")
			return
		}
		*dst = u
	}
}
