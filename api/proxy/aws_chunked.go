package proxy

import (
	"bytes"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

var errChunked = errors.New("the body is not valid aws-chunked encoding")

// DecodeAWSChunked removes the framing that AWS SDKs put around a streamed upload, and turns the checksum in its trailer
// into a header. Rules and approvers then see the object itself, and the client's chunk signatures are gone. Any other
// request is left as it is.
func DecodeAWSChunked(h http.Header, body []byte) ([]byte, error) {
	codings := splitList(strings.Join(h.Values("Content-Encoding"), ","))
	others := slices.DeleteFunc(slices.Clone(codings), func(coding string) bool { return strings.EqualFold(coding, "aws-chunked") })
	if len(others) == len(codings) && !strings.HasPrefix(h.Get("X-Amz-Content-Sha256"), "STREAMING-") {
		return body, nil
	}
	decoded, trailer, err := readChunks(body)
	if err != nil {
		return nil, err
	}
	if length := h.Get("X-Amz-Decoded-Content-Length"); length != "" && length != strconv.Itoa(len(decoded)) {
		return nil, errors.New("the body does not have the length in X-Amz-Decoded-Content-Length")
	}
	if err := moveChecksum(h, trailer); err != nil {
		return nil, err
	}
	for _, name := range []string{"Content-Encoding", "X-Amz-Decoded-Content-Length", "X-Amz-Trailer"} {
		h.Del(name)
	}
	if len(others) > 0 {
		h.Set("Content-Encoding", strings.Join(others, ", "))
	}
	return decoded, nil
}

// readChunks reads "size[;extension] CRLF data CRLF" up to the chunk of size zero, and returns what follows as the trailer.
func readChunks(body []byte) (decoded []byte, trailer string, err error) {
	crlf := []byte("\r\n")
	for {
		line, rest, found := bytes.Cut(body, crlf)
		digits, _, _ := bytes.Cut(line, []byte(";"))
		size, err := strconv.ParseUint(string(digits), 16, 31)
		switch {
		case !found || err != nil || size > uint64(len(rest)):
			return nil, "", errChunked
		case size == 0:
			return decoded, string(rest), nil
		}
		decoded = append(decoded, rest[:size]...)
		if body, found = bytes.CutPrefix(rest[size:], crlf); !found {
			return nil, "", errChunked
		}
	}
}

// moveChecksum sets the checksum that X-Amz-Trailer announces as a header. The trailer may hold nothing else but a signature.
func moveChecksum(h http.Header, trailer string) error {
	announced := strings.ToLower(h.Get("X-Amz-Trailer"))
	for line := range strings.Lines(trailer) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch name = strings.ToLower(name); {
		case name == "" && value == "", name == "x-amz-trailer-signature":
		case name == announced && strings.HasPrefix(name, "x-amz-checksum-") && h.Get(name) == "":
			h.Set(name, strings.TrimSpace(value))
		default:
			return errors.New("the aws-chunked trailer may hold only the checksum that X-Amz-Trailer names")
		}
	}
	if announced != "" && h.Get(announced) == "" {
		return errors.New("the aws-chunked trailer lacks the checksum that X-Amz-Trailer names")
	}
	return nil
}
