package main

import (
	"context"

	"countersign/internal/testtools/harness"
)

// checkGoingBack starts the last release on the new schema, as UPGRADING.md allows. It must send a call whose ticket the
// current build opened, and find no broken invariant.
func (u *upgrade) checkGoingBack(ctx context.Context) error {
	if u.release.Release != harness.LastRelease() {
		return nil
	}
	back := call{"going-back", "POST"}
	id, err := u.submit(ctx, back)
	if err != nil {
		return err
	}
	card, err := u.card(ctx, id)
	if err != nil {
		return err
	}
	for _, step := range []func() error{
		func() error { return u.server.Drain(ctx) },
		func() error { return u.serve(ctx, u.builds.released) },
		func() error { return u.click(ctx, card, secondApprover) },
		func() error { return u.waitForEnd(ctx, id, "succeeded") },
		func() error { return u.requireSent(back.name, 1) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	_, err = u.builds.released.run(ctx, u.env, "doctor", "--config", u.config, "--only", "database", "--deep")
	return err
}
