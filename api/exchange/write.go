package exchange

import (
	"net/http"
	"time"
)

const (
	// A body is written in chunks of chunkSize. The client has chunkTimeout to take each.
	chunkSize    = 64 << 10
	chunkTimeout = 15 * time.Second
	// fallbackWriteTimeout is the write deadline where no shorter one applies.
	fallbackWriteTimeout = 10 * time.Minute
)

// ExtendWriteDeadline replaces the server's write timeout, which a proxied call may outlast.
func ExtendWriteDeadline(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(fallbackWriteTimeout)) //nolint:forbidigo // connections use the real clock
}

// WriteBody sends part of a body to the client at once. An empty part flushes the headers.
func WriteBody(w http.ResponseWriter, body []byte) error {
	for {
		n := min(len(body), chunkSize)
		if err := writeChunk(w, body[:n]); err != nil || n == len(body) {
			return err
		}
		body = body[n:]
	}
}

// writeChunk writes and flushes one chunk within chunkTimeout.
func writeChunk(w http.ResponseWriter, b []byte) error {
	control := http.NewResponseController(w)
	ExtendWriteDeadline(w)
	late := time.AfterFunc(chunkTimeout, func() { _ = control.SetWriteDeadline(time.Unix(1, 0)) })
	defer late.Stop()
	if len(b) > 0 {
		if _, err := w.Write(b); err != nil {
			return err
		}
	}
	return control.Flush()
}
