package outcome

import (
	"strconv"
	"strings"
)

// In stored events, the sentences below are the only record of their facts. They must not
// change. A caller's text never starts a detail, so a caller cannot imitate them.
//
// The SQL functions send_state and ended_in_doubt repeat the first two sentences. audit verify compares their results.

// These warnings can start a detail, in this order.
const (
	// Restored is for a call that may have been sent after the backup from which the database was restored.
	Restored = "the call may already have been sent, because " + wasRestored
	// MayHaveActed is for a failed call that may have taken effect.
	MayHaveActed = "the call may have taken effect, so check the upstream before you repeat it; "

	wasRestored = "the database was restored to an earlier state; "
)

// These phrases state a cause.
const (
	// CallerWithdrew and NobodyDecided can be false: releases up to 0.4.0 recorded them for every cancel and every expiry.
	CallerWithdrew = "withdrawn by the caller"
	NobodyDecided  = "nobody decided in time"
	// Delayed starts the cause of a call whose send intent was held up by an outage.
	Delayed = "the start of the call was delayed"
	// RetryUnlisted is in the cause of a call whose retries a new configuration has stopped.
	RetryUnlisted = "its retry_on no longer allows another attempt"
	// RequesterInactive is in the cause of a person's own request that has ended because they have left.
	RequesterInactive = " is inactive, because "
	// But follows a successful status, and introduces why the call failed nevertheless.
	But = ", but "
)

// Orphan starts the reason of a stall for a missing caller or requester.
const Orphan = "the configuration lacks its "

// IsOrphan reports whether the reason of a stall is a missing caller or requester.
func IsOrphan(reason string) bool { return strings.HasPrefix(reason, Orphan) }

// IsLeaver reports whether a detail says that a call has ended because its requester is inactive.
func IsLeaver(detail string) bool {
	return strings.Contains(detail, "its requester ") && strings.Contains(detail, RequesterInactive)
}

// Answered returns the cause of a call that failed with a status.
func Answered(status int) string { return "the upstream answered " + strconv.Itoa(status) }

// Facts are what a detail says.
type Facts struct {
	// Restored and MayHaveActed say which warnings it has. Cause is the text after them.
	Restored, MayHaveActed bool
	Cause                  string

	CallerWithdrew, NobodyDecided bool
	// Outage means that Countersign's own failure delayed the call. TimedOut means that the upstream's timeout ended it.
	Outage, TimedOut bool
	// DespiteStatus means that the status alone would have been a success.
	DespiteStatus bool
}

// Read classifies the detail of a problem.
func Read(detail string) (f Facts) {
	detail, f.Restored = strings.CutPrefix(detail, Restored)
	f.Cause, f.MayHaveActed = strings.CutPrefix(detail, MayHaveActed)
	f.CallerWithdrew = strings.HasPrefix(f.Cause, CallerWithdrew)
	f.NobodyDecided = f.Cause == NobodyDecided
	f.Outage = strings.HasPrefix(f.Cause, "the database") || strings.HasPrefix(f.Cause, Delayed)
	f.TimedOut = strings.HasSuffix(f.Cause, "(timeout)")
	f.DespiteStatus = strings.Contains(f.Cause, But)
	return f
}

// Detail returns the cause with its warnings.
func (f Facts) Detail() string {
	detail := f.Cause
	if f.MayHaveActed {
		detail = MayHaveActed + detail
	}
	if f.Restored {
		detail = Restored + detail
	}
	return detail
}

// WithoutDoubt returns the detail for a call whose doubt a finding has settled.
func (f Facts) WithoutDoubt() string {
	if f.Restored {
		return wasRestored + f.Cause
	}
	return f.Cause
}

// Beyond returns what the detail adds to a status. It returns "" if that status is the only cause.
func (f Facts) Beyond(status int) string {
	if strings.HasSuffix(f.Cause, Answered(status)) {
		return ""
	}
	if _, cause, found := strings.Cut(f.Cause, Answered(status)+But); found {
		return cause
	}
	return f.Detail()
}
