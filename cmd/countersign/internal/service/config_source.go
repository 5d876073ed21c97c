package service

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"countersign/jobs"
	"countersign/policy"
)

// ConfigError is a mistake in the configuration or the flags. The command exits with code 2.
type ConfigError struct{ Err error }

// Error returns the underlying message.
func (e ConfigError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e ConfigError) Unwrap() error { return e.Err }

// ConfigSource reads a configuration file or directory, and remembers what it read.
type ConfigSource struct {
	Path   string
	Getenv func(string) string
	Strict bool
	// secrets lists the files that the configuration's secrets come from.
	secrets []string
	// read is the fingerprint of the files at the last Load.
	read fingerprint
}

func (s *ConfigSource) fingerprint() fingerprint { return fingerprintOf(s.Path, s.secrets...) }

// Load reads and validates the configuration. It takes the fingerprint first, so the next poll detects a change made
// during the read.
func (s *ConfigSource) Load() (*policy.Config, error) {
	s.read = s.fingerprint()
	config, err := policy.Load(s.Path, s.Getenv)
	if files := policy.SecretFiles(s.Path); !slices.Equal(files, s.secrets) { // even if it is invalid: a missing secret file may appear later
		s.secrets = files
		return s.Load() // again, with the secret files in the fingerprint
	}
	if err != nil {
		return nil, ConfigError{Err: err}
	}
	locateData(config, s.Path)
	if err := jobs.CheckUpstreams(config); err != nil {
		return nil, ConfigError{Err: err}
	}
	if err := RefuseWarnings(config, s.Strict); err != nil {
		return nil, err
	}
	return config, nil
}

// RefuseWarnings returns the warnings as an error when --strict is set.
func RefuseWarnings(config *policy.Config, strict bool) error {
	if warnings := config.Warnings(); strict && len(warnings) > 0 {
		return ConfigError{Err: fmt.Errorf("--strict treats warnings as errors:\n%w", warnings)}
	}
	return nil
}

// LogWarnings logs one line per warning.
func LogWarnings(ctx context.Context, log *slog.Logger, config *policy.Config) {
	for _, w := range config.Warnings() {
		log.WarnContext(ctx, "warning in the configuration", slog.String("warning", w.String()))
	}
}
