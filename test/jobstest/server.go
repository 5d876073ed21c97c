package jobstest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
)

// Received is a request as it came.
type Received struct {
	Method, Path string
	Header       http.Header
	Body         string
}

// Ticket is the id of the ticket behind a call to an upstream.
func (r Received) Ticket() string { return r.Header.Get("Idempotency-Key") }

// Server is an upstream or a receiver that records every request.
type Server struct {
	http    *httptest.Server
	Closing chan struct{}
	Got     chan Received // every request, as it comes

	mu     sync.Mutex
	ledger []Received
	answer http.HandlerFunc
}

// Serve starts a server that responds with 200 and {"ok":true} by default.
func Serve(tb testing.TB) *Server {
	tb.Helper()
	s := &Server{Closing: make(chan struct{}), Got: make(chan Received, 10_000), answer: func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(rw, `{"ok":true}`)
	}}
	s.http = httptest.NewServer(http.HandlerFunc(s.Handle))
	tb.Cleanup(func() {
		close(s.Closing)
		s.http.Close()
	})
	return s
}

func (s *Server) URL() string { return s.http.URL }

func (s *Server) Handle(rw http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // not received in full
	}
	entry := Received{Method: r.Method, Path: r.RequestURI, Header: r.Header.Clone(), Body: string(body)}
	s.mu.Lock()
	s.ledger = append(s.ledger, entry)
	answer := s.answer
	s.mu.Unlock()
	s.Got <- entry
	answer(rw, r)
}

// Answers replaces the server's handler.
func (s *Server) Answers(f http.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answer = f
}

// Status makes the server respond with a status and no body.
func (s *Server) Status(code int) {
	s.Answers(func(rw http.ResponseWriter, _ *http.Request) { rw.WriteHeader(code) })
}

// Statuses makes the server respond with these statuses in order, and then repeat the last.
func (s *Server) Statuses(codes ...int) {
	var mu sync.Mutex
	s.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		rw.WriteHeader(codes[0])
		if len(codes) > 1 {
			codes = codes[1:]
		}
	})
}

// Hangs makes the server keep requests waiting until release is called, or until it or the
// client gives up.
func (s *Server) Hangs() (release func()) {
	done := make(chan struct{})
	s.Answers(func(rw http.ResponseWriter, r *http.Request) {
		select {
		case <-done:
			_, _ = io.WriteString(rw, `{"ok":"late"}`)
		case <-r.Context().Done():
		case <-s.Closing:
		}
	})
	return sync.OnceFunc(func() { close(done) })
}

func (s *Server) Requests() []Received {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]Received(nil), s.ledger...)
}

// CallsOf counts the requests for a ticket.
func (s *Server) CallsOf(id string) (n int) {
	for _, r := range s.Requests() {
		if r.Ticket() == id {
			n++
		}
	}
	return n
}

// Limits makes the server respond with a status and pairs of headers.
func (s *Server) Limits(status int, pairs ...string) {
	s.Answers(func(rw http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(pairs); i += 2 {
			rw.Header().Set(pairs[i], pairs[i+1])
		}
		rw.WriteHeader(status)
		_, _ = io.WriteString(rw, "slow down")
	})
}

func (s *Server) Order() (ids []string) {
	for _, r := range s.Requests() {
		ids = append(ids, r.Ticket())
	}
	return ids
}

// Authorizations returns the credentials that a server received.
func (s *Server) Authorizations() (out []string) {
	for _, r := range s.Requests() {
		out = append(out, r.Header.Get("Authorization"))
	}
	return out
}
