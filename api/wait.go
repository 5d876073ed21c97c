package api

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/gate"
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

// untilChanged is the condition with If-None-Match.
func untilChanged(known etags) gate.WaitCondition {
	return func(version int64, _ approvals.State) bool { return !known.weak(version) }
}

func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
