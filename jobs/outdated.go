package jobs

import (
	"context"
	"errors"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/policy"
)

// errOutdated means that a change is left to a process with the newest configuration.
var errOutdated = errors.New("other processes have a newer configuration")

// outdated reports whether a running process has a newer configuration than config, or config differs from the register of
// accounts.
func (r *Runner) outdated(ctx context.Context, config *policy.Config) (bool, error) {
	newer, err := r.store.NewerConfigs(ctx, config.Digest)
	return len(newer) > 0 || config.Latest().Directory().Register.Differs(), err
}

// timerVerb is a timer that also reassesses its ticket.
type timerVerb func(approvals.Ticket, approvals.Directory, time.Time) (approvals.Transition, error)

// fireTimer applies a timer. It returns errOutdated if an outdated configuration would change which approvals count.
func (r *Runner) fireTimer(ctx context.Context, id string, verb timerVerb) error {
	config := r.cfg.Policy()
	outdated, err := r.outdated(ctx, config)
	if err != nil {
		return err
	}
	_, err = advance(ctx, r.store, id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		config, err := config.Agreed(t)
		if err != nil && now.Before(t.ExpiresAt) {
			return approvals.Transition{}, errOutdated
		}
		tr, err := verb(t, config.Directory(), now)
		if outdated && slices.ContainsFunc(tr.Events, recountsApproval) {
			return approvals.Transition{}, errOutdated
		}
		return tr, err
	})
	return err
}

func recountsApproval(e approvals.Event) bool {
	return e.Type == approvals.EventApprovalLapsed || e.Type == approvals.EventApprovalRestored
}
