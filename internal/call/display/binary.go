package display

import (
	"bytes"
	"crypto/sha256"
	"mime"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// Run is a stretch of a body that is either text or binary.
type Run struct {
	Bytes  []byte
	Binary bool
}

// Hash returns the SHA-256 of the run, by which people compare it with a file.
func (r Run) Hash() [sha256.Size]byte { return sha256.Sum256(r.Bytes) }

// maxSpelledOut is the size up to which a body without a type says more when it is spelled out, in bytes.
const maxSpelledOut = 256

// textType matches the media types that servers read as text, whatever bytes they have.
var textType = regexp.MustCompile(`(?i)^\s*text/|json|xml\s*($|;)|yaml|graphql|urlencoded|multipart/`)

// BinaryRuns splits a body so that binary data can be shown by its size and hash. Of a multipart body only the binary
// files are such runs. BinaryRuns returns nil if there are none. A few odd bytes never make a text binary, because a
// caller could then hide it from approvers.
func BinaryRuns(call approvals.Call) []Run {
	r, body := request.Read(call), call.Body
	declared := r.ContentType()
	if strings.HasPrefix(r.MediaType(), "multipart/") && !r.Encoded() {
		return multipartRuns(call)
	}
	if at := packStart(body); at > 0 && r.MediaType() == "application/x-git-receive-pack-request" && !r.Encoded() {
		return []Run{{Bytes: body[:at]}, {Bytes: body[at:], Binary: true}}
	}
	odd := oddBytes(body)
	mostly := odd > 0 && odd*20 >= len(body)
	switch {
	case odd == 0:
		return nil
	case r.Encoded():
		mostly = true
	case r.MediaType() == "application/x-git-receive-pack-request": // it has no pack, as when it deletes a branch
		return nil
	case declared == "":
		mostly = mostly && len(body) > maxSpelledOut
	case textType.MatchString(declared):
		mostly = mostly && len(body) > request.MaxParsed // too long to read when it is spelled out
	case !bytes.ContainsAny(body[:1], "{[< \t\r\n\xef"):
		mostly = true
	}
	if !mostly {
		return nil
	}
	return []Run{{Bytes: body, Binary: true}}
}

// packStart returns where the pack of a git push starts, or 0. The pkt-lines before it say which refs move.
func packStart(body []byte) (at int) {
	for at+4 <= len(body) {
		if string(body[at:at+4]) == "PACK" {
			return at
		}
		length, err := strconv.ParseUint(string(body[at:at+4]), 16, 16)
		if err != nil {
			return 0
		}
		at += max(4, int(length))
	}
	return 0
}

// oddBytes counts invalid UTF-8, and the control characters that texts and terminal logs do not have.
func oddBytes(data []byte) (n int) {
	for len(data) > 0 {
		r, size := rune(data[0]), 1
		if r >= utf8.RuneSelf {
			r, size = utf8.DecodeRune(data)
		}
		if r == utf8.RuneError && size == 1 || r < '\a' || r > '\r' && r < ' ' && r != 0x1b {
			n++
		}
		data = data[size:]
	}
	return n
}

// maxParts bounds the parts of a multipart body that are looked at. The rest counts as text.
const maxParts = 1000

var fileName = regexp.MustCompile(`(?i);\s*filename\*?=`)

func multipartRuns(call approvals.Call) (out []Run) {
	var boundary string
	for _, h := range call.Headers {
		if strings.EqualFold(h.Name, "Content-Type") {
			_, attributes, _ := mime.ParseMediaType(h.Value) // the caller has checked it
			boundary = attributes["boundary"]
		}
	}
	if boundary == "" {
		return nil
	}
	at, shown := 0, 0
	for _, part := range bytes.SplitAfterN(call.Body, []byte("--"+boundary), maxParts) {
		header, content, _ := bytes.Cut(part, []byte("\r\n\r\n"))
		content, closed := bytes.CutSuffix(content, []byte("\r\n--"+boundary))
		if closed && fileName.Match(header) && oddBytes(content) > 0 && !bytes.Contains(content, []byte("--"+boundary)) {
			from := at + len(header) + len("\r\n\r\n")
			out = append(out, Run{Bytes: call.Body[shown:from]}, Run{Bytes: content, Binary: true})
			shown = from + len(content)
		}
		at += len(part)
	}
	if out == nil {
		return nil
	}
	return append(out, Run{Bytes: call.Body[shown:]})
}
