package proxy

import (
	"net/http"

	"countersign/approvals"
	"countersign/policy"
)

// keyValues returns the lines of a request's Idempotency-Key. Without one, the key is in the header that the upstream names.
func keyValues(r *http.Request, config *policy.Config, call approvals.Call) []string {
	if values := r.Header.Values(approvals.DefaultKeyHeader); len(values) > 0 {
		return values
	}
	upstream, _ := config.Upstream(call.Upstream)
	return r.Header.Values(upstream.KeyHeader)
}
