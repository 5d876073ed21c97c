package api

import (
	"context"
	"fmt"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
	"countersign/policy"
)

const (
	// verifiedFor is how long a verified endpoint is trusted without reading it again. An unverified one is never cached.
	verifiedFor = time.Minute
	maxVerified = 10_000
)

func newVerifiedCache() *lru.Cache[string, time.Time] {
	cache, _ := lru.New[string, time.Time](maxVerified) // fails only for a size below 1
	return cache
}

// checkVerified refuses a callback to an unverified endpoint and schedules its verification. The challenge goes to the
// configured path, or else to the submit's callback URL.
func (o operations) checkVerified(ctx context.Context, x *exchange, e policy.Endpoint, address string) error {
	id := db.EndpointID(x.caller.Name, e.Origin)
	if at, cached := o.verified.Get(id); e.Waived || cached && o.now().Before(at.Add(verifiedFor)) {
		return nil
	}
	found, err := o.callbacks.Endpoint(ctx, x.caller.Name, e.Origin)
	if err != nil && approvals.ErrorCode(err) != approvals.CodeNotFound {
		return fmt.Errorf("read the endpoint of %s: %w", e.Origin, err)
	}
	if found.Verification == db.Verified {
		o.verified.Add(id, o.now())
		return nil
	}
	probe := address
	if e.Verify != "" {
		probe = e.Origin + e.Verify
	}
	wait, err := o.callbacks.WantVerification(ctx, x.caller.Name, e.Origin, probe)
	if err != nil {
		return fmt.Errorf("schedule the verification of %s: %w", e.Origin, err)
	}
	return unverified(e, found, wait)
}

func unverified(e policy.Endpoint, found db.Endpoint, wait time.Duration) error {
	asked := "is being verified now"
	if wait >= time.Second {
		asked = fmt.Sprintf("will be verified again in %d s", wait/time.Second)
	}
	detail := "this callback endpoint is not verified. It " + asked + ": answer the signed endpoint.verification event " +
		"with its challenge, and submit again"
	if found.VerifyError != "" {
		detail += ". The last attempt failed: " + found.VerifyError
	}
	f := problem.List(problem.CallbackUnverified, []problem.Item{{Pointer: "#/callback/url", Detail: problem.Truncate(detail, problem.MaxEcho)}})
	f.Detail = e.Origin + ": " + detail
	return f
}
