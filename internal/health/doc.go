// Package health tracks the health of a destination and decides whether to call it now. It has a
// circuit breaker that opens on failures, and a token bucket for rate-limited destinations.
//
// It is pure. All data is in a [State], a few hundred bytes that are stored as JSON with the
// destination, and the time is an argument. The zero State is an unknown destination, which may be called.
package health
