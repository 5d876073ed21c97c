package main

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// arrival is a call that the upstream got. It is recorded before the response.
type arrival struct {
	Ticket string    `json:"ticket"` // its Idempotency-Key
	Method string    `json:"method"`
	Path   string    `json:"path"`
	Body   string    `json:"body"`
	At     time.Time `json:"at"`
	// Missing is the number of body bytes that never arrived, because the sender died between two writes.
	Missing int `json:"missing,omitempty"`
}

// carries reports whether the arrival has the length of body, and matches it as far as it arrived.
func (a arrival) carries(body string) bool {
	return len(a.Body)+a.Missing == len(body) && strings.HasPrefix(body, a.Body)
}

// callback is a message that the receiver got. Taken means that it responded with 204.
type callback struct {
	ID    string `json:"id"`
	Body  string `json:"body"`
	Taken bool   `json:"taken"`
	Data  struct {
		TicketID string `json:"ticket_id"`
		State    string `json:"state"`
		Done     bool   `json:"done"`
	} `json:"data"`
}

// submission is a call that a caller submitted, and the responses to it.
type submission struct {
	Key    string `json:"key"`
	Method string `json:"method"`
	Path   string `json:"path"`
	Body   string `json:"body"`
	// Tickets are the ids that were returned for the key.
	Tickets map[string]bool `json:"tickets"`
	// Approved and Denied mean that an approver tried to, successfully or not.
	Approved bool `json:"approved"`
	Denied   bool `json:"denied"`
	// Reused means that the key was accepted for a different request.
	Reused bool `json:"reused"`
}

// observed is what the peers saw. It is also written to files, for debugging.
type observed struct {
	mu          *sync.Mutex
	arrivals    []arrival
	callbacks   []callback
	submissions []*submission
	readings    []reading
	files       map[string]*json.Encoder
}

func newObserved(dir string) (l observed, err error) {
	l = observed{mu: &sync.Mutex{}, files: make(map[string]*json.Encoder)}
	for _, name := range []string{"upstream", "callbacks", "submissions", "readings"} {
		file, err := os.Create(filepath.Join(dir, name+".jsonl"))
		if err != nil {
			return l, err
		}
		l.files[name] = json.NewEncoder(file)
	}
	return l, nil
}

// serveUpstream responds as the path says: at once, late, with an error, or by closing the connection.
func (w *peers) serveUpstream(rw http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	a := arrival{Ticket: r.Header.Get("Idempotency-Key"), Method: r.Method, Path: r.URL.Path, Body: string(body), At: time.Now()}
	a.Missing = max(int(r.ContentLength)-len(body), 0)
	w.mu.Lock()
	w.arrivals = append(w.arrivals, a)
	_ = w.files["upstream"].Encode(a)
	w.mu.Unlock()
	switch {
	case strings.Contains(a.Path, "/slow/"):
		time.Sleep(300 * time.Millisecond)
	case strings.Contains(a.Path, "/error/"):
		rw.WriteHeader(http.StatusInternalServerError)
	case strings.Contains(a.Path, "/cut/"):
		panic(http.ErrAbortHandler)
	case strings.Contains(a.Path, "/half/"):
		rw.Header().Set("Content-Length", "1000")
		_, _ = rw.Write([]byte("half"))
		panic(http.ErrAbortHandler)
	}
	_, _ = rw.Write([]byte(`{"ok":true}`))
}

func (w *peers) serveReceiver(rw http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	c := callback{ID: r.Header.Get("webhook-id"), Body: string(body), Taken: !w.broken.Load()}
	if err != nil || json.Unmarshal(body, &c) != nil {
		rw.WriteHeader(http.StatusBadRequest)
		return
	}
	w.mu.Lock()
	w.callbacks = append(w.callbacks, c)
	_ = w.files["callbacks"].Encode(c)
	w.mu.Unlock()
	if !c.Taken {
		rw.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	rw.WriteHeader(http.StatusNoContent)
}
