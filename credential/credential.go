// Package credential runs the programs that exec: references in the configuration name, which
// print credentials and keys.
//
// This package is not meant for reuse. Its released names stay.
package credential

import (
	"context"

	"countersign/internal/upstream/credexec"
)

// DefaultTimeout is the default of Config.Timeout.
const DefaultTimeout = credexec.DefaultTimeout

// ErrUnavailable is wrapped by every error of this package. No error contains a program's output.
var ErrUnavailable = credexec.ErrUnavailable

// Config configures a Source.
type Config = credexec.Config

// Command is a program that prints a credential.
type Command = credexec.Command

// Source gets credentials from programs. It is safe for concurrent use.
type Source = credexec.Source

// New returns a Source, or an error that names the missing field.
func New(c Config) (*Source, error) { return credexec.New(c) }

// Print runs a program once and returns its trimmed output. It returns within [DefaultTimeout].
func Print(ctx context.Context, argv []string) (string, error) { return credexec.Print(ctx, argv) }
