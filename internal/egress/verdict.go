package egress

import (
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Class is the result of a callback attempt.
type Class string

const (
	// Delivered means that the receiver responded with 2xx.
	Delivered Class = "delivered"
	// Failed means that this attempt failed. Another may follow.
	Failed Class = "failed"
	// Gone means that the receiver responded with 410 or asked to be disabled. Nothing more is sent to this endpoint.
	Gone Class = "gone"
	// Aborted means that the receiver asked not to be sent this message again.
	Aborted Class = "aborted"
	// Blocked means that the egress policy refuses the destination. A retry would not help.
	Blocked Class = "blocked"
)

const (
	maxRetryAfter = 24 * time.Hour
	slowDown      = time.Minute
	jitterSpread  = 0.2
)

// Verdict is what a receiver's response means for the delivery and its endpoint.
type Verdict struct {
	Class Class
	// Retry means that another attempt may follow; see NextAttempt.
	Retry bool
	// RetryAfter is the pause that the receiver requested for the whole endpoint, at most 24 h, or zero.
	RetryAfter time.Duration
	// SlowDown means that the receiver is overloaded. The next attempt waits at least a minute.
	SlowDown bool
	// DisableEndpoint means that the endpoint must be disabled, and its owner told.
	DisableEndpoint bool
}

// Classify interprets the response to a callback. It is pure, and uses now only for a Retry-After with a date. A status
// counts even if the body failed. err is used only if status is zero.
func Classify(status int, header http.Header, err error, now time.Time) Verdict {
	if status == 0 {
		return classifyError(err)
	}
	control := strings.ToLower(strings.TrimSpace(header.Get("Webhook-Delivery")))
	delivered := status >= 200 && status <= 299
	switch {
	case delivered:
		return Verdict{Class: Delivered, DisableEndpoint: control == "disable"}
	case status == http.StatusGone, control == "disable":
		return Verdict{Class: Gone, DisableEndpoint: true}
	case control == "abort-message":
		return Verdict{Class: Aborted}
	}
	verdict := Verdict{Class: Failed, Retry: true}
	switch status {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		verdict.RetryAfter = retryAfter(header.Get("Retry-After"), now)
		verdict.SlowDown = status == http.StatusTooManyRequests
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		verdict.SlowDown = true
	}
	return verdict
}

func classifyError(err error) Verdict {
	switch failureClass(err) {
	case ErrorBlocked:
		return Verdict{Class: Blocked}
	case ErrorTimeout:
		return Verdict{Class: Failed, Retry: true, SlowDown: true}
	default:
		return Verdict{Class: Failed, Retry: true}
	}
}

// retryAfter parses seconds or a date (RFC 9110 section 10.2.3). It returns zero for an invalid or past value.
func retryAfter(value string, now time.Time) time.Duration {
	wait := time.Duration(0)
	if value != "" && strings.Trim(value, "0123456789") == "" {
		seconds, err := strconv.ParseInt(value, 10, 64)
		if err != nil || seconds > int64(maxRetryAfter/time.Second) {
			return maxRetryAfter
		}
		wait = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(value); err == nil {
		wait = at.Sub(now)
	}
	return min(max(wait, 0), maxRetryAfter)
}

var defaultSchedule = []time.Duration{
	0, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 5 * time.Minute, 30 * time.Minute,
	2 * time.Hour, 5 * time.Hour, 10 * time.Hour, 14 * time.Hour, 20 * time.Hour, 24 * time.Hour,
}

// DefaultSchedule returns the waits before each of 12 attempts, which take about three days. It is the schedule that
// Standard Webhooks suggests, with 30 s and 2 minutes added for a receiver that only restarts.
func DefaultSchedule() []time.Duration { return slices.Clone(defaultSchedule) }

// NextAttempt returns the wait after an attempt, counted from 1, and whether another attempt follows. Each wait varies
// by up to 20%. jitter returns numbers in [0, 1), and may be nil. The wait is at least a minute after SlowDown, and at
// least RetryAfter.
func NextAttempt(schedule []time.Duration, attempt int, verdict Verdict, jitter func() float64) (time.Duration, bool) {
	if !verdict.Retry || attempt < 0 || attempt >= len(schedule) {
		return 0, false
	}
	wait := schedule[attempt]
	if jitter != nil {
		wait = time.Duration(math.Round(float64(wait) * (1 - jitterSpread + 2*jitterSpread*jitter())))
	}
	if verdict.SlowDown {
		wait = max(wait, slowDown)
	}
	return max(wait, verdict.RetryAfter), true
}
