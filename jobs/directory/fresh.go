package directory

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/internal/deadline"
	"countersign/policy"
)

// maxNeed bounds the users that one decision may fetch. fetchConcurrency bounds the concurrent Slack calls for them.
const (
	maxNeed          = 100
	fetchConcurrency = 8
)

// Fresh returns the current configuration with facts at most [MaxAge] old for the given user and group ids. It fetches
// older facts from Slack within Config.ClickBudget, and returns [ErrStale] if that fails. Account links and absences
// are always read from the database.
func (s *Source) Fresh(ctx context.Context, users, groups []string) (*policy.Config, error) {
	ctx, cancel := context.WithTimeout(ctx, s.c.ClickBudget)
	defer cancel()
	if err := errors.Join(s.loadLinks(ctx), s.freshAbsences(ctx)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStale, err)
	}
	return s.freshWithin(ctx, s.c.ClickBudget, users, groups)
}

// FreshFor is [Source.Fresh] for everything that a ticket's approval depends on. That is the users who decided in Slack,
// and the revoked passkeys if an approval is signed. It is also the schedules ([Source.FreshOnCall]) and user groups of
// the ticket's plan and of the current policy's plan, unless their members cannot affect the approvals, and the user
// groups that name the requester's manager. It uses the longer Config.ClaimBudget, because no user is waiting. If there
// are no such groups or users, it makes no call.
func (s *Source) FreshFor(ctx context.Context, t approvals.Ticket) (*policy.Config, error) {
	if err := s.freshPasskeys(ctx, t); err != nil {
		return nil, err
	}
	if id := s.Policy().Directory().SlackID(t.OnBehalfOf); id != "" && t.Plan.Personal() && !s.onlyPagerDuty() {
		// If Slack is down, the last known facts do, so that the person on call can still act.
		_, _ = s.freshWithin(ctx, min(s.c.ClaimBudget, deadline.Of(requesterTimeout)), []string{id}, nil)
	}
	if !s.onlyPagerDuty() { // users come first, because an approver who has become inactive can make a group matter
		if _, err := s.freshWithin(ctx, s.c.ClaimBudget, usersOf(s.Policy().Directory(), t), nil); err != nil {
			return nil, err
		}
	}
	if _, err := s.freshWithin(ctx, s.c.ClaimBudget, nil, s.Policy().TeamsOf(t)); err != nil {
		return nil, err
	}
	if s.holdsWithout(t, func(string) bool { return true }) {
		return s.Known(), nil
	}
	if _, err := s.FreshOnCall(ctx, t, ""); err != nil {
		return nil, err
	}
	if s.onlyPagerDuty() || s.holdsWithout(t, isUserGroup) {
		return s.Known(), nil
	}
	return s.freshWithin(ctx, s.c.ClaimBudget, nil, groupsOf(s.Policy(), t, s.c.Now()))
}

// holdsWithout reports whether a ticket's approvals would hold if some user groups or schedules had no members. ignored
// selects them by id.
func (s *Source) holdsWithout(t approvals.Ticket, ignored func(id string) bool) bool {
	config := s.Policy()
	dir := config.Directory()
	if len(dir.Live) == 0 { // there is no need to plan the ticket again
		return true
	}
	dir.Groups = maps.Clone(dir.Groups)
	for name, id := range dir.Live {
		if ignored(id) {
			delete(dir.Groups, name)
		}
	}
	return t.ApprovalsHold(dir, config.AtSend(t, s.c.Now()), s.c.Now())
}

func isUserGroup(id string) bool {
	_, schedule := extid.Schedule(id)
	return !schedule
}

// groupsOf lists the user groups and schedules that a ticket's plan or the current policy's plan asks.
func groupsOf(config *policy.Config, t approvals.Ticket, now time.Time) (groups []string) {
	for _, name := range slices.Concat(t.Plan.Asks(), config.AtSend(t, now).Asks()) {
		if id, ok := config.Directory().Live[name]; ok {
			groups = append(groups, id)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// usersOf lists the Slack users that a ticket's approval depends on.
func usersOf(dir approvals.Directory, t approvals.Ticket) (users []string) {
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
	return slices.Compact(users)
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
		if isUserGroup(id) { // FreshOnCall fetches schedules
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
	if users := slices.DeleteFunc(slices.Clone(need), func(k key) bool { return k.kind == ofGroup }); len(users) > maxNeed {
		return fmt.Errorf("too many users to look up: %d", len(users))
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
	groups := false
	for _, k := range need {
		if k.kind == ofGroup && groups {
			continue // one call covers all groups
		}
		groups = groups || k.kind == ofGroup
		calls.Go(func() error { return s.fetchOne(ctx, k) })
	}
	return calls.Wait()
}

func (s *Source) fetchOne(ctx context.Context, k key) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("query slack: %w", err)
	}
	if k.kind == ofGroup {
		return s.fetchGroups(ctx)
	}
	return s.fetchUser(ctx, k.id)
}
