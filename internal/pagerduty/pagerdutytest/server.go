// Package pagerdutytest is a loopback PagerDuty for tests. If PAGERDUTY_OPENAPI names PagerDuty's published schema
// (reference/REST/openapiv3.json in github.com/PagerDuty/api-schema), it validates every request and response.
package pagerdutytest

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Token is the API key that the server accepts.
const Token = "pagerduty-test-token"

// pageSize is small, so that two users on call already need paging.
const pageSize = 2

// Server serves GET /oncalls and GET /users/{id}.
type Server struct {
	URL string

	mu        sync.Mutex
	schedules map[string][]string // e-mail addresses
	status    int
	header    http.Header
	requests  int
}

// New starts a server, which the test's cleanup stops.
func New(tb testing.TB) *Server {
	tb.Helper()
	s := &Server{schedules: make(map[string][]string)}
	server := httptest.NewServer(validated(tb, http.HandlerFunc(s.serve)))
	tb.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// SetOnCall puts exactly these users on call.
func (s *Server) SetOnCall(schedule string, emails ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.schedules[schedule] = emails
}

// Respond adds headers to every response. A status other than 0 also makes every request fail with it.
func (s *Server) Respond(status int, header http.Header) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status, s.header = status, header
}

// Requests counts the requests so far.
func (s *Server) Requests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

type object = map[string]any

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	maps.Copy(w.Header(), s.header)
	w.Header().Set("Content-Type", "application/json")
	status, body := s.status, object(nil)
	switch {
	case r.Header.Get("Authorization") != "Token token="+Token:
		status = http.StatusUnauthorized
	case status != 0:
	case r.URL.Path == "/oncalls":
		status, body = http.StatusOK, s.onCalls(r)
	default:
		status, body = s.user(strings.TrimPrefix(r.URL.Path, "/users/"))
	}
	if body == nil {
		body = object{"error": object{"code": 2000, "message": http.StatusText(status)}}
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client reports a broken response
}

// onCalls lists each user at two escalation levels. Users are references, which is all that the schema describes.
func (s *Server) onCalls(r *http.Request) object {
	entries := []object{}
	for _, schedule := range r.URL.Query()["schedule_ids[]"] {
		for _, email := range s.schedules[schedule] {
			for level := 1; level <= 2; level++ {
				entries = append(entries, object{
					"user":              object{"id": userID(email), "type": "user_reference"},
					"schedule":          object{"id": schedule, "type": "schedule_reference"},
					"escalation_policy": object{"id": "PPOLICY", "type": "escalation_policy_reference"},
					"escalation_level":  level,
				})
			}
		}
	}
	offset, _ := strconv.Atoi(r.URL.Query().Get("offset")) // absent means 0
	entries = entries[min(offset, len(entries)):]
	return object{"oncalls": entries[:min(pageSize, len(entries))], "offset": offset, "limit": pageSize, "more": len(entries) > pageSize, "total": nil}
}

func (s *Server) user(id string) (int, object) {
	for _, email := range slices.Concat(slices.Collect(maps.Values(s.schedules))...) {
		if userID(email) == id {
			return http.StatusOK, object{"user": object{"id": id, "type": "user", "name": email, "email": email}}
		}
	}
	return http.StatusNotFound, nil
}

func userID(email string) string {
	name, _, _ := strings.Cut(email, "@")
	return "P" + strings.ToUpper(name)
}
