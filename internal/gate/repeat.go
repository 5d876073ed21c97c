package gate

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/callcheck"
	"countersign/policy"
)

// joinOf decides which earlier tickets a request joins. It returns nil for an allowed read without a key: repeating it
// does no harm, and its client wants a fresh response.
func joinOf(upstream policy.Upstream, r db.SubmitRequest) *db.Join {
	join := &db.Join{Mode: db.JoinUncollected, BudgetedMode: allowedJoinMode(r), Keyed: r.Key.Route != unkeyedRoute}
	switch {
	case join.Keyed && !generatedKey(upstream, r.Key.Key):
		join.Mode = db.JoinByKey
	case r.Plan.Action == approvals.ActionAllow:
		join.Mode = allowedJoinMode(r)
	}
	switch {
	case join.Mode != db.JoinByKey:
		join.Request = requestDigest(r.Submission)
	case !join.Keyed:
		return nil
	}
	return join
}

// allowedJoinMode says when a request with a generated key, or with none, joins a call that needed no approval.
func allowedJoinMode(r db.SubmitRequest) db.JoinMode {
	switch {
	case IsRead(r.Submission.Call.Method):
		return db.JoinByKey
	case r.Key.Route != unkeyedRoute:
		// The keys differ, so the program made two calls, and no approval kept it waiting for the first.
		return db.JoinUnknown
	}
	return db.JoinUncollected
}

// IsRead reports whether a method only reads.
func IsRead(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

var (
	// sdkKey matches the keys of SDKs that name themselves, such as stripe-node-retry-<UUID>.
	sdkKey = regexp.MustCompile(`^(stripe|stainless)-[a-z]+-retry-`)
	// stripeKey matches the keys of Stripe's other SDKs: a UUID, or the time in nanoseconds and a random suffix.
	stripeKey = regexp.MustCompile(`^([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9]{19}_[\w-]{6})$`)
)

// generatedKey reports whether an SDK made up an Idempotency-Key. Such a key is new each time the program repeats its
// call, so a different key does not mean a different call.
func generatedKey(upstream policy.Upstream, key string) bool {
	return sdkKey.MatchString(key) || upstream.Preset == "stripe" && stripeKey.MatchString(key)
}

// attemptHeaders may be forwarded, but differ between repeats of one request.
var attemptHeaders = []string{"idempotency-key", "x-request-id", "x-client-request-id", "x-correlation-id", "traceparent", "tracestate", "baggage"}

// requestDigest is the same for a request and its repeats. It leaves out the justification, the metadata and the
// callback: rewording those must not send a call twice.
func requestDigest(s approvals.Submission) [32]byte {
	h := sha256.New()
	write := func(parts ...string) {
		for _, part := range parts {
			_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part)))) // a hash never fails
			_, _ = h.Write([]byte(part))
		}
	}
	write(s.Call.Upstream, s.Call.Method, s.Call.Path, s.Call.Query, s.OnBehalfOf, s.Supersedes, s.NotBefore.Format(time.RFC3339Nano))
	body := [][]byte{s.Call.Body}
	var headers []string
	for _, header := range s.Call.Headers {
		name, value := strings.ToLower(header.Name), header.Value
		if boundary := boundaryOf(header); boundary != "" { // clients choose it at random
			value, body = strings.ReplaceAll(value, boundary, ""), bytes.Split(s.Call.Body, []byte("--"+boundary))
		}
		if !slices.Contains(attemptHeaders, name) {
			headers = append(headers, name+": "+value)
		}
	}
	slices.Sort(headers)
	write(strings.Join(headers, "\n"))
	for _, part := range body {
		write(string(part))
	}
	return [32]byte(h.Sum(nil))
}

// boundaryOf returns the boundary in the Content-Type of a multipart body, or "".
func boundaryOf(h approvals.Header) string {
	if !strings.EqualFold(h.Name, "Content-Type") {
		return ""
	}
	kind, parameters, err := mime.ParseMediaType(h.Value)
	if err != nil || !strings.HasPrefix(kind, "multipart/") {
		return ""
	}
	return parameters["boundary"]
}

// sameSelectors reports whether two calls select the same account, target, object version and mode.
func sameSelectors(a, b approvals.Call) bool {
	selectors := func(call approvals.Call) []approvals.Header {
		return slices.DeleteFunc(slices.Clone(call.Headers), func(h approvals.Header) bool { return !callcheck.Selector(h.Name) })
	}
	return slices.Equal(selectors(a), selectors(b))
}
