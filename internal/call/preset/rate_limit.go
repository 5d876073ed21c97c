package preset

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// MaxThrottledBody is the size of the largest response that [API.Throttled] reads. A larger one is no mere refusal.
const MaxThrottledBody = 16 << 10

// KnowsThrottling reports whether a preset has its own signs of a rate limit.
func KnowsThrottling(preset string) bool { return preset == "aws" || preset == "github" }

// LimitsRateWith reports whether a status other than 429 can count as a 429. The rest of the response says whether it does.
func LimitsRateWith(preset string, status int) bool {
	return preset == "github" && status == http.StatusForbidden
}

// RateLimitInBody reports whether only the body says that a response counts as a 429. GitHub's secondary limit can come
// without headers.
func RateLimitInBody(preset string, status int, body []byte) bool {
	return LimitsRateWith(preset, status) && isSecondaryLimit(request.ParseJSON(body))
}

func isSecondaryLimit(githubError request.Value) bool {
	return strings.HasPrefix(text(githubError.At("message")), "You have exceeded a secondary rate limit")
}

// UnannouncedWait returns how long to wait after a rate limit that no header describes, or zero for the usual backoff.
// GitHub may ban an integration that returns within a minute.
func UnannouncedWait(preset string) time.Duration {
	if preset == "github" {
		return time.Minute
	}
	return 0
}

// RefusesRetry reports whether a response says that another attempt would get it too. Stripe replays a stored server error
// for the same key.
func RefusesRetry(preset string, r approvals.Result) bool {
	return preset == "stripe" && r.Status >= http.StatusInternalServerError && responseHeader(r, "Stripe-Should-Retry") == "false"
}

// MayThrottle reports whether [API.Throttled] can hold for a response with this status.
func (a API) MayThrottle(call approvals.Call, path []string, status int) bool {
	switch a.Preset {
	case "aws":
		return status >= http.StatusBadRequest
	case "github":
		return a.isGraphQL(call, path)
	}
	return false
}

// Throttled reports whether a response has the API's own sign of a rate limit, and no sign that the call did anything.
func (a API) Throttled(call approvals.Call, path []string, r approvals.Result) bool {
	switch {
	case r.Truncated || len(r.Body) > MaxThrottledBody || !a.MayThrottle(call, path, r.Status):
		return false
	case a.Preset == "aws":
		return slices.ContainsFunc(awsErrorCodes(r), func(code string) bool {
			_, throttles := retry.DefaultThrottleErrorCodes[code]
			return throttles
		})
	}
	return graphQLThrottled(request.ParseJSON(r.Body))
}

// graphQLThrottled reports whether GitHub's response has only errors about a rate limit. A mutation that has data may have
// been applied in part.
func graphQLThrottled(response request.Value) bool {
	data, errs := response.At("data").Kind(), response.At("errors")
	hasData := data != request.Absent && data != request.Null
	if response.Err() != nil || hasData || errs.Kind() != request.List || errs.Len() == 0 {
		return false
	}
	for i := range errs.Len() {
		e := errs.Index(i)
		if !strings.HasPrefix(text(e.At("type")), "RATE_LIMIT") && !isSecondaryLimit(e) {
			return false
		}
	}
	return true
}

func responseHeader(r approvals.Result, name string) string {
	for _, h := range r.Headers {
		if strings.EqualFold(h.Name, name) {
			return h.Value
		}
	}
	return ""
}

// DescribeThrottling says what a response for which [API.Throttled] holds has reported. AWS's SDKs count
// LimitExceededException as throttling, but it often means a fixed quota.
func DescribeThrottling(r approvals.Result) string {
	if slices.Contains(awsErrorCodes(r), "LimitExceededException") {
		return "LimitExceededException, which often means a fixed quota"
	}
	return "a rate limit"
}
