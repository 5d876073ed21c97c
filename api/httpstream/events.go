package httpstream

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// reconnectAfter is how long a client waits before it reconnects.
const reconnectAfter = 3 * time.Second

// Events writes server-sent events (WHATWG HTML, section 9.2). Events are buffered until Flush.
type Events struct {
	*Writer

	lastID string
}

// OpenEvents sends the response header and starts the stream.
func OpenEvents(w http.ResponseWriter, timeout time.Duration) (*Events, error) {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	h.Set("Connection", "close") // the write deadline must not carry over to another request
	w.WriteHeader(http.StatusOK)
	e := &Events{Writer: NewWriter(w, timeout)}
	fmt.Fprintf(&e.buf, "retry: %d\n\n", reconnectAfter.Milliseconds())
	return e, e.Flush()
}

// Event adds an event whose data is encoded as JSON. An empty id keeps the client's last event id.
func (e *Events) Event(id, name string, data any) error {
	line, err := json.Marshal(data) // JSON escapes line breaks
	if err != nil {
		return err
	}
	e.writeID(id)
	_, err = fmt.Fprintf(&e.buf, "event: %s\ndata: %s\n\n", name, line)
	return err
}

// SetID sets the position from which the client resumes, without an event.
func (e *Events) SetID(id string) {
	if e.writeID(id) {
		e.Add("\n")
	}
}

func (e *Events) writeID(id string) bool {
	if id == "" || id == e.lastID {
		return false
	}
	e.Add("id: " + id + "\n")
	e.lastID = id
	return true
}

// Heartbeat sends a comment, which keeps proxies from closing an idle stream.
func (e *Events) Heartbeat() error {
	e.Add(": \n\n")
	return e.Flush()
}
