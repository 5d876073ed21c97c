package repeat

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// unescaped lists the punctuation that common clients leave unescaped in a path, beside "-._~".
var unescaped = []string{"", "!'()*", "$&+:=@", "$&+,:;=@", "!$&'()*+,:;=@"}

// PathSpellings returns a path and the other ways in which common clients write it. They differ in their percent escapes
// and in a trailing slash.
func PathSpellings(path string) []string {
	all := []string{path}
	for _, kept := range unescaped {
		for _, escape := range []string{"%%%02X", "%%%02x"} {
			spelled := spellPath(path, kept, escape)
			all = append(all, spelled, spelled+"/")
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// PlainPath returns a text that is equal for all spellings of a path.
func PlainPath(path string) string { return spellPath(path, "", "%%%02X") }

// spellPath escapes each byte of a path's segments that is neither unreserved nor in kept. It drops a trailing slash.
func spellPath(path, kept, escape string) string {
	out := make([]byte, 0, len(path))
	for segment := range strings.SplitSeq(strings.Trim(path, "/"), "/") {
		out = append(out, '/')
		plain, err := url.PathUnescape(segment)
		if err != nil {
			plain = segment
		}
		for _, c := range []byte(plain) {
			alphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
			if alphanumeric || strings.IndexByte("-._~", c) >= 0 || strings.IndexByte(kept, c) >= 0 {
				out = append(out, c)
			} else {
				out = fmt.Appendf(out, escape, c)
			}
		}
	}
	return string(out)
}
