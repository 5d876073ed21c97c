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

func (w *stopwatch) trace() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		DNSStart:          func(httptrace.DNSStartInfo) { w.start(&w.dns) },
		DNSDone:           func(httptrace.DNSDoneInfo) { w.stop(w.dnsStarted, &w.timing.DNS) },
		ConnectStart:      func(_, _ string) { w.start(&w.connect) },
		ConnectDone:       func(_, _ string, _ error) { w.stop(w.connectStarted, &w.timing.Connect) },
		TLSHandshakeStart: func() { w.start(&w.tlsStart) },
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) {
			w.stop(w.tlsStarted, &w.timing.TLS)
			w.set(func() { w.handshake = err })
		},
		GotConn: func(info httptrace.GotConnInfo) {
			address := info.Conn.RemoteAddr().String()
			w.set(func() { w.address = address })
		},
		GotFirstResponseByte: func() { w.stop(w.tryStarted, &w.timing.FirstByte) },
	}
}

func (w *stopwatch) dnsStarted() time.Time     { return w.dns }
func (w *stopwatch) connectStarted() time.Time { return w.connect }
func (w *stopwatch) tlsStarted() time.Time     { return w.tlsStart }
func (w *stopwatch) tryStarted() time.Time     { return w.started }

func (w *stopwatch) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *stopwatch) start(at *time.Time) { w.set(func() { *at = w.now() }) }

func (w *stopwatch) stop(since func() time.Time, d *time.Duration) {
	w.set(func() { *d = w.now().Sub(since()) })
}

// read returns the timing and the address so far. It marks a handshake error, because crypto/tls has no type for most
// of them.
func (w *stopwatch) read(err error) (Timing, string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil && w.handshake != nil {
		err = &handshakeError{err}
	}
	return w.timing, w.address, err
}
