package egress

import (
	"fmt"

	"countersign/internal/call/callcheck"
)

// ErrRequest is wrapped by every error of CheckMethod, CheckPath, CheckQuery and CheckHeaders. These errors never quote
// a value.
var ErrRequest = callcheck.ErrRefused

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRequest, fmt.Sprintf(format, args...))
}

// CheckMethod accepts an upper-case method of at most 20 bytes. It refuses CONNECT, which opens a tunnel, and TRACE and
// TRACK, which echo the request with its credentials.
func CheckMethod(method string) error { return callcheck.Method(method) }

// CheckPath accepts an escaped path that every server reads in one way, and refuses anything else rather than
// normalising it: what was approved is what is sent. The path starts with a slash and is at most 4,096 bytes; it has
// only the characters of RFC 3986 and valid UTF-8 once decoded. Refused are
//
//   - segments of only dots and blanks, empty segments, encoded slashes and backslashes;
//   - a semicolon, plain or encoded: to some servers it ends the segment ("/..;/"), to others it does not;
//   - control characters, and letters that some servers fold into a dot, slash, percent or semicolon;
//   - an encoded letter, digit, or one of -._~ (a second spelling of the same path, which a rule could miss);
//   - an escape that decodes to another escape.
func CheckPath(path string) error { return callcheck.Path(path) }

// CheckQuery accepts a raw query, without its question mark, of at most 8 KiB: printable ASCII with valid escapes. A
// number sign would end it; a plain semicolon separates parameters for some servers and not for others.
func CheckQuery(rawQuery string) error { return callcheck.Query(rawQuery) }
