// Package credexec runs the programs that exec: references in the configuration name, which print credentials and keys.
// A program runs without a shell, with a minimal environment and with a timeout. Its output is cached for a limited time
// and never appears in an error.
package credexec
