package policy

import (
	"reflect"

	"countersign/policy/config"
)

// The settings of the service itself. Package policy/config decodes them, and documents their fields.
type (
	// Secret is the value behind an env:NAME or file:PATH reference, or the name of a program that prints it. It prints as
	// *** with every fmt verb, in JSON, in text encodings and in slog. The zero Secret is empty.
	Secret = config.Secret
	// Server says how the service is reached and run.
	Server = config.Server
	// ServerTLS is the certificate of the service's own listener.
	ServerTLS = config.TLS
	// Operations says where metrics and profiles are served.
	Operations = config.Operations
	// Database says where the tickets are kept.
	Database = config.Database
	// Slack configures the Slack app through which approvers are asked.
	Slack = config.Slack
	// SMTP configures e-mail notices to approvers.
	SMTP = config.SMTP
	// PagerDuty configures access to PagerDuty's REST API.
	PagerDuty = config.PagerDuty
	// Egress says which destinations are allowed in addition to public addresses over https.
	Egress = config.Egress
	// EgressPolicy relaxes the destination checks. The zero value is the strictest.
	EgressPolicy = config.EgressPolicy
	// Encryption configures the encryption of stored results and callbacks.
	Encryption = config.Encryption
	// Signing holds the keys that Countersign signs with in its own name.
	Signing = config.Signing
	// Audit configures the keys of the audit log and where its checkpoints are published.
	Audit = config.Audit
	// Publish says where checkpoints go in addition to the database. An empty destination is not used.
	Publish = config.Publish
	// Auth says how Countersign signs in to an upstream. Exactly one field is set.
	Auth = config.Auth
	// OAuth2Auth gets a bearer token with the client credentials grant.
	OAuth2Auth = config.OAuth2Auth
	// AWSAuth signs requests with Signature Version 4. The keys come from exactly one of AccessKeyID, WebIdentityToken and
	// MetadataURL.
	AWSAuth = config.AWSAuth
	// GCPAuth gets a token for a Google service account, from exactly one of Key and MetadataURL.
	GCPAuth = config.GCPAuth
	// GitHubAppAuth gets an installation access token of a GitHub App.
	GitHubAppAuth = config.GitHubAppAuth
	// BasicAuth is HTTP Basic authentication.
	BasicAuth = config.BasicAuth
	// QueryAuth adds a secret query parameter to every call.
	QueryAuth = config.QueryAuth
)

// Secrets returns the values of all secrets in the configuration, so that a caller can check that none has leaked.
func (c *Config) Secrets() []string { return config.SecretsIn(reflect.ValueOf(c), nil) }
