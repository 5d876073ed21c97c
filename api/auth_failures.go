package api

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"countersign/approvals"
)

const (
	// authFailureWindow is how long failed authentications are counted before they are recorded.
	authFailureWindow = time.Minute
	// maxSources bounds the sources that one event lists.
	maxSources = 50

	loginStream  = "api/logins"
	loginRefused = "login.refused"
)

// authFailureSource is a network and the credential that it tried.
type authFailureSource struct {
	Address string `json:"address"`
	// Key is the start of the key, or the kind of credential.
	Key      string `json:"key"`
	Attempts int    `json:"attempts"`
}

// authFailureLog aggregates failed authentications into one audit event per window, so that an attacker cannot fill the
// table.
type authFailureLog struct {
	every time.Duration
	note  func(ctx context.Context, attempts int, sources []authFailureSource)

	mu       sync.Mutex
	attempts int
	by       map[authFailureSource]int // Attempts is zero in the keys
	due      *time.Timer
}

// add counts a failure. The first one starts a window.
func (l *authFailureLog) add(ip, key string) {
	from := authFailureSource{Address: network(ip).String(), Key: keyHint(key)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempts++
	if _, known := l.by[from]; known || len(l.by) < maxSources {
		l.by[from]++
	}
	if l.due == nil {
		l.due = time.AfterFunc(l.every, func() { l.flush(context.Background()) })
	}
}

// flush records the counted failures, if any.
func (l *authFailureLog) flush(ctx context.Context) {
	l.mu.Lock()
	attempts, by := l.attempts, l.by
	l.attempts, l.by = 0, make(map[authFailureSource]int)
	if l.due != nil {
		l.due.Stop()
		l.due = nil
	}
	l.mu.Unlock()
	if attempts == 0 {
		return
	}
	sources := make([]authFailureSource, 0, len(by))
	for from, n := range by {
		from.Attempts = n
		sources = append(sources, from)
	}
	slices.SortFunc(sources, func(a, b authFailureSource) int {
		return cmp.Or(b.Attempts-a.Attempts, strings.Compare(a.Address, b.Address), strings.Compare(a.Key, b.Key))
	})
	l.note(ctx, attempts, sources)
}

// keyHint returns a key's prefix and four more characters: enough for its owner to recognize it, too little to use it.
func keyHint(key string) string {
	const kind = len(personPrefix)
	switch {
	case len(key) > 20 && (strings.HasPrefix(key, personPrefix) || strings.HasPrefix(key, "csk_") || strings.HasPrefix(key, approvals.RunKeyPrefix)):
		return strings.ToValidUTF8(key[:kind+4], "?") + "…"
	case strings.Count(key, ".") == 2:
		return "a token"
	}
	return "something else"
}

// recordAuthFailures writes the audit event. An error is only logged, since the requests were already refused.
func (s *Server) recordAuthFailures(ctx context.Context, attempts int, sources []authFailureSource) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	err := s.store.NoteServiceEvent(ctx, loginStream, loginRefused, approvals.Actor{Kind: approvals.ActorStranger, Via: "api"},
		map[string]any{"attempts": attempts, "sources": sources})
	if err != nil {
		s.log.ErrorContext(ctx, "failed authentications could not be recorded", slog.Int("attempts", attempts), slog.Any("error", err))
	}
}

// Settle records the failed authentications that are still only counted in memory. Call it after the last request.
func (s *Server) Settle(ctx context.Context) { s.failedLogins.flush(ctx) }
