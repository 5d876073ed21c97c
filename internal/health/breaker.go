package health

import "time"

// Breaker configures a circuit breaker. It can open after consecutive failures, after a share of failures, or both. The
// zero Breaker never opens.
type Breaker struct {
	// Failures is how many consecutive failures open it. Zero disables this check.
	Failures int
	// Within is the window. Consecutive failures must start within it, and the share counts the requests that ended in
	// it. Zero means 5 min.
	Within time.Duration
	// Percent is the share of failures that opens it, once there were at least Requests. Zero disables this check.
	Percent, Requests int
	// For is how long it stays open before one trial call is admitted. Zero means 30 s.
	For time.Duration
	// Most caps the open time, which doubles with each consecutive trip. Zero means that it does not grow.
	Most time.Duration
	// Trial is how long a trial call blocks other calls if its result is never reported. Zero means For, but at least a
	// minute.
	Trial time.Duration
}

// Endpoints returns the breaker of callback endpoints. It opens when 70% of at least 10 requests fail in five minutes,
// for 30 s at first. An endpoint is disabled after ten consecutive trips. They take more than an hour, because a
// receiver may be down for that long.
func Endpoints() Breaker {
	return Breaker{Within: 5 * time.Minute, Percent: 70, Requests: 10, For: 30 * time.Second, Most: 15 * time.Minute}
}

// slots is the number of intervals in a window.
const slots = 10

func (b Breaker) enabled() bool { return b.Failures > 0 || b.Percent > 0 }

func (b Breaker) within() time.Duration { return or(b.Within, 5*time.Minute) }

// openFor returns how long it stays open, given the number of earlier consecutive trips.
func (b Breaker) openFor(trips int) time.Duration {
	first := or(b.For, 30*time.Second)
	return max(first, min(first<<max(0, min(trips, 20)), b.Most))
}

func (b Breaker) trial() time.Duration { return or(b.Trial, max(b.openFor(0), time.Minute)) }

func or(d, otherwise time.Duration) time.Duration {
	if d > 0 {
		return d
	}
	return otherwise
}

// breakerWait returns how long the breaker blocks calls, or zero.
func (s State) breakerWait(now time.Time, b Breaker) time.Duration {
	if !b.enabled() || s.OpenUntil.IsZero() {
		return 0
	}
	return max(0, later(s.OpenUntil, s.TrialUntil).Sub(now))
}

// Blocks reports whether the breaker admits no call now, because it is open or a trial call is running.
func (s State) Blocks(now time.Time, b Breaker) bool { return s.breakerWait(now, b) > 0 }

// Open reports whether the breaker is open and admits no trial call yet.
func (s State) Open(now time.Time) bool { return now.Before(s.OpenUntil) }

// Trying reports whether the breaker is half-open: its open time is over, but no trial call has succeeded.
func (s State) Trying(now time.Time) bool { return !s.OpenUntil.IsZero() && !s.Open(now) }

// Done records the result of an admitted call. A result that arrives while the breaker is open is ignored, because the
// call began earlier. A successful trial closes the breaker and resets its counts. A failed trial opens it again, as
// another consecutive trip.
func (s State) Done(ok bool, now time.Time, l Limits) State {
	b := l.Breaker
	if !b.enabled() {
		return State{Used: s.Used}
	}
	switch {
	case s.Open(now):
		return s
	case s.Trying(now) && ok:
		return State{Used: s.Used}
	case s.Trying(now):
		return s.trip(now, b)
	}
	s = s.count(ok, now, b)
	if s.tooMany(now, b) {
		return s.trip(now, b)
	}
	return s
}

// trip opens the breaker and resets its counts.
func (s State) trip(now time.Time, b Breaker) State {
	return State{OpenUntil: now.Add(b.openFor(s.Trips)), Trips: s.Trips + 1, Used: s.Used}
}

// count adds a result to the consecutive failures and to the window. It copies the slots, because a State is a value.
func (s State) count(ok bool, now time.Time, b Breaker) State {
	switch {
	case ok:
		s.Row, s.RowSince, s.MissedBy, s.MissedAt = 0, time.Time{}, "", time.Time{}
	case s.Row == 0 || now.Sub(s.RowSince) > b.within():
		s.Row, s.RowSince = 1, now
	default:
		s.Row++
	}
	if b.Percent > 0 {
		s.Slots = s.addToWindow(1, ok, now, b.within())
	}
	return s
}

// Well records n successes that were not reported one by one, because the destination was healthy before and after
// them.
func (s State) Well(n int, now time.Time, l Limits) State {
	if n > 0 && l.Breaker.Percent > 0 && s.OpenUntil.IsZero() {
		s.Slots = s.addToWindow(n, true, now, l.Breaker.within())
	}
	return s
}

// addToWindow returns the slots that are still in the window, with n results added to the last one.
func (s State) addToWindow(n int, ok bool, now time.Time, window time.Duration) []Slot {
	length := max(window/slots, 1)
	kept := make([]Slot, 0, slots)
	for _, x := range s.Slots {
		if now.Sub(x.At) < window && len(s.Slots) <= 2*slots {
			kept = append(kept, x)
		}
	}
	if k := len(kept); k == 0 || now.Sub(kept[k-1].At) >= length {
		kept = append(kept, Slot{At: now})
	}
	if len(kept) > slots {
		kept = kept[len(kept)-slots:]
	}
	last := &kept[len(kept)-1]
	last.Total += n
	if !ok {
		last.Failed += n
	}
	return kept
}

func (s State) tooMany(now time.Time, b Breaker) bool {
	if b.Failures > 0 && s.Row >= b.Failures {
		return true
	}
	failed, total := 0, 0
	for _, x := range s.Slots {
		if now.Sub(x.At) < b.within() {
			failed, total = failed+x.Failed, total+x.Total
		}
	}
	return b.Percent > 0 && total > 0 && total >= b.Requests && failed*100 >= b.Percent*total
}

// missedFor is how long other workers get to try a destination that one worker could not reach.
const missedFor = 30 * time.Second

// Missed records that the worker by could not reach the destination. failed is the time of the last failure that was
// counted. ours reports that the fault may lie with that worker alone: it was the first to miss, no failure has been
// counted since, and other workers still have time to try.
func (s State) Missed(by string, failed, now time.Time) (_ State, ours bool) {
	if s.MissedBy == "" {
		s.MissedBy, s.MissedAt = by, now
	}
	return s, s.MissedBy == by && !failed.After(s.MissedAt) && now.Sub(s.MissedAt) < missedFor
}
