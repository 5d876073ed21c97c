package problem

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"countersign/internal/text/shorten"
	"countersign/internal/text/typo"
)

const (
	// MaxItems bounds the items that one response lists.
	MaxItems = 20
	// MaxEcho bounds how much of the client's input a problem repeats, in bytes.
	MaxEcho = 256
)

// Item is one mistake in a request. At most one of Header, Parameter and Pointer says where it is.
type Item struct {
	Detail    string `json:"detail"`
	Header    string `json:"header,omitempty"`
	Parameter string `json:"parameter,omitempty"`
	Pointer   string `json:"pointer,omitempty"`
}

// startsWithVerb matches a detail that has no subject.
var startsWithVerb = regexp.MustCompile(`^(must|is|has|holds) `)

// HeaderPointer is the prefix of JSON pointers to a call's headers in a submit.
const HeaderPointer = "#/headers/"

// Describe returns an item's detail as a sentence that stands alone. It adds the header's or field's name if the
// detail lacks it.
func Describe(it Item) string {
	field, pointed := strings.CutPrefix(it.Pointer, HeaderPointer)
	if !pointed {
		field = it.Header
	}
	if name, inBody := strings.CutPrefix(it.Pointer, "#"); inBody && !pointed && startsWithVerb.MatchString(it.Detail) {
		return cmp.Or(strings.TrimPrefix(name, "/"), "the body") + " " + it.Detail
	}
	if field == "" || strings.HasPrefix(strings.ToLower(it.Detail), strings.ToLower(field)+" ") {
		return it.Detail
	}
	return "header " + field + ": " + it.Detail
}

// At returns the item for an error at a JSON pointer.
func At(pointer string, err error) Item {
	return Item{Pointer: shorten.Bytes(pointer, MaxEcho), Detail: shorten.Bytes(err.Error(), MaxEcho)}
}

// EscapePointer escapes a name for a JSON pointer (RFC 6901).
func EscapePointer(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1")
}

// Quote quotes a short part of the client's input.
func Quote(s string) string { return strconv.Quote(shorten.Bytes(s, 64)) }

// Nearest returns the known name closest to a misspelled one, or "" if none is close.
func Nearest(name string, known []string) string {
	if len(name) > 64 {
		return ""
	}
	best, limit := "", max(1, len(name)/3)+1
	for _, k := range known {
		if d := typo.Distance(strings.ToLower(name), k); d < limit {
			best, limit = k, d
		}
	}
	return best
}
