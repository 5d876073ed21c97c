// Package httpstream writes long HTTP responses in pieces, including server-sent events.
package httpstream

import (
	"bytes"
	"net/http"
	"time"
)

// maxKeptBuffer is the largest buffer that is reused after a flush.
const maxKeptBuffer = 64 << 10

// Writer buffers a piece of a response until Flush. Each flush has its own deadline, so a client that stops reading is
// disconnected while one that keeps reading has no time limit.
type Writer struct {
	buf     bytes.Buffer
	w       http.ResponseWriter
	timeout time.Duration
}

// NewWriter returns a Writer whose flushes may each take timeout.
func NewWriter(w http.ResponseWriter, timeout time.Duration) *Writer {
	return &Writer{w: w, timeout: timeout}
}

// Add appends text to the buffer.
func (w *Writer) Add(text string) { w.buf.WriteString(text) }

// Len returns the number of buffered bytes.
func (w *Writer) Len() int { return w.buf.Len() }

// Flush sends the buffered bytes to the client.
func (w *Writer) Flush() error {
	if w.Len() == 0 {
		return nil
	}
	control := http.NewResponseController(w.w)
	if err := control.SetWriteDeadline(time.Now().Add(w.timeout)); err != nil { //nolint:forbidigo // connections use the real clock
		return err
	}
	_, err := w.buf.WriteTo(w.w)
	if w.buf.Cap() > maxKeptBuffer {
		w.buf = bytes.Buffer{}
	}
	if err != nil {
		return err
	}
	return control.Flush()
}
