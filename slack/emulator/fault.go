package emulator

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"
)

// FaultKind is a way for a call to go wrong.
type FaultKind string

const (
	// RateLimited responds with 429, and with Retry-After if Fault.RetryAfter is positive. Otherwise the body says
	// message_limit_exceeded, as for Slack's workspace-wide limit.
	RateLimited FaultKind = "rate_limited"
	// ServerError responds with 500.
	ServerError FaultKind = "server_error"
	// Hang blocks until [Server.ReleaseHangs], or until the caller gives up.
	Hang FaultKind = "hang"
	// Slow responds normally after Fault.DelayMS.
	Slow FaultKind = "slow"
	// ErrorReply responds with 200, ok:false and Fault.Error.
	ErrorReply FaultKind = "error"
	// SilentFailure responds with 200 and ok:false, without an error code.
	SilentFailure FaultKind = "ok_false"
	// HTML responds with 200 and a web page, as a proxy might.
	HTML FaultKind = "html"
	// CommitThenDrop performs the call, then drops the connection without a response.
	CommitThenDrop FaultKind = "commit_then_drop"
	// CommitThenLimit performs the call, then responds like RateLimited. Slack is reported to do that for
	// chat.postMessage.
	CommitThenLimit FaultKind = "commit_then_429"
	// Drop drops the connection and does nothing. A request to the app is lost.
	Drop FaultKind = "drop"
	// Duplicate delivers to the app twice. The user sees the first result.
	Duplicate FaultKind = "duplicate"
	// OutOfOrder delays a request to the app until another one was delivered, or until [Server.ReleaseHangs].
	OutOfOrder FaultKind = "out_of_order"
)

// Fault makes the next calls of one method, or the next deliveries to the app, go wrong.
type Fault struct {
	// Method is a Web API method, "response_url", or "*" for all of them. It may also be [ForInteractions], [ForEvents]
	// or [ForCommands], with the kinds Slow, Drop, Duplicate and OutOfOrder.
	Method string    `json:"method"`
	Kind   FaultKind `json:"kind"`
	// Times is how many calls are hit. Zero: one.
	Times int `json:"times,omitempty"`
	// RetryAfter is in seconds. Zero: the header is absent.
	RetryAfter int `json:"retry_after,omitempty"`
	// DelayMS is how long Slow takes, at most a minute.
	DelayMS int `json:"delay_ms,omitempty"`
	// Error is the code for ErrorReply. Zero: "internal_error".
	Error string `json:"error,omitempty"`
}

func (f *Fault) kind() FaultKind {
	if f == nil {
		return ""
	}
	return f.Kind
}

// AddFault plans a fault. Faults of one method happen in the order they were added.
func (s *Server) AddFault(f Fault) {
	f.Times = cmp.Or(f.Times, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = lastOf(append(s.faults, &f), 1000)
	s.touch()
}

// ClearFaults forgets the faults that have not happened yet.
func (s *Server) ClearFaults() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = nil
	s.touch()
}

// ReleaseHangs lets every hanging call finish normally, and delivers the requests that OutOfOrder delayed.
func (s *Server) ReleaseHangs() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.release)
	s.release = make(chan struct{})
	s.releaseAside()
}

// SetOutage makes every Web API and response_url call lose its connection, or ends that.
func (s *Server) SetOutage(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outage = down
	s.touch()
}

// SetAuthError makes every use of the token fail with code, such as "token_revoked" or "account_inactive". An empty
// code makes it valid again.
func (s *Server) SetAuthError(code string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.authError = code
}

// takeFault returns and uses up the fault for this call, or returns nil.
func (s *Server) takeFault(method string) *Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outage {
		return &Fault{Kind: Drop}
	}
	return s.useFault(method, "*")
}

// takeInbound is takeFault for requests to the app. Events have already been reordered by then.
func (s *Server) takeInbound(class string) *Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	if class == ForEvents && s.planned(class) == OutOfOrder {
		return nil
	}
	return s.useFault(class)
}

// useFault counts the first fault planned for one of the methods; the lock is held.
func (s *Server) useFault(methods ...string) *Fault {
	i := s.faultFor(methods...)
	if i < 0 {
		return nil
	}
	f := *s.faults[i]
	if s.faults[i].Times--; s.faults[i].Times <= 0 {
		s.faults = slices.Delete(s.faults, i, i+1)
	}
	s.touch()
	return &f
}

func (s *Server) faultFor(methods ...string) int {
	return slices.IndexFunc(s.faults, func(f *Fault) bool { return slices.Contains(methods, f.Method) })
}

// planned returns the kind of the next fault of a method, "" for none.
func (s *Server) planned(method string) FaultKind {
	if i := s.faultFor(method); i >= 0 {
		return s.faults[i].Kind
	}
	return ""
}

// applyFault applies a fault before the call, and reports whether that ends the call.
func (s *Server) applyFault(f *Fault, w http.ResponseWriter, r *http.Request) (over bool) {
	switch f.kind() {
	case RateLimited:
		rateLimited(w, f)
	case ServerError:
		http.Error(w, "Internal Server Error", http.StatusInternalServerError)
	case ErrorReply:
		writeJSON(w, http.StatusOK, object{"ok": false, "error": cmp.Or(f.Error, "internal_error")})
	case SilentFailure:
		writeJSON(w, http.StatusOK, object{"ok": false})
	case HTML:
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = io.WriteString(w, "<!doctype html><title>Maintenance</title><p>We will be right back.")
	case Drop:
		panic(http.ErrAbortHandler) // closes the connection without a response
	case Hang:
		s.hang(r)
		return false
	case Slow:
		s.delay(r, time.Duration(min(f.DelayMS, 60_000))*time.Millisecond)
		return false
	case CommitThenDrop, CommitThenLimit: // these apply after the call
		return false
	case Duplicate, OutOfOrder: // only for requests to the app
		return false
	default:
		return false
	}
	return true
}

// applyFaultAfter applies a fault after the call, and reports whether that ends the call.
func (s *Server) applyFaultAfter(f *Fault, w http.ResponseWriter) (over bool) {
	if f.kind() == CommitThenDrop {
		panic(http.ErrAbortHandler) // the connection drops with the work done
	}
	if f.kind() == CommitThenLimit {
		rateLimited(w, f)
		return true
	}
	return false
}

func rateLimited(w http.ResponseWriter, f *Fault) {
	word := "message_limit_exceeded"
	if f.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(f.RetryAfter))
		word = "ratelimited"
	}
	writeJSON(w, http.StatusTooManyRequests, object{"ok": false, "error": word})
}

// hang waits to be released; a caller that gives up meanwhile has had no effect.
func (s *Server) hang(r *http.Request) {
	drain(r)
	s.mu.Lock()
	release := s.release
	s.mu.Unlock()
	select {
	case <-release:
	case <-r.Context().Done():
	case <-s.done:
		panic(http.ErrAbortHandler)
	}
	if r.Context().Err() != nil { // also when it was released at the same moment
		panic(http.ErrAbortHandler)
	}
}

// addLatency delays a call by Config.Latency.
func (s *Server) addLatency(r *http.Request) {
	if s.cfg.Latency > 0 {
		s.delay(r, s.cfg.Latency)
	}
}

func (s *Server) delay(r *http.Request, d time.Duration) {
	drain(r)
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-r.Context().Done():
		panic(http.ErrAbortHandler)
	case <-s.done:
	}
}

// drain reads the body ahead: the server only notices that a caller has gone once the body
// has been read.
func drain(r *http.Request) {
	raw, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(raw))
}
