package health

import (
	"math"
	"time"
)

// Rate is a rate limit of N requests per period. The zero Rate is unlimited.
type Rate struct {
	N   int
	Per time.Duration
}

// Limited reports whether there is a limit.
func (r Rate) Limited() bool { return r.N > 0 && r.Per > 0 }

// burst is the size of the token bucket: one second's requests, and at least one.
func (r Rate) burst() float64 {
	return math.Max(1, float64(r.N)*float64(time.Second)/float64(r.Per))
}

// every is the interval between tokens.
func (r Rate) every() time.Duration { return r.Per / time.Duration(r.N) }

// Limits are the rate limit and the circuit breaker of a destination. The zero value admits every call.
type Limits struct {
	Rate    Rate
	Breaker Breaker
}

// State is the health of a destination. Its fields are exported only so that it can be stored as JSON, in about a
// kilobyte at most.
type State struct {
	// Slots count the results in the window, oldest first.
	Slots []Slot `json:"slots,omitempty"`
	// Row counts consecutive failures. RowSince is the time of the first one.
	Row      int       `json:"row,omitempty"`
	RowSince time.Time `json:"row_since,omitzero"`
	// OpenUntil is when the breaker admits a trial call. Zero means that it is closed.
	OpenUntil time.Time `json:"open_until,omitzero"`
	// TrialUntil is until when a running trial call blocks other calls. Zero means that there is none.
	TrialUntil time.Time `json:"trial_until,omitzero"`
	// Trips is how often the breaker opened since it was last closed.
	Trips int `json:"trips,omitempty"`
	// Used is when the token bucket will be full again. Zero means that it is full.
	Used time.Time `json:"used,omitzero"`
	// PausedUntil is until when the destination has asked to be left alone.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	// ProbeEvery, if set, makes each admitted call start a pause of this length. So only one call at a time probes.
	ProbeEvery time.Duration `json:"probe_every,omitempty"`
	// LimitedUntil keeps the earlier PausedUntil during probes. SpareProbe means that one probe need not wait for its turn.
	LimitedUntil time.Time `json:"limited_until,omitzero"`
	SpareProbe   bool      `json:"spare_probe,omitempty"`
	// MissedBy is the first worker that could not reach the destination, and MissedAt is when. A success clears both.
	MissedBy string    `json:"missed_by,omitempty"`
	MissedAt time.Time `json:"missed_at,omitzero"`
}

// Slot counts the requests that ended in one interval of the window.
type Slot struct {
	At     time.Time `json:"at"`
	Failed int       `json:"failed,omitempty"`
	Total  int       `json:"total"`
}

// Admit decides whether the destination may be called now. If wait is zero, it may, and the returned State counts the
// call. The caller must then call Done, or Forgo if the call says nothing about the destination. Otherwise the State is
// unchanged, and the caller should ask again after wait.
func (s State) Admit(now time.Time, l Limits) (_ State, wait time.Duration) {
	old := s
	s = s.dropStale(now, l)
	if wait = max(s.breakerWait(now, l.Breaker), s.tokenWait(now, l.Rate), s.PausedUntil.Sub(now)); wait > 0 {
		return old, wait
	}
	if l.Breaker.enabled() && !s.OpenUntil.IsZero() {
		s.TrialUntil = now.Add(l.Breaker.trial())
	}
	if s.ProbeEvery > 0 {
		s.PausedUntil = now.Add(s.ProbeEvery)
	}
	if l.Rate.Limited() {
		s.Used = later(s.Used, now).Add(l.Rate.every())
	}
	return s, 0
}

// leeway is the clock skew that dropStale tolerates.
const leeway = time.Second

// dropStale clears waits that are longer than these limits can cause. They come from stricter limits or from a clock
// that was ahead, and would block all calls until they pass.
func (s State) dropStale(now time.Time, l Limits) State {
	if l.Rate.Limited() && s.Used.Sub(now) > time.Duration((l.Rate.burst()+1)*float64(l.Rate.every()))+leeway {
		s.Used = time.Time{}
	}
	if s.OpenUntil.Sub(now) > l.Breaker.openFor(s.Trips-1)+leeway {
		s.OpenUntil = now
	}
	if s.TrialUntil.Sub(now) > l.Breaker.trial()+leeway {
		s.TrialUntil = time.Time{}
	}
	return s
}

// Forgo withdraws an admitted call that was not made, or whose result was not the destination's fault. Its token is not
// returned.
func (s State) Forgo() State {
	s.TrialUntil = time.Time{}
	return s
}

// tokenWait returns the time until the next token.
func (s State) tokenWait(now time.Time, r Rate) time.Duration {
	if !r.Limited() || s.Used.IsZero() {
		return 0
	}
	room := time.Duration((r.burst() - 1) * float64(r.every()))
	return max(0, min(s.Used.Sub(now)-room, r.Per)) // at most one period, because the rate may have changed
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
