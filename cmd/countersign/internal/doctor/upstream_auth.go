package doctor

import (
	"context"

	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/jobs/upstream"
	"countersign/jobs/upstream/upstreamauth"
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

// checkPrograms runs the programs that print credentials. owner names their upstream or callback endpoint.
func (d *doctor) checkPrograms(ctx context.Context, owner string, credentials []policy.Credential) {
	for _, c := range credentials {
		switch ran, err := upstream.CheckProgram(ctx, c, d.opts.Now); {
		case err != nil:
			d.fail(owner+": header "+c.Header+": "+err.Error(),
				"to read its whole error, run it as the service's user with only those variables; if it lacks one, list that in the credential's env")
		case ran:
			d.ok(owner + ": the program for header " + c.Header + " printed a credential")
		}
	}
}
