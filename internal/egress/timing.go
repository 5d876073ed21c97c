package egress

import (
	"crypto/tls"
	"net/http/httptrace"
	"sync"
	"time"
)

// Timing has the phases of one try. A phase that did not happen, as on a reused connection, is zero. With a proxy,
// Connect is the connection to the proxy.
type Timing struct {
	DNS       time.Duration
	Connect   time.Duration
	TLS       time.Duration
	FirstByte time.Duration // from the start of the try
}

// stopwatch times a request. It needs a lock, because net/http's dial may outlive the request.
type stopwatch struct {
	now     func() time.Time
	started time.Time

	mu                     sync.Mutex
	timing                 Timing
	address                string
	dns, connect, tlsStart time.Time
	handshake              error
}

func newStopwatch(now func() time.Time) *stopwatch { return &stopwatch{now: now, started: now()} }

func (s *stopwatch) trace() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		DNSStart:          func(httptrace.DNSStartInfo) { s.start(&s.dns) },
		DNSDone:           func(httptrace.DNSDoneInfo) { s.stop(s.dnsStarted, &s.timing.DNS) },
		ConnectStart:      func(_, _ string) { s.start(&s.connect) },
		ConnectDone:       func(_, _ string, _ error) { s.stop(s.connectStarted, &s.timing.Connect) },
		TLSHandshakeStart: func() { s.start(&s.tlsStart) },
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) {
			s.stop(s.tlsStarted, &s.timing.TLS)
			s.set(func() { s.handshake = err })
		},
		GotConn: func(info httptrace.GotConnInfo) {
			address := info.Conn.RemoteAddr().String()
			s.set(func() { s.address = address })
		},
		GotFirstResponseByte: func() { s.stop(s.tryStarted, &s.timing.FirstByte) },
	}
}

func (s *stopwatch) dnsStarted() time.Time     { return s.dns }
func (s *stopwatch) connectStarted() time.Time { return s.connect }
func (s *stopwatch) tlsStarted() time.Time     { return s.tlsStart }
func (s *stopwatch) tryStarted() time.Time     { return s.started }

func (s *stopwatch) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *stopwatch) start(at *time.Time) { s.set(func() { *at = s.now() }) }

func (s *stopwatch) stop(since func() time.Time, d *time.Duration) {
	s.set(func() { *d = s.now().Sub(since()) })
}

// read returns the timing and the address so far. It marks a handshake error, because crypto/tls has no type for most
// of them.
func (s *stopwatch) read(err error) (Timing, string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.handshake != nil {
		err = &handshakeError{err}
	}
	return s.timing, s.address, err
}
