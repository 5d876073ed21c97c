package execute

import (
	"context"
	"sync"
	"time"
)

const (
	// maxShare is how many calls one upstream may have in flight from jobs, and how many from waiting requests. The
	// other workers stay free, so an upstream that hangs does not delay the rest.
	maxShare = 256
	// shareWait is how long a job waits for a place in a full share, which is enough for a backlog at a healthy upstream.
	// After such a wait has failed, no job waits for shareRest, because waiting occupies a worker too.
	shareWait, shareRest = 2 * time.Second, time.Minute
)

// shares limits the calls of this process to each upstream. Unlike a lane, it needs no configuration and no database.
type shares struct {
	size int
	wait time.Duration

	mu         sync.Mutex
	byUpstream map[string]*share
}

type share struct {
	places      chan struct{}
	noWaitUntil time.Time // guarded by shares.mu
}

func newShares(size int, wait time.Duration) *shares {
	return &shares{size: size, wait: wait, byUpstream: make(map[string]*share)}
}

// take reports whether another call to an upstream may start. If so, the caller must call release when it ends.
func (s *shares) take(ctx context.Context, upstream string, now time.Time) (release func(), ok bool) {
	s.mu.Lock()
	u := s.byUpstream[upstream]
	if u == nil {
		u = &share{places: make(chan struct{}, s.size)}
		s.byUpstream[upstream] = u
	}
	mayWait := s.wait > 0 && !now.Before(u.noWaitUntil)
	s.mu.Unlock()

	release = func() { <-u.places }
	select {
	case u.places <- struct{}{}:
		return release, true
	default:
	}
	if !mayWait {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, s.wait)
	defer cancel()
	select {
	case u.places <- struct{}{}:
		return release, true
	case <-ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()
		u.noWaitUntil = now.Add(shareRest)
		return nil, false
	}
}
