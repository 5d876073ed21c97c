package callcheck

import (
	"net/url"
	"strings"
)

// HasParameter reports whether a raw query sets the parameter, in any letter case or as an array (name[]).
func HasParameter(rawQuery, name string) bool {
	for pair := range strings.FieldsFuncSeq(rawQuery, func(r rune) bool { return r == '&' || r == ';' }) {
		key, _, _ := strings.Cut(pair, "=")
		if decoded, err := url.QueryUnescape(key); err == nil {
			key = decoded
		}
		if key, _, _ = strings.Cut(key, "["); strings.EqualFold(strings.TrimSpace(key), name) {
			return true
		}
	}
	return false
}
