package describe

import (
	"strings"
	"unicode"
)

// maxBlankLines is how many empty lines in a row a script may show. More could push its rest out of sight.
const maxBlankLines = 2

// shellQuote quotes a word as for a shell, so that its bounds are visible. A script keeps its lines and its backslashes.
func shellQuote(word string) string {
	switch {
	case word != "" && !strings.ContainsFunc(word, needsQuotes):
		return word
	case strings.Contains(word, "\r") || hasGap(word):
		return dollarQuote(word)
	case strings.Contains(word, "'") && !strings.ContainsAny(word, "\"$`\\!"):
		return `"` + word + `"`
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// shellQuoteInLine is [shellQuote] for a word that must stay on one line.
func shellQuoteInLine(word string) string {
	if strings.Contains(word, "\n") {
		return dollarQuote(word)
	}
	return shellQuote(word)
}

var dollarEscapes = strings.NewReplacer(`\`, `\\`, "'", `\'`, "\n", `\n`, "\r", `\r`)

// dollarQuote writes a word on one line, in the shell's $'…' notation.
func dollarQuote(word string) string { return "$'" + dollarEscapes.Replace(word) + "'" }

func needsQuotes(r rune) bool {
	alphanumeric := r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
	return !alphanumeric && !strings.ContainsRune("_@%+=:,./[]-", r)
}

// hasGap reports whether a text has more than maxBlankLines empty lines in a row.
func hasGap(text string) bool {
	blank := 0
	for line := range strings.Lines(text) {
		blank++
		if strings.TrimSpace(line) != "" {
			blank = 0
		}
		if blank > maxBlankLines {
			return true
		}
	}
	return false
}
