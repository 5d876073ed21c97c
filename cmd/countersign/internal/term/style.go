// Package term formats terminal output: colours, columns, progress and escaping of untrusted text.
package term

import (
	"os"

	"golang.org/x/term"
)

// Style describes an output. The zero value suits a pipe: it leaves text unchanged.
type Style struct {
	// Color turns ANSI colours on.
	Color bool
	// Width is the number of columns that a table must fit, or 0 for no limit.
	Width int
}

// WidthOf returns the width of a terminal, or 0 if it is not known.
func WidthOf(f *os.File) int {
	width, _, _ := term.GetSize(int(f.Fd()))
	return max(width, 0)
}

func (s Style) with(code, text string) string {
	if !s.Color || text == "" {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// Bold emphasises text.
func (s Style) Bold(text string) string { return s.with("1", text) }

// Dim marks secondary text.
func (s Style) Dim(text string) string { return s.with("2", text) }

// Good marks a success in green.
func (s Style) Good(text string) string { return s.with("32", text) }

// Bad marks a failure in red.
func (s Style) Bad(text string) string { return s.with("1;31", text) }

// Alert marks a warning in yellow.
func (s Style) Alert(text string) string { return s.with("1;33", text) }

// IsTerminal reports whether f is a character device other than the null device, which cron and CI use for standard
// input.
func IsTerminal(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}
