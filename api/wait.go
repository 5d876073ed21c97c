package api

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
)

// waitOption is how long a client asked to wait.
type waitOption struct {
	length time.Duration
	// preferred means that the wait came from the Prefer header, so the response needs Preference-Applied.
	preferred bool
}

// applied returns the value of Preference-Applied, or "".
func (w waitOption) applied() string {
	if !w.preferred {
		return ""
	}
	return "wait=" + strconv.Itoa(int(w.length/time.Second))
}

var waitForm = regexp.MustCompile(`^[0-9]{1,9}s?$`)

// waitOf parses ?wait= and Prefer: wait= (RFC 7240 section 4.3). The query takes precedence. A malformed query is
// refused; a malformed preference is ignored, as the RFC requires.
func (s *Server) waitOf(query, prefer string) (waitOption, error) {
	if query != "" {
		length, ok := s.parseWait(query)
		if !ok {
			return waitOption{}, badParameter("wait", "wait must be whole seconds, such as 30 or 30s")
		}
		return waitOption{length: length}, nil
	}
	length, ok := s.parseWait(preference(prefer, "wait"))
	return waitOption{length: length, preferred: ok}, nil
}

func (s *Server) parseWait(text string) (time.Duration, bool) {
	if !waitForm.MatchString(text) {
		return 0, false
	}
	n, err := strconv.Atoi(strings.TrimSuffix(text, "s"))
	if err != nil {
		return 0, false
	}
	return min(time.Duration(n)*time.Second, s.maxWait), true
}

// preference returns the value of the first preference with that name, or "".
func preference(header, name string) string {
	for part := range strings.SplitSeq(header, ",") {
		part, _, _ = strings.Cut(part, ";")
		key, value, _ := strings.Cut(part, "=")
		if strings.EqualFold(strings.TrimSpace(key), name) {
			return strings.Trim(strings.TrimSpace(value), `"`)
		}
	}
	return ""
}

// waitCondition reports whether a long poll can end.
type waitCondition func(version int64, state approvals.State) bool

// untilDone is the condition without If-None-Match.
func untilDone(_ int64, state approvals.State) bool { return state.Final() }

// untilChanged is the condition with If-None-Match.
func untilChanged(known etags) waitCondition {
	return func(version int64, _ approvals.State) bool { return !known.weak(version) }
}

// await returns a ticket's version and state once ok is true, the wait times out or the server drains. The wait counts
// against who's limit.
func (s *Server) await(ctx context.Context, who string, ref db.Ref, wait waitOption, ok waitCondition) (int64, approvals.State, error) {
	if wait.length <= 0 {
		return s.tickets.Version(ctx, ref)
	}
	// Subscribe before reading, so that no change is missed and no second query is needed.
	sub := s.events.Subscribe(db.Topic{Ticket: ref.ID})
	defer sub.Close()
	version, state, err := s.tickets.Version(ctx, ref)
	if err != nil || ok(version, state) {
		return version, state, err
	}
	short, cancel := context.WithTimeout(ctx, wait.length)
	defer cancel()
	leave, err := s.waiters.enter(who, s.waitLimit(exchangeOf(ctx)), cancel)
	if err != nil {
		return 0, "", err
	}
	defer leave()
	for !ok(version, state) {
		c, err := sub.Next(short, version)
		switch {
		case err == nil:
			version, state = c.Version, c.State
		case short.Err() != nil:
			return version, state, nil
		default:
			return 0, "", err
		}
	}
	return version, state, nil
}

// personWaitLimit bounds one person's concurrent long polls and streams.
const personWaitLimit = 1000

// waitLimit returns how many of the client's requests may wait at once.
func (s *Server) waitLimit(x *exchange) int {
	n := personWaitLimit
	if x.caller.Limits.Waiting > 0 {
		n = x.caller.Limits.Waiting
	}
	if s.waiters.limit > 0 {
		n = min(n, s.waiters.limit)
	}
	return n
}

func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// waiters counts the open long polls and streams, and can end them all.
type waiters struct {
	mu       sync.Mutex
	limit    int // per caller or person; 0: only their own limit applies
	count    map[string]int
	cancels  map[*context.CancelFunc]struct{}
	draining bool
}

func newWaiters(limit int) *waiters {
	return &waiters{limit: limit, count: make(map[string]int), cancels: make(map[*context.CancelFunc]struct{})}
}

// enter registers a long poll or stream, unless the client already has limit of them. Draining calls cancel, at once if
// it has already begun. Call leave exactly once.
func (w *waiters) enter(caller string, limit int, cancel context.CancelFunc) (leave func(), err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.draining {
		cancel()
		return func() {}, nil
	}
	if w.count[caller] >= limit {
		return nil, tooManyWaiters(limit)
	}
	w.count[caller]++
	w.cancels[&cancel] = struct{}{}
	return func() { w.leave(caller, &cancel) }, nil
}

func (w *waiters) leave(caller string, cancel *context.CancelFunc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.cancels, cancel)
	if w.count[caller]--; w.count[caller] == 0 {
		delete(w.count, caller)
	}
}

func (w *waiters) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.draining = true
	for cancel := range w.cancels {
		(*cancel)()
	}
}

func (w *waiters) drained() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.draining
}

func tooManyWaiters(limit int) error {
	n := strconv.Itoa(limit)
	f := problem.New(problem.QuotaExceeded, "you already have %d requests waiting; poll without waiting, or close some", limit)
	f.Violated = []string{"waiting"}
	return f.RetryAfter(5*time.Second).
		With("RateLimit-Policy", `"waiting";q=`+n+`;qu="concurrent-requests"`).
		With("RateLimit", `"waiting";r=0`)
}
