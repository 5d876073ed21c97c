// Package preset describes the APIs whose own SDKs can use the proxy: where an SDK puts its key, which headers matter,
// which paths occur and what an error looks like. Every function is pure.
package preset

import (
	"maps"
	"slices"
)

// Preset holds the defaults for an upstream of one kind. Header names are in lower case, and * stands for any
// characters.
type Preset struct {
	// KeyFrom lists where a client may put its Countersign key; see [KeySources].
	KeyFrom []string
	// ErrorFormat is one of [ErrorFormats].
	ErrorFormat string
	// Paths lists what a path may contain beyond the strict default. The names are defined in package callcheck.
	Paths []string
	// RequestHeaders are part of the call. IgnoreHeaders are exempt, even if a wildcard here matches them.
	RequestHeaders []string
	// IgnoreHeaders change between attempts or describe the client. They are not forwarded.
	IgnoreHeaders []string
	// ResponseHeaders are passed to the client.
	ResponseHeaders []string
}

// Headers that every preset has.
var (
	commonRequest = []string{
		"accept", "accept-language", "content-encoding", "content-type", "idempotency-key", "if-match", "if-modified-since",
		"if-none-match", "if-range", "if-unmodified-since", "range",
	}
	commonIgnore = []string{
		"accept-encoding", "b3", "baggage", "date", "newrelic", "request-id", "sec-fetch-*", "sentry-trace", "traceparent",
		"tracestate", "uber-trace-id", "user-agent", "x-amzn-trace-id", "x-b3-*", "x-cloud-trace-context", "x-correlation-id",
		"x-datadog-*", "x-request-id",
	}
	commonResponse = []string{
		"accept-ranges", "content-disposition", "content-language", "content-location", "content-type", "etag", "last-modified",
		"link", "location", "request-id", "retry-after", "x-request-id",
	}
)

// encodedNames are the path options of an API whose SDKs percent-encode each parameter.
var encodedNames = []string{"encoded_slash", "exact_routing", "pipe", "semicolon"}

var presets = map[string]Preset{
	"generic": {
		KeyFrom: []string{Basic, Bearer, Token, APIKey, PrivateToken}, ErrorFormat: "problem",
		Paths: []string{"empty_segment", "encoded_slash", "pipe", "semicolon"},
		RequestHeaders: []string{
			"api-version", "cache-control", "content-digest", "content-disposition", "content-language",
			"content-md5", "content-range", "git-protocol", "prefer", "x-api-version", "x-idempotency-key",
		},
		ResponseHeaders: []string{"preference-applied", "ratelimit*", "x-ratelimit-*", "x-total-count"},
	},
	"stripe": {
		KeyFrom: []string{Bearer, Basic}, ErrorFormat: "stripe", Paths: encodedNames,
		RequestHeaders:  []string{"stripe-*"},
		IgnoreHeaders:   []string{"x-stripe-client-*"},
		ResponseHeaders: []string{"idempotency-key", "idempotent-replayed", "original-request", "stripe-*"},
	},
	"github": {
		KeyFrom: []string{Bearer, Token, Basic}, ErrorFormat: "github", Paths: encodedNames,
		RequestHeaders:  []string{"git-protocol", "graphql-features", "time-zone", "x-github-*"},
		ResponseHeaders: []string{"deprecation", "sunset", "x-accepted-*", "x-github-*", "x-oauth-scopes", "x-poll-interval", "x-ratelimit-*"},
	},
	"gitlab": {
		KeyFrom: []string{PrivateToken, Bearer, Basic}, ErrorFormat: "gitlab",
		Paths:           []string{"encoded_dot", "encoded_slash", "exact_routing", "pipe", "semicolon"},
		RequestHeaders:  []string{"git-protocol"},
		ResponseHeaders: []string{"ratelimit-*", "x-gitlab-*", "x-next-*", "x-page", "x-per-page", "x-prev-*", "x-total", "x-total-pages"},
	},
	"openai": {
		KeyFrom: []string{Bearer}, ErrorFormat: "openai", Paths: encodedNames,
		RequestHeaders:  []string{"openai-*"},
		IgnoreHeaders:   []string{"x-client-request-id", "x-stainless-*"},
		ResponseHeaders: []string{"openai-*", "retry-after-ms", "x-ratelimit-*", "x-should-retry"},
	},
	"anthropic": {
		KeyFrom: []string{APIKey, Bearer}, ErrorFormat: "anthropic", Paths: encodedNames,
		RequestHeaders:  []string{"anthropic-*"},
		IgnoreHeaders:   []string{"x-stainless-*"},
		ResponseHeaders: []string{"anthropic-*", "retry-after-ms", "x-should-retry"},
	},
	"aws": {
		KeyFrom: []string{SigV4}, ErrorFormat: "aws",
		Paths: []string{"empty_segment", "encoded_slash", "semicolon"},
		RequestHeaders: []string{
			"cache-control", "content-disposition", "content-language", "content-md5", "content-range", "expires", "smithy-protocol",
			"x-amz-*", "x-amzn-*",
			// Parameters of single services, from botocore's models. The tokens among them are not credentials.
			"allow-revert", "client-token", "description", "graphidentifier", "inputsource", "instance-id", "latest-version-number",
			"match-for-version-type", "mcp-method", "mcp-name", "mcp-protocol-version", "mcp-session-id", "response-content-type",
			"responsecontenttype", "staging", "uniqueids", "useclientcertificateocspendpoint", "versionlabel",
			"x-amz-bucket-object-lock-token", "x-amz-client-token", "x-amzn-client-token", "x-client-token",
		},
		// The client's signature is discarded, and so is what belongs to it.
		IgnoreHeaders: []string{
			"amz-sdk-*", "x-amz-content-sha256", "x-amz-date", "x-amz-region-set", "x-amz-security-token", "x-amz-te", "x-amz-user-agent",
		},
		ResponseHeaders: []string{
			"cache-control", "expires", "smithy-protocol", "x-amz-*", "x-amzn-*",
			// Results of single services, from botocore's models.
			"application-id", "configuration-profile-id", "configuration-version", "created-at", "created-by", "description", "domain-id",
			"ettag", "event-time", "id", "kmskeyarn", "mcp-protocol-version", "mcp-session-id", "next-poll-configuration-token",
			"next-poll-interval-in-seconds", "processing-status", "version-label", "version-number", "versionlabel", "x-assetname",
			"x-packageversion", "x-packageversionrevision",
		},
	},
	"kubernetes": {
		KeyFrom: []string{Bearer}, ErrorFormat: "kubernetes", Paths: []string{"pipe", "semicolon"},
		IgnoreHeaders:   []string{"audit-id", "kubectl-*"},
		ResponseHeaders: []string{"audit-id", "warning", "x-kubernetes-*"},
	},
}

// Unknown reports whether an upstream with this preset, or with "" for none, is an API that Countersign does not know.
func Unknown(name string) bool { return name == "" || name == "generic" }

// Names lists the presets in alphabetical order.
func Names() []string { return slices.Sorted(maps.Keys(presets)) }

// Named returns a copy of a preset, or the zero Preset for an unknown name.
func Named(name string) Preset {
	p, known := presets[name]
	if !known {
		return Preset{}
	}
	p.KeyFrom, p.Paths = slices.Clone(p.KeyFrom), slices.Concat([]string{"base_url"}, p.Paths)
	p.RequestHeaders = slices.Concat(commonRequest, p.RequestHeaders)
	p.IgnoreHeaders = slices.Concat(commonIgnore, p.IgnoreHeaders)
	p.ResponseHeaders = slices.Concat(commonResponse, p.ResponseHeaders)
	return p
}
