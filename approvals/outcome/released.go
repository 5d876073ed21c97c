package outcome

import (
	"regexp"
	"strings"
)

// Releases up to 0.12.0 stored no causes, so their sentences are the only record. Nothing in this file may change.
// The SQL function typed_problem is the twin of [Read] for problems.

const (
	restoredWarning = "the call may already have been sent, because the database was restored to an earlier state; "
	mayHaveActed    = "the call may have taken effect, so check the upstream before you repeat it; "
)

// sentences has the patterns by which a cause is recognized. The first match counts. Only a problem has a code.
var sentences = []struct {
	code    string
	pattern *regexp.Regexp
	cause   Cause
}{
	{Cancelled, regexp.MustCompile(`^withdrawn by the caller`), CallerWithdrew},
	{Expired, regexp.MustCompile(`^nobody decided in time$`), NobodyDecided},
	{ApprovalStale, regexp.MustCompile(`^(the database|the start of the call was delayed)`), Outage},
	{NoResponse, regexp.MustCompile(`\(timeout\)$`), Timeout},
	{PolicyTightened, regexp.MustCompile(`(?s)its requester .* is inactive, because `), RequesterInactive},
	{UpstreamError, regexp.MustCompile(`its retry_on no longer allows another attempt`), RetryUnlisted},
	{UpstreamError, regexp.MustCompile(`, but `), DespiteStatus},
	{UpstreamError, regexp.MustCompile(`the upstream answered [0-9]+$`), Status},
	{"", regexp.MustCompile(`^the configuration lacks its `), Orphan},
	{"", regexp.MustCompile(`^(no decision|[0-9]+ of [0-9]+ approvals) after `), TierDue},
	{"", regexp.MustCompile(`^this attempt did not leave: `), NotSent},
	{"", regexp.MustCompile(`^the upstream limits its rate: `), RateLimited},
	{"", regexp.MustCompile(`^the upstream throttled the call: `), Throttled},
	{"", regexp.MustCompile(`^the upstream responded with 404$`), NotFound},
	{"", regexp.MustCompile(`^Rule ".*" was added: `), RuleAdded},
}

// Facts are the fields that stand beside a sentence. Only a problem has the flags.
type Facts struct {
	Cause Cause `json:"cause,omitempty"`
	// Restored means that the call may have been sent after the backup from which the database was restored.
	Restored bool `json:"restored,omitempty"`
	// MayHaveActed means that a failed call may have taken effect.
	MayHaveActed bool `json:"may_have_acted,omitempty"`
}

// Read returns the stored facts if they have a cause. Otherwise it reads them from the sentence. code is that of a problem,
// or "" for any other sentence. A caller's text never starts such a sentence, so a caller cannot imitate a warning.
func Read(stored Facts, code, sentence string) Facts {
	if stored.Cause != "" {
		return stored
	}
	f := Facts{Cause: Cause(code)}
	sentence, f.Restored = strings.CutPrefix(sentence, restoredWarning)
	sentence, f.MayHaveActed = strings.CutPrefix(sentence, mayHaveActed)
	for _, s := range sentences {
		if s.code == code && s.pattern.MatchString(sentence) {
			f.Cause = s.cause
			break
		}
	}
	return f
}

// Of is [Read] for a sentence that is no problem.
func Of(stored Cause, sentence string) Cause { return Read(Facts{Cause: stored}, "", sentence).Cause }
