package directory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"countersign/db/durable"
	"countersign/db/slackstate"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

const groupFlight = "groups"

func userFlight(id string) string { return "user " + id }

var errNoSlack = errors.New("slack is not configured")

// fetchUser fetches and saves one user.
func (s *Source) fetchUser(ctx context.Context, id string) error {
	return s.shared(ctx, userFlight(id), func(ctx context.Context) error {
		fetchedAt := s.c.Now()
		got, err := s.c.Client.UserInfo(ctx, id)
		s.notePause(methodUserInfo, err)
		switch {
		case isUnknown(err): // treat an unknown user as deactivated
			got = webapi.UserFacts{ID: id, Deleted: true}
		case err != nil:
			return fmt.Errorf("look up user %s: %w", id, err)
		}
		s.save(ctx, fetchedAt, []policy.SlackUser{userOf(got)}, nil)
		return nil
	})
}

// isUnknown reports whether err means that the user does not exist or is not visible to the app.
func isUnknown(err error) bool {
	var failure *webapi.Error
	return errors.As(err, &failure) && slices.Contains([]string{"user_not_found", "user_not_visible", "users_not_found"}, failure.Code)
}

// fetchGroups fetches and saves all configured user groups. A group that Slack does not list counts as empty.
func (s *Source) fetchGroups(ctx context.Context) error {
	return s.shared(ctx, groupFlight, func(ctx context.Context) error {
		config, fetchedAt := s.c.Policy(), s.c.Now()
		teams, err := s.teams(ctx, config)
		if err != nil {
			return fmt.Errorf("identify the bot token: %w", err)
		}
		got, err := s.c.Client.UserGroups(ctx, teams...)
		if err != nil {
			return fmt.Errorf("list user groups: %w", err)
		}
		var groups []policy.SlackGroup
		for _, id := range config.UserGroups() {
			groups = append(groups, groupOf(id, got))
		}
		s.save(ctx, fetchedAt, nil, groups)
		return nil
	})
}

// teams returns the workspaces to query: all configured ones for an org-wide token, and nil for a workspace token.
func (s *Source) teams(ctx context.Context, config *policy.Config) ([]string, error) {
	self, err := s.c.Client.Self(ctx)
	if err != nil || !self.EnterpriseInstall {
		return nil, err
	}
	return config.Slack.TeamIDs, nil
}

func userOf(u webapi.UserFacts) policy.SlackUser {
	return policy.SlackUser{
		ID: u.ID, TeamID: u.TeamID, EnterpriseID: u.EnterpriseID, Email: u.Email, Name: u.Name, Teams: u.Teams,
		EmailConfirmed: u.EmailConfirmed, Deleted: u.Deleted, Bot: u.Bot, Guest: u.Guest, Stranger: u.Stranger, Invited: u.Invited,
	}
}

func groupOf(id string, all []webapi.GroupFacts) policy.SlackGroup {
	for _, g := range all {
		if g.ID == id {
			return policy.SlackGroup{ID: id, Handle: g.Handle, Members: g.Members, Disabled: g.Disabled}
		}
	}
	return policy.SlackGroup{ID: id, Disabled: true}
}

// save caches facts from Slack and stores them in the database. A failed write is only logged, because the cached facts
// are still fresh.
func (s *Source) save(ctx context.Context, fetchedAt time.Time, users []policy.SlackUser, groups []policy.SlackGroup) {
	at := fetchedAt.UTC().Round(0)
	var newUsers []fact[policy.SlackUser]
	var userRows, groupRows []slackstate.SlackFact
	for _, u := range users {
		u.ReadAt = at
		newUsers = append(newUsers, fact[policy.SlackUser]{u, fetchedAt})
		userRows = append(userRows, row(u.ID, u, fetchedAt))
	}
	var newGroups []fact[policy.SlackGroup]
	for _, g := range groups {
		g.ReadAt = at
		newGroups = append(newGroups, fact[policy.SlackGroup]{g, fetchedAt})
		groupRows = append(groupRows, row(g.ID, g, fetchedAt))
	}
	s.publish(newUsers, newGroups)
	err := errors.Join(s.store.PutSlackFacts(ctx, slackstate.SlackUsers, s.c.Now, userRows), s.store.PutSlackFacts(ctx, slackstate.SlackGroups, s.c.Now, groupRows))
	if err != nil {
		s.c.Logger.WarnContext(ctx, "cannot store Slack user and group data", slog.Any("error", err))
	}
}

