// Package shorten cuts a text that is too long, and marks the cut with an ellipsis.
package shorten

import "unicode/utf8"

// Runes returns at most n characters, including the ellipsis. n must be positive.
func Runes(text string, n int) string {
	if utf8.RuneCountInString(text) <= n {
		return text
	}
	return string([]rune(firstRunes(text, n-1))) + "…" // the conversion replaces invalid bytes
}

// firstRunes returns the first n characters without copying the text.
func firstRunes(text string, n int) string {
	for at := range text {
		if n == 0 {
			return text[:at]
		}
		n--
	}
	return text
}

// Bytes returns at most n bytes, plus the ellipsis. It does not cut inside a character.
func Bytes(text string, n int) string {
	if len(text) <= n {
		return text
	}
	for n > 0 && !utf8.RuneStart(text[n]) {
		n--
	}
	return text[:n] + "…"
}

// Middle is like [Runes], but keeps the beginning and the end. n must be at least 3.
func Middle(text string, n int) string {
	runes := []rune(text)
	if len(runes) <= n {
		return text
	}
	return string(runes[:n/2]) + "…" + string(runes[len(runes)-(n-1)/2:])
}
