// Package config decodes the settings of the service itself: its listeners, database, keys, Slack app and mail server,
// how it signs in to upstreams, and the secrets of all of these. Package policy decodes who may do what.
package config

import "countersign/policy/yamlfile"

// Decoder decodes the service's sections of a configuration. The decoder of package policy embeds it.
type Decoder struct {
	yamlfile.Decoder
	Getenv func(string) string
	// NoSecrets is set when references are not resolved, so their values are not checked.
	NoSecrets bool
	// Appless is set when the Slack app does not exist yet, so its IDs are not required.
	Appless bool
	// Files are the files that secrets were read from.
	Files []string
	// Service is what has been decoded.
	Service Service
}

// Service holds the service's sections. [Decoder.FinishServer] and [Decoder.FinishSlack] complete it.
type Service struct {
	Server     Server
	Database   Database
	Slack      SlackDraft
	SMTP       SMTP
	Egress     Egress
	Encryption Encryption
	Audit      Audit
	Operations Operations
	Signing    Signing
	PagerDuty  PagerDuty

	listen, publicURL yamlfile.Word
}

// DefaultService returns the settings of a configuration without these sections.
func DefaultService() Service {
	return Service{Server: Server{KeepTickets: defaultKeep, MaxBody: defaultBody}}
}
