package policy

import "countersign/internal/unreleased"

type unreleasedMethods = unreleased.Methods[wholeConfig]

var _ = Config{}.unreleasedMethods // only other packages use the field, which the linter cannot see

// wholeConfig adds the methods that no outside program needs. [unreleased.Of] returns it.
type wholeConfig struct{ *Config }

func (wholeConfig) Wrap(c *Config) wholeConfig { return wholeConfig{c} }
