package cli

import (
	"context"
	"log/slog"
	"regexp"
	"sync"
	"time"

	"countersign/internal/lru"
)

const (
	// A cause gets firstLines lines, or firstTicketLines if they name tickets. It then gets one line per repeatInterval.
	firstLines, firstTicketLines = 2, 20
	repeatInterval               = 5 * time.Minute
	// forgetAfter is the pause after which a cause counts as new.
	forgetAfter = time.Minute
	// maxCauses bounds the causes that are remembered, and maxCause the length of one.
	maxCauses, maxCause = 1024, 1024
)

// limitRepeats returns a handler that leaves out the repeats of a warning or an error. A line repeats another if it has the same
// message and the same error or code. The next line of that cause counts the repeats in its field suppressed.
func limitRepeats(next slog.Handler) slog.Handler {
	return repeatHandler{Handler: next, history: &logHistory{causes: lru.New[string, *cause](maxCauses)}}
}

type repeatHandler struct {
	slog.Handler
	history *logHistory
}

// Handle implements [slog.Handler].
func (h repeatHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return h.Handler.Handle(ctx, r)
	}
	if key, first := causeOf(r); key != "" {
		suppressed, logged := h.history.admit(key, first, r.Time)
		if !logged {
			return nil
		}
		if suppressed > 0 {
			r = r.Clone()
			r.AddAttrs(slog.Int("suppressed", suppressed))
		}
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements [slog.Handler].
func (h repeatHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return repeatHandler{h.Handler.WithAttrs(attrs), h.history}
}

// WithGroup implements [slog.Handler].
func (h repeatHandler) WithGroup(name string) slog.Handler {
	return repeatHandler{h.Handler.WithGroup(name), h.history}
}

// varying matches the ids, ports and durations in an error. It leaves statuses, which have three digits.
var varying = regexp.MustCompile(`\b[a-z]+_[0-9a-z]{16,}|\d+\.\d+|\d{4,}`)

// causeOf identifies the cause of a line, and says how many of its first lines are logged. key is "" if it names none.
func causeOf(r slog.Record) (key string, first int) {
	var why, where string
	first = firstLines
	r.Attrs(func(a slog.Attr) bool {
		switch a.Key {
		case "error", "err", "code":
			text := a.Value.String()
			why += "\n" + varying.ReplaceAllString(text[:min(len(text), maxCause)], "")
		case "upstream", "endpoint_id", "caller":
			where += "\n" + a.Value.String()
		case "ticket_id":
			first = firstTicketLines
		}
		return true
	})
	if why == "" {
		return "", 0
	}
	return r.Message + where + why, first
}

// logHistory has the recent causes.
type logHistory struct {
	mu     sync.Mutex
	causes lru.Cache[string, *cause]
}

type cause struct {
	lines, suppressed int
	seenAt, loggedAt  time.Time
}

// admit reports whether a line is logged, and how many of its cause were left out since the last.
func (h *logHistory) admit(key string, first int, now time.Time) (suppressed int, logged bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c, known := h.causes.Get(key)
	if !known {
		c = &cause{}
		h.causes.Add(key, c)
	}
	if now.Sub(c.seenAt) > forgetAfter {
		c.lines = 0
	}
	c.seenAt = now
	if c.lines >= first && now.Sub(c.loggedAt) < repeatInterval {
		c.suppressed++
		return 0, false
	}
	suppressed, c.suppressed = c.suppressed, 0
	c.lines++
	c.loggedAt = now
	return suppressed, true
}
