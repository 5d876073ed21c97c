package callcheck

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ErrRefused is wrapped by the errors of Method, Path, Query and Headers. Their messages never quote a value.
var ErrRefused = errors.New("request is not allowed")

const (
	maxMethodBytes = 20
	maxPathBytes   = 4096
	maxQueryBytes  = 8 << 10

	unreserved = "-._~" // RFC 3986, besides letters and digits
	pathExtra  = "!$&'()*+,=:@/"
)

// lookalikes are characters that some servers fold into . / \ % or ; before they resolve a path.
const lookalikes = "\u2024\u2025\u2026\ufe52\uff0e\u2044\u2215\uff0f\ufe68\uff3c\uff05\ufe6a\uff1b\ufe54"

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}

// Method accepts a method in capital letters of at most 20 bytes. CONNECT is refused because it asks for a tunnel,
// TRACE and TRACK because their response repeats the request with its credentials.
func Method(method string) error {
	switch method {
	case "CONNECT", "TRACE", "TRACK", "PRI":
		return refuse("method %s", method)
	}
	if method == "" || len(method) > maxMethodBytes || strings.Trim(method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ-") != "" {
		return refuse("method must be written in capital letters")
	}
	return nil
}

// Path accepts an escaped path that every server reads in one way, and refuses anything else rather than
// normalising it: what was approved is what is sent. The path starts with a slash and is at most 4,096 bytes; it has
// only the characters of RFC 3986 and valid UTF-8 once decoded. Refused are
//
//   - segments of only dots and blanks, empty segments, encoded slashes and backslashes;
//   - a semicolon, plain or encoded: to some servers it ends the segment ("/..;/"), to others it does not;
//   - control characters, and letters that some servers fold into a dot, slash, percent or semicolon;
//   - an encoded letter, digit, or one of -._~ (a second spelling of the same path, which a rule could miss);
//   - an escape that decodes to another escape.
func Path(path string) error { return PathOptions{}.Check(path) }

// Check is [Path] with the options. No option admits a path that some reading turns into a leading //, which URL parsers
// take for a host. Only an object key may have a dot segment.
func (o PathOptions) Check(path string) error {
	switch {
	case path == "" && o.BaseURL:
		return nil
	case path == "":
		return refuse("path must start with a slash. To call the base_url itself, give the upstream preset: generic")
	case len(path) > maxPathBytes:
		return refuse("path is longer than %d bytes", maxPathBytes)
	case !strings.HasPrefix(path, "/"):
		return refuse("path must start with a slash")
	case strings.Contains(path, "//") && !o.EmptySegment:
		return refuse("path has an empty segment")
	case strings.Contains(path, "?"): // encoded, it would be part of a name
		return refuse("path has a question mark: parameters are given apart from it, as the query")
	}
	if err := o.checkBytes(path); err != nil {
		return err
	}
	decoded, err := url.PathUnescape(path)
	if err != nil {
		return refuse("path has an invalid escape")
	}
	if o.ObjectKeys {
		return checkObjectKey(decoded)
	}
	if err := checkDecodedPath(decoded); err != nil {
		return err
	}
	return checkSegments(decoded)
}

// checkSegments looks at the segments of a decoded path, without their ";parameters".
func checkSegments(decoded string) error {
	if strings.HasPrefix(decoded, "//") || strings.HasPrefix(decoded, "/;") {
		return refuse("path starts with an empty segment; if the client's base URL ends in a slash, remove it")
	}
	for segment := range strings.SplitSeq(decoded[1:], "/") {
		if name, _, _ := strings.Cut(segment, ";"); name != "" && strings.Trim(name, ". \u00a0\u3000") == "" {
			return refuse("path has a dot segment")
		}
	}
	return nil
}

// checkBytes looks at the path as it is written.
func (o PathOptions) checkBytes(path string) error {
	for i := 0; i < len(path); i++ {
		c := path[i]
		if c != '%' {
			if !isUnreserved(c) && strings.IndexByte(pathExtra, c) < 0 && !o.allowsPlain(c) {
				return refuse("path has a character that must be percent-encoded or is not allowed")
			}
			continue
		}
		b, ok := escaped(path[i:])
		switch {
		case !ok:
			return refuse("path has an invalid escape")
		case o.allowsEncoded(b):
		case isUnreserved(b):
			return refuse("path encodes a letter, a digit or one of -._~")
		case b < ' ' || b == 0x7f:
			return refuse("path has a control character")
		case b == '/' || b == '\\' || b == ';':
			return refuse("path encodes a slash, a backslash or a semicolon")
		}
		i += 2
	}
	return nil
}

// checkDecodedPath looks at the path as a server sees it.
func checkDecodedPath(decoded string) error {
	switch {
	case !utf8.ValidString(decoded):
		return refuse("path is not UTF-8")
	case strings.ContainsFunc(decoded, unicode.IsControl):
		return refuse("path has a control character")
	case strings.ContainsAny(decoded, lookalikes):
		return refuse("path has a character that looks like a separator")
	}
	for rest := decoded; ; {
		_, after, found := strings.Cut(rest, "%")
		if !found {
			return nil
		}
		if _, ok := escaped("%" + after); ok {
			return refuse("path is encoded twice")
		}
		rest = after
	}
}

// Query accepts a raw query, without its question mark, of at most 8 KiB: printable ASCII with valid escapes. A
// number sign would end it; a plain semicolon separates parameters for some servers and not for others.
func Query(rawQuery string) error {
	if len(rawQuery) > maxQueryBytes {
		return refuse("query is longer than %d bytes", maxQueryBytes)
	}
	for i := 0; i < len(rawQuery); i++ {
		switch c := rawQuery[i]; {
		case c == ';':
			return refuse("query has a semicolon, at which some servers start a new parameter; write it as %%3B")
		case c <= ' ' || c >= 0x7f || c == '#':
			return refuse("query has a character that must be percent-encoded; write byte %d as %%%02X", i+1, c)
		case c == '%':
			if _, ok := escaped(rawQuery[i:]); !ok {
				return refuse("query has an invalid escape")
			}
		}
	}
	return nil
}

// escaped decodes the escape that s starts with.
func escaped(s string) (byte, bool) {
	if len(s) < 3 || s[0] != '%' {
		return 0, false
	}
	decoded, err := hex.DecodeString(s[1:3])
	if err != nil {
		return 0, false
	}
	return decoded[0], true
}

func isUnreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte(unreserved, c) >= 0
}
