package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"countersign/cmd/countersign/internal/envfile"
	"countersign/jobs"
	"countersign/policy"
)

// ConfigError is a mistake in the configuration or the flags. The command exits with code 2.
type ConfigError struct{ Err error }

// Error returns the underlying message.
func (e ConfigError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e ConfigError) Unwrap() error { return e.Err }

// ConfigSource reads a configuration file or directory with its env file, and remembers what it read.
type ConfigSource struct {
	Path   string
	Getenv func(string) string
	Strict bool
	// secrets lists the files that the configuration's secrets come from.
	secrets []string
	// read is the fingerprint of the files at the last Load, and env the environment that it used.
	read fingerprint
	env  *envfile.Env
}

func (s *ConfigSource) fingerprint() fingerprint {
	return fingerprintOf(s.Path, append([]string{envfile.PathFor(s.Path)}, s.secrets...)...)
}

// Load reads and validates the configuration. It takes the fingerprint first, so the next poll detects a change made
// during the read.
func (s *ConfigSource) Load() (*policy.Config, error) {
	s.read = s.fingerprint()
	if err := s.readEnv(); err != nil {
		return nil, ConfigError{Err: err}
	}
	config, err := policy.Load(s.Path, s.env.Getenv)
	if files := policy.SecretFiles(s.Path); !slices.Equal(files, s.secrets) { // even if it is invalid: a missing secret file may appear later
		s.secrets = files
		return s.Load() // again, with the secret files in the fingerprint
	}
	if problems, ok := errors.AsType[policy.Problems](err); ok { // a skipped line may be their cause
		err = slices.Concat(s.env.Problems, s.env.Notes, problems)
	}
	if err != nil {
		return nil, ConfigError{Err: err}
	}
	locateData(config, s.Path)
	setDefaultCheckpointFile(config, s.Path, s.env.Getenv)
	if err := errors.Join(checkNotCopied(config, s.Path), jobs.CheckUpstreams(config)); err != nil {
		return nil, ConfigError{Err: err}
	}
	if err := refuse(s.mistakes(config), s.Strict); err != nil {
		return nil, err
	}
	return config, nil
}

func (s *ConfigSource) readEnv() (err error) {
	var env *envfile.Env
	if s.env == nil {
		env, err = envfile.Open(envfile.PathFor(s.Path), s.Getenv)
	} else {
		env, err = s.env.Reread()
	}
	if err == nil {
		s.env = env
	}
	return err
}

// Warnings lists the warnings about the configuration that Load returned last, and about its env file.
func (s *ConfigSource) Warnings(config *policy.Config) policy.Problems {
	return slices.Concat(s.mistakes(config), s.env.Notes, certificateWarnings(s.Path, config), s.movedCheckpointsAdvice(config), config.Advice())
}

// mistakes lists the warnings that --strict refuses.
func (s *ConfigSource) mistakes(config *policy.Config) policy.Problems {
	out := slices.Concat(s.env.Problems, config.Warnings())
	for _, u := range config.Upstreams {
		for _, c := range u.Credentials {
			name, fromEnv := strings.CutPrefix(c.Value.Ref(), "env:")
			if fromEnv && strings.HasSuffix(c.Prefix, " ") && strings.HasPrefix(strings.ToLower(c.Value.Reveal()), strings.ToLower(c.Prefix)) {
				out = append(out, s.env.At(name, fmt.Sprintf("the value starts with %q, which upstream %s also sends as its prefix", c.Prefix, u.Name), "remove it from the value"))
			}
		}
	}
	return out
}

// RefuseWarnings returns the warnings as an error when --strict is set.
func RefuseWarnings(config *policy.Config, strict bool) error {
	return refuse(config.Warnings(), strict)
}

func refuse(warnings policy.Problems, strict bool) error {
	if strict && len(warnings) > 0 {
		return ConfigError{Err: fmt.Errorf("--strict treats warnings as errors:\n%w", warnings)}
	}
	return nil
}

// LogWarnings logs one line per warning.
func (s *ConfigSource) LogWarnings(ctx context.Context, log *slog.Logger, config *policy.Config) {
	for _, w := range s.Warnings(config) {
		log.WarnContext(ctx, "warning in the configuration", slog.String("warning", w.String()))
	}
}
