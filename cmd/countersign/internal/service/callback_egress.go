package service

import (
	"fmt"
	"net/url"

	"countersign/internal/egress"
	"countersign/policy"
)

// callbackConns is at least the highest concurrency an endpoint can have. Concurrency is limited earlier, so an attempt
// never spends its deadline waiting for a connection.
const callbackConns = 256

func callbackPolicy(c *policy.Config) egress.Policy {
	e := c.Egress.Callbacks
	return egress.Policy{
		AllowLoopback: e.AllowLoopback, AllowHTTP: e.AllowHTTP, AllowPrefixes: e.AllowPrefixes, AllowPorts: e.AllowPorts,
		Proxy: e.Proxy, ProxyAuthorization: egress.NewSecret(e.ProxyAuthorization.Reveal()), MaxConnsPerHost: callbackConns,
	}
}

// CallbackOrigin returns the origin of a callback URL. If a setting of egress refuses the URL, the error names it.
func CallbackOrigin(c *policy.Config, raw string) (string, error) {
	u, err := egress.CheckURL(raw, callbackPolicy(c))
	if err == nil {
		return egress.Origin(u), nil
	}
	if u, bad := url.Parse(raw); bad == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https") {
		if problem := c.CallbackEgressProblem(u); problem != "" {
			return "", fmt.Errorf("%w: it %s. Loosening egress needs a restart", egress.ErrURL, problem)
		}
	}
	return "", err
}
