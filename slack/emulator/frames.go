package emulator

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"net"
	"net/http"
)

// wholeFrames is a response whose hijacked connection loses each fragmented WebSocket message. slack-go's maintainer
// saw Slack do that (slack-go/slack#1196). The WebSocket library would join the fragments without a trace.
type wholeFrames struct{ http.ResponseWriter }

// Hijack implements [http.Hijacker].
func (w wholeFrames) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	filtered := &frameFilter{Conn: conn, from: buffered.Reader}
	return filtered, bufio.NewReadWriter(bufio.NewReader(filtered), buffered.Writer), nil
}

// frameFilter passes on the frames that are a whole message.
type frameFilter struct {
	net.Conn
	from *bufio.Reader
	// left is how many bytes of the current frame have not been read.
	left int64
}

func (f *frameFilter) Read(p []byte) (int, error) {
	for f.left == 0 {
		size, whole, err := peekFrame(f.from)
		if err != nil {
			return 0, err
		}
		if whole {
			f.left = size
		} else if _, err := io.CopyN(io.Discard, f.from, size); err != nil {
			return 0, err
		}
	}
	n, err := f.from.Read(p[:min(int64(len(p)), f.left)])
	f.left -= int64(n)
	return n, err
}

// peekFrame returns the size of the next frame with its header (RFC 6455, section 5.2), and whether it is a whole message.
func peekFrame(r *bufio.Reader) (size int64, whole bool, err error) {
	const final, opcode, masked, length = 0x80, 0x0f, 0x80, 0x7f
	start, err := r.Peek(2)
	if err != nil {
		return 0, false, err
	}
	whole = start[0]&final != 0 && start[0]&opcode != 0
	payload := uint64(start[1] & length)
	if start[1]&masked != 0 {
		size = 4
	}
	extended := map[uint64]int{126: 2, 127: 8}[payload]
	header, err := r.Peek(2 + extended)
	if err != nil {
		return 0, false, err
	}
	if extended > 0 {
		payload = binary.BigEndian.Uint64(append(bytes.Repeat([]byte{0}, 8-extended), header[2:]...))
	}
	return size + int64(len(header)) + int64(min(payload, math.MaxInt32)), whole, nil //nolint:gosec // min bounds it
}
