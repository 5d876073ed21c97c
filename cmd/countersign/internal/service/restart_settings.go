package service

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"countersign/policy"
)

// needRestart lists the changed settings that a running process cannot apply, such as its listeners, connections and
// published addresses.
func needRestart(start, next *policy.Config) (out []string) {
	for _, f := range []struct {
		name          string
		before, after any
	}{
		{"server.listen", start.Server.Listen, next.Server.Listen},
		{"server.public_url", start.Server.PublicURL, next.Server.PublicURL},
		{"server.tls", start.Server.TLS != nil, next.Server.TLS != nil},
		{"server.data_dir", start.Server.DataDir, next.Server.DataDir},
		{"server.trusted_proxies", fmt.Sprint(start.Server.TrustedProxies), fmt.Sprint(next.Server.TrustedProxies)},
		{"server.drain", start.Server.Drain, next.Server.Drain},
		{"server.keep_tickets", start.Server.KeepTickets, next.Server.KeepTickets},
		{"server.max_body", start.Server.MaxBody, next.Server.MaxBody},
		{"database.url", start.Database.URL.Reveal(), next.Database.URL.Reveal()},
		{"database.read_url", start.Database.ReadURL.Reveal(), next.Database.ReadURL.Reveal()},
		{"database.max_connections", start.Database.MaxConnections, next.Database.MaxConnections},
		{"audit.event_key", keyIdentity(start.Audit.EventKey), keyIdentity(next.Audit.EventKey)},
		{"audit.checkpoint_key", keyIdentity(start.Audit.CheckpointKey), keyIdentity(next.Audit.CheckpointKey)},
		{"audit.log_key", start.Audit.LogKey, next.Audit.LogKey},
		{"audit.event_keys", strings.Join(start.Audit.EventKeys, " "), strings.Join(next.Audit.EventKeys, " ")},
		{"audit.publish", start.Audit.Publish, next.Audit.Publish},
		{"operations.listen", start.Operations.Listen, next.Operations.Listen},
		{"operations.token", start.Operations.Token.Reveal(), next.Operations.Token.Reveal()},
		{"slack", start.Slack.Configured(), next.Slack.Configured()},
	} {
		if f.before != f.after {
			out = append(out, f.name)
		}
	}
	if !start.Slack.Configured() && start.PagerDuty.Token.IsZero() && !next.PagerDuty.Token.IsZero() {
		out = append(out, "pagerduty")
	}
	if start.Slack.Configured() && next.Slack.Configured() {
		out = append(out, slackRestart(start.Slack, next.Slack)...)
	}
	if !reflect.DeepEqual(intersectEgress(start.Egress.Callbacks, next.Egress.Callbacks), next.Egress.Callbacks) {
		out = append(out, "egress.callbacks")
	}
	return out
}

// readAtStart matches the variables that the process, its libraries or the Go runtime read only once.
var readAtStart = regexp.MustCompile(`^((READ_)?DATABASE_URL|LOG_(LEVEL|FORMAT)|(OTEL|SSL_CERT)_.*|PG[A-Z]+|GO(GC|MEMLIMIT|MAXPROCS|DEBUG)|(?i:(https?|no)_proxy))$`)

// startVariables returns those of the changed variables that need a restart.
func startVariables(changed []string) []string {
	return slices.DeleteFunc(changed, func(name string) bool { return !readAtStart.MatchString(name) })
}

// keyIdentity returns what to compare to detect a changed key: its value, or the command of an exec: reference.
func keyIdentity(s policy.Secret) string {
	if _, program := s.Exec(); program {
		return s.Ref()
	}
	return s.Reveal()
}

func slackRestart(start, next policy.Slack) (out []string) {
	if start.APIURL != next.APIURL {
		out = append(out, "slack.api_url")
	}
	if start.AppID != next.AppID {
		out = append(out, "slack.app_id")
	}
	if start.Mode != next.Mode || start.AppToken.Reveal() != next.AppToken.Reveal() {
		out = append(out, "slack.mode and slack.app_token")
	}
	if start.ClientID != next.ClientID || start.ClientSecret.Reveal() != next.ClientSecret.Reveal() || start.RefreshToken.Reveal() != next.RefreshToken.Reveal() {
		out = append(out, "slack.client_id, client_secret and refresh_token")
	}
	if !slices.Equal(start.ResponseHosts, next.ResponseHosts) {
		out = append(out, "slack.response_hosts")
	}
	if !reflect.DeepEqual(start.Proxy, next.Proxy) || start.ProxyAuthorization.Reveal() != next.ProxyAuthorization.Reveal() {
		out = append(out, "slack.proxy and slack.proxy_authorization")
	}
	return out
}

// keepFixed overwrites the settings of next that need a restart with their running values. next must not be shared yet.
func keepFixed(start, initial, next *policy.Config) {
	certificate := next.Server.TLS
	next.Server, next.Database, next.Audit, next.Operations = initial.Server, initial.Database, initial.Audit, initial.Operations
	if certificate != nil && initial.Server.TLS != nil {
		next.Server.TLS = certificate
	}
	next.Egress.Callbacks = intersectEgress(start.Egress.Callbacks, next.Egress.Callbacks)
	if start.Slack.Configured() != next.Slack.Configured() {
		next.Slack = initial.Slack
		return
	}
	fixed := start.Slack
	next.Slack.APIURL, next.Slack.AppID, next.Slack.ResponseHosts = fixed.APIURL, fixed.AppID, fixed.ResponseHosts
	next.Slack.Proxy, next.Slack.ProxyAuthorization = fixed.Proxy, fixed.ProxyAuthorization
	next.Slack.Mode, next.Slack.AppToken = fixed.Mode, fixed.AppToken
	next.Slack.ClientID, next.Slack.ClientSecret, next.Slack.RefreshToken = fixed.ClientID, fixed.ClientSecret, fixed.RefreshToken
}

// intersectEgress allows only what both policies allow. The callback client keeps the policy and proxy it started with,
// so a reload can narrow the policy but not widen it.
func intersectEgress(start, next policy.EgressPolicy) policy.EgressPolicy {
	out := policy.EgressPolicy{
		AllowLoopback: start.AllowLoopback && next.AllowLoopback, AllowHTTP: start.AllowHTTP && next.AllowHTTP,
		Proxy: start.Proxy, ProxyAuthorization: start.ProxyAuthorization,
	}
	for _, prefix := range next.AllowPrefixes {
		if slices.Contains(start.AllowPrefixes, prefix) {
			out.AllowPrefixes = append(out.AllowPrefixes, prefix)
		}
	}
	for _, port := range next.AllowPorts {
		if slices.Contains(start.AllowPorts, port) {
			out.AllowPorts = append(out.AllowPorts, port)
		}
	}
	return out
}
