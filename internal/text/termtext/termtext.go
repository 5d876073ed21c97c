// Package termtext escapes the characters in untrusted text that a terminal would act on.
package termtext

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape writes control characters and bidirectional overrides as \uXXXX, and bytes that are not
// UTF-8 as \xXX. Tabs and line ends (LF and CRLF) are kept, and so is all other text. Compact JSON
// keeps its meaning.
func Escape(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case r == '\t', r == '\n', strings.HasPrefix(text, "\r\n"):
			b.WriteRune(r)
		case unicode.IsControl(r), unicode.Is(unicode.Bidi_Control, r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		text = text[size:]
	}
	return b.String()
}

// Writer applies [Escape] to a stream. Call Flush after the last write.
type Writer struct {
	w io.Writer
	// held is the end of the last write, if the next one may complete it: a CR or part of a character.
	held []byte
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) *Writer { return &Writer{w: w} }

// Write escapes p.
func (w *Writer) Write(p []byte) (int, error) {
	text := append(w.held, p...) //nolint:gocritic // held is replaced below
	end := completeLen(text)
	w.held = bytes.Clone(text[end:])
	if _, err := io.WriteString(w.w, Escape(string(text[:end]))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes what is held back.
func (w *Writer) Flush() error {
	_, err := io.WriteString(w.w, Escape(string(w.held)))
	w.held = nil
	return err
}

// completeLen returns the length of text without a final CR or unfinished character.
func completeLen(text []byte) int {
	for i := len(text) - 1; i >= max(0, len(text)-utf8.UTFMax); i-- {
		if !utf8.RuneStart(text[i]) {
			continue
		}
		if !utf8.FullRune(text[i:]) || string(text[i:]) == "\r" {
			return i
		}
		break
	}
	return len(text)
}

// Marker returns what stands for a line break or a tab within one line, or "" for any other character.
func Marker(r rune) string { return markers[r] }

// IsMarker reports whether a character must be escaped within one line, because it looks like a [Marker].
func IsMarker(r rune) bool { return strings.ContainsRune("↵␍⇥", r) }

var markers = map[rune]string{'\n': "↵", '\r': "␍", '\t': "⇥"}
