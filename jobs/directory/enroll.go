package directory

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

// maxSingleLookups is how many new members are looked up one by one. That is half of what Slack allows in a minute.
// More are read from the user list, which takes two minutes for 20,000 users.
const maxSingleLookups = 50

// memberScan is the position in the user list, which is read one page per tick.
type memberScan struct {
	teams  []string // workspaces left to list; empty: no scan is in progress
	cursor string   // within teams[0]
}

// Warm fetches the enrolled people, the teams and the PagerDuty schedules, so that the first submit finds its approvers. Call it
// before [Source.Run]. It takes at most Config.ClaimBudget. A failure is logged, and Run tries again.
func (s *Source) Warm(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.c.ClaimBudget)
	defer cancel()
	schedules := make(chan error, 1)
	go func() { schedules <- s.refreshSchedules(ctx) }()
	err := s.ensureFresh(ctx, needs(nil, append(enrollingGroups(s.c.Policy()), s.c.Policy().Teams()...)))
	for more := err == nil; more; more = err == nil && len(s.state.scan.teams) > 0 {
		err = s.fetchNewMembers(ctx)
	}
	if err = errors.Join(err, <-schedules); err != nil {
		s.c.Logger.WarnContext(ctx, "cannot fetch all approvers at startup; fetching continues in the background", slog.Any("error", err))
	}
}

// enrollingGroups returns the IDs of the user groups whose members are enrolled.
func enrollingGroups(config *policy.Config) (ids []string) {
	for _, g := range config.Groups {
		if g.Enroll {
			ids = append(ids, g.SlackUsergroup)
		}
	}
	return ids
}

// enrollmentUsers returns the accounts that decide who is enrolled: the members of enrolling groups, and the accounts
// of listed people, whose addresses no member may share.
func (s *Source) enrollmentUsers() (ids []string) {
	config := s.c.Policy()
	if !config.HasUnlistedPeople() {
		return nil
	}
	for _, group := range enrollingGroups(config) {
		ids = append(ids, s.cache.facts().Groups[group].Members...)
	}
	for _, p := range config.People {
		ids = append(append(ids, p.Slack), p.Accounts...)
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return !accountID.MatchString(id) })
}

// enrolledApprovers returns the accounts that the approvals of enrolled people depend on: their own, and those of the
// people who count as the requester.
func enrolledApprovers(dir approvals.Directory, t approvals.Ticket) (ids []string) {
	for _, d := range approvalsOf(t) {
		if id, enrolled := extid.Account(d.Person); enrolled {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	for _, name := range t.Plan.Excluded {
		if id := dir.SlackID(name); id != "" && len(ids) < maxNeed/2 {
			ids = append(ids, id)
		}
	}
	return ids
}

// fetchNewMembers looks up the accounts that enrollment needs and that were never fetched. An account that a whole scan
// did not find is left to the regular refresh.
func (s *Source) fetchNewMembers(ctx context.Context) error {
	known := s.cache.facts().Users
	missing := slices.DeleteFunc(s.enrollmentUsers(), func(id string) bool {
		return known[id].ID == id || s.state.triedWithin(scanKey(id), s.c.Now(), emailRetryDelay)
	})
	if len(missing) <= maxSingleLookups {
		s.state.scan = memberScan{}
		return s.fetchAll(ctx, needs(missing, nil))
	}
	if err := s.scanUsers(ctx, missing); err != nil {
		return fmt.Errorf("list users: %w", err)
	}
	if len(s.state.scan.teams) == 0 {
		for _, id := range missing {
			s.state.tried.Add(scanKey(id), s.c.Now())
		}
	}
	return nil
}

func scanKey(id string) string { return "scan " + id }

// scanUsers reads the next page of the user list, and saves the wanted users. wanted is sorted.
func (s *Source) scanUsers(ctx context.Context, wanted []string) error {
	scan := &s.state.scan
	if len(scan.teams) == 0 {
		teams, err := s.teams(ctx, s.c.Policy())
		if err != nil {
			return err
		}
		if scan.teams = teams; len(teams) == 0 {
			scan.teams = []string{""} // the token's own workspace
		}
	}
	fetchedAt := s.c.Now()
	page, next, err := s.c.Client.Users(ctx, scan.teams[0], scan.cursor)
	if failure, ok := errors.AsType[*webapi.Error](err); ok && failure.Code == "invalid_cursor" { // cursors expire
		scan.cursor = ""
	}
	if err != nil {
		return err
	}
	var users []policy.SlackUser
	for _, u := range page {
		if _, found := slices.BinarySearch(wanted, u.ID); found {
			users = append(users, userOf(u))
		}
	}
	s.save(ctx, fetchedAt, users, nil)
	if scan.cursor = next; next == "" {
		scan.teams = scan.teams[1:]
	}
	return nil
}
