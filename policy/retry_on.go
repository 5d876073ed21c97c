package policy

import (
	"net/http"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/call/preset"
	"countersign/policy/yamlfile"
)

// throttled is the entry of retry_on for a preset's own signs of a rate limit.
const throttled = "throttled"

// Pauses reports whether a 401 or a rate limit can pause the upstream's approved calls.
func (u Upstream) Pauses() bool {
	return u.RetriesOn(http.StatusUnauthorized) || u.RetriesOn(http.StatusTooManyRequests) || u.RetryThrottled
}

// RetriesOn reports whether retry_on lists a status.
func (u Upstream) RetriesOn(status int) bool {
	return slices.ContainsFunc(u.RetryOn, func(r StatusRange) bool { return r.From <= status && status <= r.To })
}

// MayThrottle reports whether [Upstream.Throttled] can hold for a response with this status.
func (u Upstream) MayThrottle(call approvals.Call, status int) bool {
	path, _ := u.splitPath(call.Path)
	return u.api().MayThrottle(call, path, status)
}

// Throttled reports whether a response has the preset's own sign of a rate limit. r needs all headers, and a decoded body.
func (u Upstream) Throttled(call approvals.Call, r approvals.Result) bool {
	path, _ := u.splitPath(call.Path)
	return u.api().Throttled(call, path, r)
}

// withRetryOn returns a plan that has the upstream's retry_on.
func (u Upstream) withRetryOn(plan approvals.Plan) approvals.Plan {
	plan.RetryOn, plan.RetryThrottled = planRanges(u.RetryOn), u.RetryThrottled
	return plan
}

// retryEntry decodes one entry of retry_on.
func (d *decoder) retryEntry(u *Upstream) yamlfile.Field {
	return func(n ast.Node) {
		var text string
		if scalar, ok := n.(ast.ScalarNode); ok {
			text = scalar.GetToken().Value
		}
		switch r, isStatus := parseStatus(text); {
		case isStatus:
			u.RetryOn = append(u.RetryOn, r)
		case strings.EqualFold(text, throttled):
			u.RetryThrottled = true
		default:
			d.Problem(d.At(n), "write retry_on: [401, 429]", "an entry of retry_on must be a status, a range such as 5xx, or throttled")
		}
	}
}

// checkRetryOn refuses the statuses after which another attempt could repeat the call's effect.
func (d *decoder) checkRetryOn(u Upstream, at yamlfile.Pos) {
	if u.RetryThrottled && !preset.KnowsThrottling(u.Preset) {
		d.Warn(at, "list 429 instead", "throttled has no effect here, because only the presets aws and github have their own signs of a rate limit")
	}
	for _, r := range u.RetryOn {
		switch {
		case r.From == r.To && (r.From == http.StatusUnauthorized || r.From == http.StatusTooManyRequests):
			continue
		case r.From < http.StatusInternalServerError:
			d.Problem(at, "write retry_on: [401, 429]", "retry_on takes only 401, 429, throttled, and 5xx on an idempotent upstream")
		case !u.Idempotent:
			d.Problem(at, "remove it, or set idempotent: true if the upstream ignores a repeated Idempotency-Key",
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
