package shorten

import (
	"strings"
	"unicode/utf8"
)

// MoreChanges ends a text of [Pair] that has no room for all its differences.
const MoreChanges = "…(more changes)"

const (
	// anchor is how many equal characters in a row end a difference.
	anchor = 24
	// leastContext is how many characters stay around a difference, if there is room.
	leastContext = 16
	// maxDifference bounds the search for the end of a difference, which takes memory for each character. A longer
	// difference is cut anyway, and is taken to last until the texts' common end.
	maxDifference = 4096
)

// Pair cuts two texts to n characters each, by leaving out what both have. If that is not enough, a text keeps its first
// differences, and gains [MoreChanges]. n must be at least 12.
func Pair(a, b string, n int) (string, string) {
	if a == "" || b == "" {
		return Middle(a, n), Middle(b, n)
	}
	texts := [2][]rune{[]rune(a), []rune(b)}
	var runs []run
	least := min(n/4, leastContext)
	for context := n / 4; max(utf8.RuneCountInString(a), utf8.RuneCountInString(b)) > n; context = max(context/2, least) {
		if runs == nil {
			runs = commonRuns(texts[0], texts[1])
		}
		a, b = elide(texts[0], runs, 0, context), elide(texts[1], runs, 1, context)
		if context == least {
			break
		}
	}
	cut := func(text string) string {
		if head := firstRunes(text, n); len(head) < len(text) {
			return head + MoreChanges
		}
		return text
	}
	return cut(a), cut(b)
}

// run is a piece that two texts share, with its start in each.
type run struct {
	at     [2]int
	length int
}

// commonRuns returns shared pieces in order. The first and the last are the common beginning and end, which may be empty.
func commonRuns(x, y []rune) (runs []run) {
	head, tail := commonPrefix(x, y), 0
	for head+tail < min(len(x), len(y)) && x[len(x)-1-tail] == y[len(y)-1-tail] {
		tail++
	}
	x, y = x[:len(x)-tail], y[:len(y)-tail]
	for r, found := (run{length: head}), true; found; {
		runs = append(runs, r)
		i, j := r.at[0]+r.length, r.at[1]+r.length
		r.at, found = nextAnchor([2][]rune{x[i:], y[j:]})
		r.at[0], r.at[1] = r.at[0]+i, r.at[1]+j
		r.length = commonPrefix(x[r.at[0]:], y[r.at[1]:])
	}
	return append(runs, run{[2]int{len(x), len(y)}, tail})
}

func commonPrefix(x, y []rune) (n int) {
	for n < min(len(x), len(y)) && x[n] == y[n] {
		n++
	}
	return n
}

// nextAnchor finds the nearest place at which two texts agree again.
func nextAnchor(texts [2][]rune) (at [2]int, found bool) {
	seen := [2]map[string]int{{}, {}}
	for i := 0; i <= maxDifference && i+anchor <= max(len(texts[0]), len(texts[1])); i++ {
		for side, text := range texts {
			if i+anchor > len(text) {
				continue
			}
			piece := string(text[i : i+anchor])
			if other, shared := seen[1-side][piece]; shared {
				at[side], at[1-side] = i, other
				return at, true
			}
			if _, known := seen[side][piece]; !known {
				seen[side][piece] = i
			}
		}
	}
	return at, false
}

// elide shortens the shared pieces of one text to the context of its differences.
func elide(text []rune, runs []run, side, context int) string {
	var b strings.Builder
	done := 0
	for i, r := range runs {
		from, to := r.at[side]+context, r.at[side]+r.length-context
		if i == 0 {
			from -= context
		}
		if i == len(runs)-1 {
			to += context
		}
		if to-from > 1 {
			b.WriteString(string(text[done:from]) + "…")
			done = to
		}
	}
	return b.String() + string(text[done:])
}
