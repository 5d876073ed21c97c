package config

import (
	"net/url"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

const defaultPagerDutyAPI = "https://api.pagerduty.com"

// PagerDuty configures access to PagerDuty's REST API.
type PagerDuty struct {
	// Token is an API key. It is zero when the file has no such section.
	Token Secret
	// APIURL has no trailing slash. Default https://api.pagerduty.com.
	APIURL string
	// Proxy is the HTTP proxy for connections to PagerDuty, or nil.
	Proxy *url.URL
}

// PagerDuty decodes the pagerduty section.
func (d *Decoder) PagerDuty(n ast.Node) {
	p := &d.Service.PagerDuty
	var api yamlfile.Word
	d.Object(n, "pagerduty", yamlfile.Fields{
		"token":   d.Secret(&p.Token, HeaderSafe),
		"api_url": d.Word(&api),
		"proxy":   d.Proxy(&p.Proxy),
	}, "token")
	p.APIURL = defaultPagerDutyAPI
	if api.Text == "" {
		return
	}
	p.APIURL = d.BaseURL(api, "api_url")
	if u, err := url.Parse(p.APIURL); err == nil && u.Scheme == "http" && !IsLoopback(u.Hostname()) {
		d.Problem(api.At, "", "api_url must be https unless its host is a loopback address")
	}
}
