package console

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/call/describe"
)

// tierWords describes whom an escalation asks.
func tierWords(t approvals.Tier) string {
	who := slices.Clone(t.To)
	for _, set := range t.Need {
		who = append(who, set.From...)
	}
	if t.Mode == approvals.ModeReplace {
		return spelledNames(who) + " instead"
	}
	return spelledNames(who) + " as well"
}

// sentence escapes a text, capitalises it and ends it with a full stop.
func sentence(text string) string {
	text = describe.Spelled(strings.TrimSpace(text))
	first, size := utf8.DecodeRuneInString(text)
	if size == 0 {
		return ""
	}
	text = string(unicode.ToUpper(first)) + text[size:]
	if strings.ContainsAny(text[len(text)-1:], ".!?") {
		return text
	}
	return text + "."
}
