package egress

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const (
	redacted = "[redacted]"
	// minNeedle is the shortest value that is scrubbed. A shorter one would match ordinary text in every response.
	minNeedle = 4
	// minPartial is the shortest prefix of a secret that is scrubbed from the end of an interrupted body.
	minPartial = 8
)

// scrubber removes credentials from responses. Some upstreams echo the request.
type scrubber struct {
	needles [][]byte // longest first
}

func newScrubber(credentials []Credential) scrubber {
	var found []string
	for _, c := range credentials {
		for _, secret := range parts(c.Value.reveal()) {
			found = append(found, spellings(secret)...)
		}
	}
	found = slices.DeleteFunc(found, func(s string) bool { return len(s) < minNeedle })
	slices.SortFunc(found, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	var s scrubber
	for _, needle := range slices.Compact(found) {
		s.needles = append(s.needles, []byte(needle))
	}
	return s
}

// pathKey matches a part of a path that is as long as a key.
var pathKey = regexp.MustCompile(`[\w-]{16,}`)

// withKeysOf also removes what may be a key in the path of a base URL, as in that of a webhook. Many servers quote the path in
// an error. In any other response, the same text can be an account's ID that the client needs.
func (s scrubber) withKeysOf(base *url.URL) scrubber {
	for _, key := range pathKey.FindAllString(base.Path, -1) {
		if strings.ContainsAny(key, "0123456789") || key != strings.ToLower(key) {
			s.needles = append(slices.Clip(s.needles), []byte(key))
			slices.SortStableFunc(s.needles, func(a, b []byte) int { return len(b) - len(a) })
		}
	}
	return s
}

// parts returns the secrets in a header value. For "Basic dXNlcjpwYXNz" they are the whole value, the token, user:pass
// and pass.
func parts(value string) []string {
	all := []string{value}
	if scheme, token, found := strings.Cut(value, " "); found {
		all = append(all, token)
		if decoded, err := base64.StdEncoding.DecodeString(token); err == nil && strings.EqualFold(scheme, "Basic") {
			_, password, _ := strings.Cut(string(decoded), ":")
			all = append(all, string(decoded), password)
		}
	}
	return slices.DeleteFunc(all, func(s string) bool { return len(s) < minNeedle })
}

// spellings returns the encodings in which a response may contain a secret.
func spellings(secret string) []string {
	quoted, _ := json.Marshal(secret) // a string always marshals
	inJSON := strings.Trim(string(quoted), `"`)
	all := []string{
		secret, inJSON, unescapeHTML(inJSON), strings.ReplaceAll(unescapeHTML(inJSON), "/", `\/`), html.EscapeString(secret),
		inUnicode(strings.ReplaceAll(secret, `\`, `\\`), "\"&'+<>`", `\u%04X`), inUnicode(unescapeHTML(inJSON), "&'<=>", `\u%04x`), // .NET, Gson
		hex.EncodeToString([]byte(secret)), strings.ToUpper(hex.EncodeToString([]byte(secret))),
	}
	for _, escaped := range []string{url.QueryEscape(secret), url.PathEscape(secret), percentEncode(secret)} {
		all = append(all, escaped, lowerEscapes(escaped))
	}
	for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.RawStdEncoding, base64.URLEncoding, base64.RawURLEncoding} {
		all = append(all, encoding.EncodeToString([]byte(secret)))
		for offset := range 3 {
			all = append(all, insideBase64(encoding, secret, offset))
		}
	}
	return all
}

// unescapeHTML undoes the HTML escaping of encoding/json, which other libraries do not apply.
func unescapeHTML(s string) string {
	return strings.NewReplacer(`\u0026`, "&", `\u003c`, "<", `\u003e`, ">").Replace(s)
}

// inUnicode escapes the characters in some, as libraries do that make their JSON safe for HTML.
func inUnicode(s, some, format string) string {
	var b strings.Builder
	for _, r := range s {
		if strings.ContainsRune(some, r) {
			fmt.Fprintf(&b, format, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func percentEncode(s string) string {
	var b strings.Builder
	for i := range len(s) {
		fmt.Fprintf(&b, "%%%02X", s[i])
	}
	return b.String()
}

// lowerEscapes writes %2F as %2f and leaves the rest alone.
func lowerEscapes(s string) string {
	b := []byte(s)
	for i := 0; i+2 < len(b); i++ {
		if b[i] == '%' {
			copy(b[i+1:i+3], bytes.ToLower(b[i+1:i+3]))
		}
	}
	return string(b)
}

// insideBase64 returns the base64 characters that depend only on secret, if it starts at offset (mod 3) in a longer
// input, as in base64("user:" + secret).
func insideBase64(encoding *base64.Encoding, secret string, offset int) string {
	all := encoding.WithPadding(base64.NoPadding).EncodeToString(append(make([]byte, offset), secret...))
	first, last := (offset*8+5)/6, (offset+len(secret))*8/6
	return all[first:last]
}

// overlap is how many bytes beyond a cut must be seen to recognise a secret that starts before it.
func (s scrubber) overlap() int64 {
	if len(s.needles) == 0 {
		return 0
	}
	return int64(len(s.needles[0]) - 1)
}

func (s scrubber) text(value string) (string, bool) {
	clean, changed := s.bytes([]byte(value), len(value))
	return string(clean), changed
}

// bytes returns the first limit bytes of b without secrets. A secret that starts before limit is removed whole, so no
// part of it is left at the cut.
func (s scrubber) bytes(b []byte, limit int) ([]byte, bool) {
	clean, _, changed := s.scan(b, limit)
	return clean, changed
}

// scan is like bytes, and also returns how much of b it consumed: limit, or up to the end of a secret that starts
// before limit.
func (s scrubber) scan(b []byte, limit int) (clean []byte, used int, changed bool) {
	limit = min(limit, len(b))
	var out []byte
	next := make([]int, len(s.needles)) // the next position of each needle; -1 before the first search
	for i := range next {
		next[i] = -1
	}
	pos := 0
	for pos < limit {
		at, size := s.first(b, pos, next)
		if at >= limit {
			break
		}
		out = append(append(out, b[pos:at]...), redacted...)
		pos = at + size
	}
	if pos == 0 {
		return b[:limit], limit, false
	}
	return append(out, b[min(pos, limit):limit]...), max(pos, limit), true
}

// first returns the position and size of the next needle at or after pos, or len(b). Each search resumes at the
// needle's last match, so scrubbing takes one pass over b for each needle.
func (s scrubber) first(b []byte, pos int, next []int) (at, size int) {
	at = len(b)
	for i, needle := range s.needles {
		if next[i] < pos {
			next[i] = len(b)
			if found := bytes.Index(b[pos:], needle); found >= 0 {
				next[i] = pos + found
			}
		}
		if next[i] < at {
			at, size = next[i], len(needle)
		}
	}
	return at, size
}

// partialSuffix returns how many bytes at the end of b could be the start of a secret.
func (s scrubber) partialSuffix(b []byte) int {
	longest := 0
	for _, needle := range s.needles {
		for from := max(0, len(b)-len(needle)+1); from < len(b)-longest; from++ {
			at := bytes.IndexByte(b[from:], needle[0])
			if at < 0 {
				break
			}
			if from += at; bytes.HasPrefix(needle, b[from:]) {
				longest = max(longest, len(b)-from)
			}
		}
	}
	return longest
}

// tail removes the start of a secret from the end of an interrupted body.
func (s scrubber) tail(b []byte) ([]byte, bool) {
	longest := 0
	for _, needle := range s.needles {
		for n := min(len(needle)-1, len(b)); n >= max(minPartial, longest+1); n-- {
			if bytes.HasSuffix(b, needle[:n]) {
				longest = n
			}
		}
	}
	if longest == 0 {
		return b, false
	}
	return append(slices.Clone(b[:len(b)-longest]), redacted...), true
}
