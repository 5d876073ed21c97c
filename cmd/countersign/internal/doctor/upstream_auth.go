package doctor

import (
	"context"

	"countersign/egress"
	"countersign/internal/upstream/upstreamauth"
	"countersign/jobs"
	"countersign/policy"
)

// checkSignIn fetches a token for an upstream that needs one.
func (d *doctor) checkSignIn(ctx context.Context, up policy.Upstream) {
	if !upstreamauth.NeedsToken(up.Auth) {
		return
	}
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Now: d.opts.Now})
	if err == nil {
		err = jobs.CheckSignIn(ctx, executor, up, d.opts.Now)
	}
	if err != nil {
		d.fail(up.Name+": "+err.Error(), "calls to it will fail; check its auth settings, and that this machine can reach the token service")
		return
	}
	d.ok(up.Name + ": got a token")
}
