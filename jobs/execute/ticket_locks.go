package execute

import "sync"

// ticketLocks holds the tickets that this process is executing. A second job for a locked ticket does not wait, but it
// must not be lost: it may have been inserted because the current claim was released. The lock's holder therefore
// inserts the job again.
type ticketLocks struct {
	mu    sync.Mutex
	again map[string]bool // by ticket id: whether another job arrived meanwhile
}

// tryLock reports whether the ticket was free. If it was not, the holder is asked to insert a job.
func (l *ticketLocks) tryLock(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, taken := l.again[id]; taken {
		l.again[id] = true
		return false
	}
	if l.again == nil {
		l.again = make(map[string]bool)
	}
	l.again[id] = false
	return true
}

// unlock reports whether another job has arrived meanwhile.
func (l *ticketLocks) unlock(id string) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	again = l.again[id]
	delete(l.again, id)
	return again
}

func (l *ticketLocks) holds(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, taken := l.again[id]
	return taken
}
