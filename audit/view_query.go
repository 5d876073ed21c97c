package audit

import (
	"regexp"
	"slices"
	"strings"
)

var (
	notForQuery  = regexp.MustCompile(`^(headers?|preview)\.|^body[.*]*$`)
	lastName     = regexp.MustCompile(`([^\].[]*[a-zA-Z][^\].[]*)[^a-zA-Z]*$`)
	redactedPair = regexp.MustCompile(`^[^=;]*=\[redacted\]$`)
	namesInValue = regexp.MustCompile(`[;{]|%7[bB]`)
	// ignoredEscape matches punctuation and bytes beyond ASCII. foldsToASCII matches those of them that count as letters.
	ignoredEscape = regexp.MustCompile(`%([289a-f][0-9a-f]|3[a-f]|40|5[ef]|7[b-e])`)
	foldsToASCII  = regexp.MustCompile(`%e2%84%aa|%c5%bf|%c4%b[01]`)
	beyondASCII   = regexp.MustCompile(`[^ -~]`)
	notInName     = regexp.MustCompile(`[^a-zA-Z0-9]`)
	notInNames    = regexp.MustCompile(`[^a-z0-9.[]`)

	decodeSeparators = strings.NewReplacer("%2e", ".", "%5b", "[", "%5d", "[", "]", "[")
)

// mayRevealHidden reports whether a recorded query may have a value that a plan redacts. Releases before 0.5.0 recorded
// such values, and an event does not say which release wrote it. The test must be simple enough for SQL, so it errs
// towards true.
func mayRevealHidden(query string, redact []string) bool {
	for pair := range strings.SplitSeq(query, "&") {
		hasValue := strings.Contains(pair, "=") && !redactedPair.MatchString(pair)
		if hasValue && slices.ContainsFunc(redact, func(rule string) bool { return !notForQuery.MatchString(rule) && mayName(pair, rule) }) {
			return true
		}
	}
	return false
}

// mayName reports whether a parameter may be the field of a redaction. It is if a part of its name is the field's last
// name or its whole path, or if its spelling could conceal that.
func mayName(pair, rule string) bool {
	plain := func(text string) string { return strings.ToLower(notInName.ReplaceAllString(text, "")) }
	path, field := strings.TrimLeft(rule, "abcdefghijklmnopqrstuvwxyz"), ""
	if m := lastName.FindStringSubmatch(path); m != nil {
		field = plain(m[1])
	}
	nested := namesInValue.MatchString(pair)
	if !nested {
		pair, _, _ = strings.Cut(pair, "=")
	}
	written := strings.ToLower(pair)
	decoded := ignoredEscape.ReplaceAllString(decodeSeparators.Replace(written), "")
	if strings.ContainsAny(decoded, `%\`) || beyondASCII.MatchString(pair) || foldsToASCII.MatchString(written) {
		return true
	}
	names := notInNames.ReplaceAllString(decoded, "")
	if (nested || field == "" || beyondASCII.MatchString(rule)) && strings.Contains(plain(names), field) {
		return true
	}
	parts := slices.Concat(strings.Split(strings.ReplaceAll(names, ".", "["), "["), strings.Split(strings.ReplaceAll(names, ".", ""), "["))
	return slices.Contains(parts, field) || slices.Contains(parts, plain(path))
}
