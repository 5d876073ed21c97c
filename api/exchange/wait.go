package exchange

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"countersign/api/problem"
)

// Wait is how long a client asked to wait.
type Wait struct {
	Length time.Duration
	// Preferred means that the wait came from the Prefer header, so the response needs Preference-Applied.
	Preferred bool
}

// Applied returns the value of Preference-Applied, or "".
func (w Wait) Applied() string {
	if !w.Preferred {
		return ""
	}
	return "wait=" + strconv.Itoa(int(w.Length/time.Second))
}

var waitForm = regexp.MustCompile(`^[0-9]{1,9}s?$`)

// ParseWait parses ?wait= and Prefer: wait= (RFC 7240 section 4.3). The query takes precedence. A malformed query is
// refused; a malformed preference is ignored, as the RFC requires.
func ParseWait(query, prefer string, limit time.Duration) (Wait, error) {
	if query != "" {
		length, ok := parseSeconds(query, limit)
		if !ok {
			return Wait{}, problem.BadParameter("wait", "wait must be whole seconds, such as 30 or 30s")
		}
		return Wait{Length: length}, nil
	}
	length, ok := parseSeconds(preference(prefer, "wait"), limit)
	return Wait{Length: length, Preferred: ok}, nil
}

func parseSeconds(text string, limit time.Duration) (time.Duration, bool) {
	if !waitForm.MatchString(text) {
		return 0, false
	}
	n, err := strconv.Atoi(strings.TrimSuffix(text, "s"))
	if err != nil {
		return 0, false
	}
	return min(time.Duration(n)*time.Second, limit), true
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
