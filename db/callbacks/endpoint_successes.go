package callbacks

import (
	"sync"
	"time"
)

// healthWriteEvery is how often successes at a healthy endpoint are written to its row. A write for
// each would lock the row during every commit, and limit a receiver to about 100 callbacks a second.
const healthWriteEvery = time.Second

// healthy reports whether one more success would leave the endpoint's state as it is.
func (e Endpoint) healthy(now time.Time) bool {
	return e.Failures == 0 && e.Health.Row == 0 && e.Health.MissedBy == "" && e.Health.OpenUntil.IsZero() && !e.HeldUntil.After(now) && !e.Disabled()
}

// startWrite reports whether the caller should write the row now. It returns true once per healthWriteEvery.
func (s *successCounts) startWrite(endpointID string) bool {
	now := time.Now() //nolint:forbidigo // an age, never stored
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.lastWrite[endpointID]) < healthWriteEvery {
		return false
	}
	if s.lastWrite == nil {
		s.lastWrite = map[string]time.Time{}
	}
	s.lastWrite[endpointID] = now
	return true
}

// successCounts counts the successes per endpoint that are not in its row yet. The next health write
// adds them. A crash loses them.
type successCounts struct {
	mu        sync.Mutex
	counts    map[string]int
	lastWrite map[string]time.Time // when the last health write began
}

func (s *successCounts) add(endpointID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil {
		s.counts = map[string]int{}
	}
	s.counts[endpointID]++
}

func (s *successCounts) take(endpointID string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.counts[endpointID]
	delete(s.counts, endpointID)
	return n
}
