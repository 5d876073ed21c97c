package proxy

import (
	"errors"
	"io"

	"countersign/approvals"
)

var errLength = errors.New("the response body does not have its announced length")

// SizedSink passes a response to a Buffer together with its length, which SDKs report and check. It keeps back the last
// byte, so that the client does not see the end before the call and its collection are recorded.
type SizedSink struct {
	Buffer *Buffer
	Method string

	left int64  // bytes still to come
	last []byte // the final byte, once it has come
}

// Head starts the response. length is -1 if it is unknown.
func (s *SizedSink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	if length <= 0 || Bodiless(s.Method, status) {
		return s.Buffer.Head(status, headers, length)
	}
	s.left = length
	s.Buffer.start(&Head{Status: status, Headers: headers, Length: length})
	return s
}

// Write passes on all but the last byte of the body.
func (s *SizedSink) Write(p []byte) (int, error) {
	if s.left -= int64(len(p)); s.left < 0 {
		return 0, errLength
	}
	n := len(p)
	if s.left == 0 && n > 0 {
		p, s.last = p[:n-1], []byte{p[n-1]}
	}
	if _, err := s.Buffer.Write(p); err != nil {
		return 0, err
	}
	return n, nil
}

// Complete implements [egress.Completer].
func (s *SizedSink) Complete() { s.Buffer.Complete() }

// Finish returns the last byte, or nil if none was kept back. ok is false if the body did not have its announced length,
// because a secret was scrubbed from it.
func (s *SizedSink) Finish() (last []byte, ok bool) { return s.last, s.left == 0 }
