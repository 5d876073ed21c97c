package policy

import (
	"net/http"
	"slices"

	"countersign/approvals"
	"countersign/policy/internal/yamlfile"
)

// Pauses reports whether a 429 pauses the upstream's approved calls.
func (u Upstream) Pauses() bool {
	return slices.Contains(u.RetryOn, tooManyRequests)
}

var tooManyRequests = StatusRange{From: http.StatusTooManyRequests, To: http.StatusTooManyRequests}

// checkRetryOn refuses the statuses after which another attempt could repeat the call's effect.
func (d *decoder) checkRetryOn(u Upstream, at yamlfile.Pos) {
	for _, r := range u.RetryOn {
		switch {
		case r == tooManyRequests:
			continue
		case r.From < http.StatusInternalServerError:
			d.Problem(at, "write retry_on: [429]", "retry_on takes only 429, and 5xx on an idempotent upstream")
		case !u.Idempotent:
			d.Problem(at, "list only 429, or set idempotent: true if the upstream ignores a repeated Idempotency-Key",
				"retry_on takes 5xx only on an idempotent upstream, because such a response does not prove that nothing happened")
		}
	}
}

func planRanges(ranges []StatusRange) (out []approvals.StatusRange) {
	for _, r := range ranges {
		out = append(out, approvals.StatusRange(r))
	}
	return out
}
