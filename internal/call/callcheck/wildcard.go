package callcheck

import (
	"path"
	"slices"
	"strings"
)

// Normalize returns a header name in lower case with hyphens for underscores. Some servers treat the two as the same.
func Normalize(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "-")) }

// Listed reports whether a request_headers list admits a header, by name or by a wildcard. A wildcard never admits a
// forbidden or a sensitive header.
func Listed(list []string, name string) bool {
	if slices.ContainsFunc(list, func(entry string) bool { return strings.EqualFold(entry, name) }) {
		return true
	}
	return MatchesWildcard(list, name) && !Forbidden(Normalize(name)) && Sensitive(name) == "" && !LooksLikeCredential(name)
}

// MatchesWildcard reports whether a header matches an entry in which * stands for any characters.
func MatchesWildcard(list []string, name string) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		if !strings.Contains(entry, "*") {
			return false
		}
		// No other character that is special to path.Match is legal in a header name.
		matched, err := path.Match(strings.ToLower(entry), strings.ToLower(name))
		return matched && err == nil
	})
}

// credentialEndings end the names of headers that usually carry a secret.
var credentialEndings = []string{
	"-apikey", "-assertion", "-auth", "-authentication", "-authorization", "-authorization-auxiliary", "-cookie", "-credential", "-credentials",
	"-jwt", "-key", "-password", "-secret", "-session", "-signature", "-token",
}

// LooksLikeCredential reports whether the name is that of a header that usually carries a secret. The names of
// an S3 object's metadata are the user's own, so they say nothing.
func LooksLikeCredential(name string) bool {
	name = "-" + Normalize(name)
	return !strings.Contains(name, "-idempotency-") && !strings.HasPrefix(name, "-x-amz-meta-") &&
		slices.ContainsFunc(credentialEndings, func(ending string) bool { return strings.HasSuffix(name, ending) })
}
