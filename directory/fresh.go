package directory

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"countersign/approvals"
	"countersign/internal/text/extid"
	"countersign/policy"
)

// maxNeed bounds the users and groups that one decision may fetch. fetchConcurrency bounds the concurrent Slack calls
// for them.
const (
	maxNeed          = 100
	fetchConcurrency = 8
)

// Fresh returns the current configuration with facts at most [MaxAge] old for the given user and group ids. It fetches
// older facts from Slack within Config.ClickBudget, and returns [ErrStale] if that fails. Account links are always read
// from the database.
func (s *Source) Fresh(ctx context.Context, users, groups []string) (*policy.Config, error) {
	ctx, cancel := context.WithTimeout(ctx, s.c.ClickBudget)
	defer cancel()
	if err := s.loadLinks(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStale, err)
	}
	return s.freshWithin(ctx, s.c.ClickBudget, users, groups)
}

// FreshFor is [Source.Fresh] for everything that a ticket's approval depends on: the user groups of its plan and of the
// current policy's plan, and the users who decided in Slack. It uses the longer Config.ClaimBudget, because no user is
// waiting. If there are no such groups or users, it makes no call. It includes [Source.FreshOnCall], and reloads the
// revoked passkeys if an approval is signed.
func (s *Source) FreshFor(ctx context.Context, t approvals.Ticket) (*policy.Config, error) {
	if err := s.freshPasskeys(ctx, t); err != nil {
		return nil, err
	}
	if _, err := s.FreshOnCall(ctx, t, ""); err != nil {
		return nil, err
	}
	if s.onlyPagerDuty() {
		return s.Known(), nil
	}
	users, groups := s.need(t)
	return s.freshWithin(ctx, s.c.ClaimBudget, users, groups)
}

// need lists the users and groups that a ticket's approval depends on.
func (s *Source) need(t approvals.Ticket) (users, groups []string) {
	config := s.Policy()
	dir := config.Directory()
	if len(dir.Live) > 0 { // without Slack user groups, there is no need to plan the ticket again
		for _, name := range slices.Concat(t.Plan.Asks(), config.Today(t).Asks()) {
			if id, ok := dir.Live[name]; ok {
				groups = append(groups, id)
			}
		}
	}
	users = enrolledApprovers(dir, t)
	for _, d := range approvalsOf(t) {
		// A delegate's decision also depends on the person they stood in for.
		if p, known := dir.People[d.For]; known && p.Slack != "" {
			users = append(users, p.Slack)
		}
		if d.Via != "slack" {
			continue
		}
		if _, account, ok := strings.Cut(d.Ref, "/"); ok {
			users = append(users, account)
		}
		if p, known := dir.People[d.Person]; known && p.Slack != "" {
			users = append(users, p.Slack)
		}
	}
	slices.Sort(users)
	slices.Sort(groups)
	return slices.Compact(users), slices.Compact(groups)
}

func (s *Source) freshWithin(ctx context.Context, budget time.Duration, users, groups []string) (*policy.Config, error) {
	ctx, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	if len(users) > 0 { // these groups decide whether an account is a person at all
		groups = slices.Concat(groups, enrollingGroups(s.c.Policy()))
	}
	if err := s.ensureFresh(ctx, needs(users, groups)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStale, err)
	}
	return s.Known(), nil
}

func needs(users, groups []string) []key {
	out := make([]key, 0, len(users)+len(groups))
	for _, id := range users {
		out = append(out, key{ofUser, id})
	}
	for _, id := range groups {
		if _, schedule := extid.Schedule(id); !schedule { // FreshOnCall fetches those
			out = append(out, key{ofGroup, id})
		}
	}
	return out
}

// ensureFresh makes facts fresh. It tries the cache, then the database, then Slack.
func (s *Source) ensureFresh(ctx context.Context, need []key) error {
	if need = s.stale(need); len(need) == 0 {
		return nil
	}
	if len(need) > maxNeed {
		return fmt.Errorf("too many users and user groups to look up: %d", len(need))
	}
	if err := s.loadKeys(ctx, need); err != nil {
		return err
	}
	if need = s.stale(need); len(need) == 0 {
		return nil
	}
	if s.c.Client == nil {
		return errNoSlack
	}
	if err := s.fetchAll(ctx, need); err != nil {
		return err
	}
	if need = s.stale(need); len(need) > 0 {
		return fmt.Errorf("no fresh data for %s", need[0].id)
	}
	return nil
}

func (s *Source) stale(need []key) []key {
	var out []key
	for _, k := range need {
		if !s.cache.fresh(k, MaxAge) {
			out = append(out, k)
		}
	}
	return out
}

// fetchAll fetches facts from Slack concurrently and returns the first error.
func (s *Source) fetchAll(ctx context.Context, need []key) error {
	var calls errgroup.Group
	calls.SetLimit(fetchConcurrency)
	for _, k := range need {
		calls.Go(func() error { return s.fetchOne(ctx, k) })
	}
	return calls.Wait()
}

func (s *Source) fetchOne(ctx context.Context, k key) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("query slack: %w", err)
	}
	if k.kind == ofGroup {
		return s.fetchGroups(ctx) // one call covers all groups
	}
	return s.fetchUser(ctx, k.id)
}
