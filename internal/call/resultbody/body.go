// Package resultbody reads a stored response for people. It never unpacks a body, because one that was stored packed was
// not searched for credentials.
package resultbody

import (
	"bytes"
	"mime"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"countersign/approvals"
)

// westernCharsets are read as Windows-1252, as browsers do. It has every printable character of ISO-8859-1.
var westernCharsets = []string{"iso-8859-1", "iso8859-1", "iso_8859-1", "latin1", "latin-1", "windows-1252", "cp1252"}

// Text returns a body in UTF-8, or false if it is not text. Valid UTF-8 overrules the charset, because many servers name
// ISO-8859-1 by default.
func Text(r approvals.Result) ([]byte, bool) {
	if isUTF8Text(r.Body) {
		return bytes.TrimPrefix(r.Body, []byte("\uFEFF")), true
	}
	_, charset := contentType(r)
	if packing(r) != "" || !slices.Contains(westernCharsets, charset) {
		return nil, false
	}
	text, err := charmap.Windows1252.NewDecoder().Bytes(r.Body)
	return text, err == nil && isUTF8Text(text)
}

func isUTF8Text(body []byte) bool { return utf8.Valid(body) && bytes.IndexByte(body, 0) < 0 }

// contentType returns the media type and the charset in lower case.
func contentType(r approvals.Result) (media, charset string) {
	for _, h := range r.Headers {
		if strings.EqualFold(h.Name, "Content-Type") {
			media, parameters, _ := mime.ParseMediaType(h.Value)
			return media, strings.ToLower(parameters["charset"])
		}
	}
	return "", ""
}

// codings has the extension of each Content-Encoding that packs a body.
var codings = map[string]string{
	"gzip": ".gz", "x-gzip": ".gz", "br": ".br", "zstd": ".zst", "deflate": ".zz", "compress": ".Z", "bzip2": ".bz2", "xz": ".xz",
}

// packing returns the extensions of a packed body, or "". Some servers label plain text as packed.
func packing(r approvals.Result) (extensions string) {
	if isUTF8Text(r.Body) {
		return ""
	}
	for _, h := range r.Headers {
		if !strings.EqualFold(h.Name, "Content-Encoding") {
			continue
		}
		for coding := range strings.SplitSeq(strings.ToLower(h.Value), ",") {
			extensions += codings[strings.TrimSpace(coding)]
		}
	}
	return extensions
}
