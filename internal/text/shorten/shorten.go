// Package shorten cuts a text that is too long, and marks the cut with an ellipsis.
package shorten

import "unicode/utf8"

// Runes returns at most n characters, including the ellipsis. n must be positive.
func Runes(text string, n int) string {
	if utf8.RuneCountInString(text) <= n {
		return text
	}
	return string([]rune(text)[:n-1]) + "…"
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

// Pair cuts two texts to at most n characters each, so that the first and the last place where they differ remain. n must
// be at least 12.
func Pair(a, b string, n int) (string, string) {
	x, y := []rune(a), []rune(b)
	if max(len(x), len(y)) <= n {
		return a, b
	}
	shorter, head, tail := min(len(x), len(y)), 0, 0
	for head < shorter && x[head] == y[head] {
		head++
	}
	for head+tail < shorter && x[len(x)-1-tail] == y[len(y)-1-tail] {
		tail++
	}
	context := n / 4
	cut := func(text []rune) string {
		out := string(text[head : len(text)-tail])
		before, after := string(text[:head]), string(text[len(text)-tail:])
		if head > context {
			before = "…" + string(text[head-context+1:head])
		}
		after = Runes(after, context)
		return before + Middle(out, n-utf8.RuneCountInString(before+after)) + after
	}
	return cut(x), cut(y)
}