func (s *Source) publish(users []fact[policy.SlackUser], groups []fact[policy.SlackGroup]) {
	before := s.Policy()
	if s.cache.add(users, groups) && s.Policy() != before {
		s.c.Changed()
	}
}

func row(id string, facts any, fetchedAt time.Time) slackstate.SlackFact {
	raw, _ := json.Marshal(facts) // these structs always marshal
	return slackstate.SlackFact{Key: id, Facts: raw, ReadAt: fetchedAt}
}

// loadStored loads the stored facts that are no older than within. Zero loads all.
func (s *Source) loadStored(ctx context.Context, within time.Duration) error {
	if err := s.loadRevokedPasskeys(ctx); err != nil {
		return err
	}
	before := s.c.Now()
	facts := durable.Unconfirmed(ctx) // they are copies of Slack's data, so a failover cannot make them false
	users, err := s.store.RecentSlackFacts(facts, slackstate.SlackUsers, within)
	if err != nil {
		return err
	}
	groups, err := s.store.RecentSlackFacts(facts, slackstate.SlackGroups, within)
	if err != nil {
		return err
	}
	if s.onlyPagerDuty() {
		s.cacheRows(before, nil, groups)
		return nil
	}
	s.cacheRows(before, users, groups)
	return errors.Join(s.loadLinks(ctx), s.loadAbsences(ctx), s.loadListedAccounts(facts))
}

// loadLinks loads the Slack accounts that people have linked. Another process may remove a link, so every click loads
// them again.
func (s *Source) loadLinks(ctx context.Context) error {
	all, err := s.links.Read(ctx, s.store.SlackLinks)
	if err != nil {
		return err
	}
	links := make(map[string]string)
	for _, l := range all {
		if l.Counts() {
			links[l.Person] = l.User
		}
	}
	// Read this second, so that it has every link that has just ended.
	everLinked, err := s.everLinked.Read(ctx, s.store.ConfirmedLinks)
	if err != nil {
		return err
	}
	before := s.Policy()
	if s.cache.setLinks(links, everLinked) && s.Policy() != before {
		s.c.Changed()
	}
	return nil
}

// loadKeys loads the stored facts of the given users and groups.
func (s *Source) loadKeys(ctx context.Context, need []key) error {
	var users, groups []string
	for _, k := range need {
		if k.kind == ofUser {
			users = append(users, k.id)
		} else {
			groups = append(groups, k.id)
		}
	}
	before := s.c.Now()
	userRows, err := s.storedFacts(ctx, slackstate.SlackUsers, users)
	if err != nil {
		return err
	}
	groupRows, err := s.storedFacts(ctx, slackstate.SlackGroups, groups)
	if err != nil {
		return err
	}
	s.cacheRows(before, userRows, groupRows)
	return nil
}

func (s *Source) storedFacts(ctx context.Context, kind slackstate.SlackFacts, ids []string) ([]slackstate.SlackFact, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	return s.store.SlackFacts(ctx, kind, ids)
}

// cacheRows caches stored rows. before is a time before the query, so the facts never appear newer than they are.
func (s *Source) cacheRows(before time.Time, users, groups []slackstate.SlackFact) {
	s.publish(factsOf(before, users, func(u *policy.SlackUser) (string, *time.Time) { return u.ID, &u.ReadAt }),
		factsOf(before, groups, func(g *policy.SlackGroup) (string, *time.Time) { return g.ID, &g.ReadAt }))
}

// factsOf decodes rows. It skips a row that is invalid or does not match its key, so that fact is fetched again.
func factsOf[T any](before time.Time, rows []slackstate.SlackFact, parts func(*T) (string, *time.Time)) []fact[T] {
	var out []fact[T]
	for _, r := range rows {
		var value T
		if json.Unmarshal(r.Facts, &value) != nil {
			continue
		}
		id, readAt := parts(&value)
		if id != r.Key || strings.TrimSpace(id) == "" {
			continue
		}
		*readAt = r.ReadAt
		out = append(out, fact[T]{value, before.Add(-r.Age)})
	}
	return out
}
