package directory

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"countersign/internal/deadline"
	"countersign/internal/lru"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

const (
	// leaseName is the lease of the process that refreshes from Slack. Each tick renews it for leaseTTL.
	leaseName = "directory"
	leaseTTL  = 20 * time.Second
	// overlap is how far back each tick reads stored facts. It exceeds the time for a Slack call plus the write of its
	// result.
	overlap = lookupTimeout + 10*time.Second
	// tickTimeout bounds one tick.
	tickTimeout = 30 * time.Second
	// userRetryDelay is the pause before a user is fetched again, so that a failing lookup does not starve the others.
	// emailRetryDelay is the pause for an email address that matched no account.
	userRetryDelay  = time.Minute
	emailRetryDelay = 10 * time.Minute
	// retention is how long a stored fact is kept without being refreshed.
	retention       = 30 * 24 * time.Hour
	cleanupInterval = time.Hour
)

// Run keeps the facts current until ctx ends. The lease holder fetches them from Slack, and other processes load them
// from the database. Every process must run it.
func (s *Source) Run(ctx context.Context) {
	if s.c.Client == nil && s.c.OnCall == nil {
		return
	}
	tick := time.NewTicker(s.c.Every)
	defer tick.Stop()
	defer s.releaseLease(context.WithoutCancel(ctx))
	warm := s.Load(ctx) == nil
	s.tick(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case n := <-s.notices:
			s.refreshChanged(ctx, n)
		case <-s.reloads:
			s.state.grouped = nil
			s.tick(ctx)
		case <-tick.C:
			if !warm {
				warm = s.Load(ctx) == nil
			}
			s.tick(ctx)
		}
	}
}

// releaseLease lets another process take over at once.
func (s *Source) releaseLease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(2*time.Second))
	defer cancel()
	if err := s.store.LeaveLease(ctx, leaseName, s.holder); err != nil {
		s.c.Logger.DebugContext(ctx, "cannot release the directory lease; other processes must wait until it expires", slog.Any("error", err))
	}
}

// refreshState is the state kept between ticks. Only Run uses it.
type refreshState struct {
	notBefore time.Time                    // no Slack calls before this time
	cleanupAt time.Time                    // when old facts are next deleted
	tried     lru.Cache[string, time.Time] // when each user id or email address was last looked up
	scan      memberScan
	postponed map[string]bool // the changed users whose lookup has to wait
	// named and grouped are what recordNames and recordGroups have recorded in full.
	named, grouped *joined
}

// tick fetches the changed facts, and loads recently stored ones. The lease holder also refreshes from Slack and deletes old facts.
func (s *Source) tick(ctx context.Context) {
	s.refreshQueued(ctx)
	ctx, cancel := context.WithTimeout(ctx, tickTimeout)
	defer cancel()
	mine, err := s.store.HoldLease(ctx, leaseName, s.holder, leaseTTL)
	if err == nil {
		err = s.loadStored(ctx, overlap+s.c.Every)
	}
	if err == nil && mine {
		err = errors.Join(s.refresh(ctx), s.refreshSchedules(ctx), s.recordNames(ctx), s.recordGroups(ctx), s.deleteOld(ctx))
	}
	if !mine { // the lease holder may record other members meanwhile
		s.state.grouped = nil
	}
	if err != nil && ctx.Err() == nil {
		s.c.Logger.WarnContext(ctx, "cannot refresh Slack user and group data", slog.Any("error", err))
	}
}

// refresh fetches the user groups if they are due, their new members if they enroll them, and at most one other user.
func (s *Source) refresh(ctx context.Context) error {
	if s.c.Client == nil || s.c.Now().Before(s.state.notBefore) {
		return nil
	}
	var errs []error
	if s.groupsDue() {
		errs = append(errs, s.fetchGroups(ctx))
	}
	errs = append(errs, s.fetchNewMembers(ctx))
	if id := s.nextUser(); id != "" {
		s.state.tried.Add(id, s.c.Now())
		errs = append(errs, s.fetchUser(ctx, id))
	} else if email := s.nextEmail(); email != "" {
		s.state.tried.Add(email, s.c.Now())
		errs = append(errs, s.fetchByEmail(ctx, email))
	}
	err := errors.Join(errs...)
	var failure *webapi.Error
	if errors.As(err, &failure) {
		s.state.notBefore = s.c.Now().Add(max(failure.RetryAfter, 2*s.c.Every))
	}
	return err
}

// deleteOld deletes the stored facts that are older than retention.
func (s *Source) deleteOld(ctx context.Context) error {
	if s.c.Now().Before(s.state.cleanupAt) {
		return nil
	}
	s.state.cleanupAt = s.c.Now().Add(cleanupInterval)
	return s.store.ForgetSlackFacts(ctx, retention)
}

// triedWithin reports whether a user id or email address was looked up recently.
func (t *refreshState) triedWithin(what string, now time.Time, within time.Duration) bool {
	at, tried := t.tried.Get(what)
	return tried && now.Sub(at) < within
}

func (s *Source) groupsDue() bool {
	return slices.ContainsFunc(s.c.Policy().UserGroups(), func(id string) bool {
		age, known := s.cache.age(key{ofGroup, id})
		return !known || age >= s.c.GroupsEvery
	})
}

var accountID = regexp.MustCompile(`^[UW][A-Z0-9]{1,63}$`)

// watched returns the user ids to keep fresh: those of configured people, and the members of user groups who may be
// enrolled or may match a person by email.
func (s *Source) watched() []string {
	config := s.Policy()
	out := s.enrollmentUsers()
	for _, p := range config.People {
		for _, id := range append([]string{p.Slack, config.Directory().Register.LastMatch(p.Name)}, p.Accounts...) {
			if accountID.MatchString(id) {
				out = append(out, id)
			}
		}
	}
	if config.Slack.MatchEmail {
		for _, id := range config.UserGroups() {
			out = append(out, s.cache.facts().Groups[id].Members...)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// nextUser returns a watched user who was never fetched, or else the most overdue one. It returns "" if none is due.
func (s *Source) nextUser() string {
	if s.pausedFor(methodUserInfo) > 0 {
		return ""
	}
	next, oldest := "", s.c.UsersEvery
	for _, id := range s.watched() {
		age, known := s.cache.age(key{ofUser, id})
		if s.state.triedWithin(id, s.c.Now(), min(userRetryDelay, s.c.UsersEvery)) {
			continue
		}
		if !known {
			return id
		}
		if age >= oldest {
			next, oldest = id, age
		}
	}
	return next
}

// nextEmail returns the email address of a person without a Slack id, if email matching is on.
func (s *Source) nextEmail() string {
	config := s.Policy()
	if !config.Slack.MatchEmail {
		return ""
	}
	for _, p := range config.People {
		_, domain, _ := strings.Cut(p.Email, "@")
		if p.Slack != "" || !slices.Contains(config.Slack.EmailDomains, strings.ToLower(domain)) {
			continue
		}
		if !s.state.triedWithin(p.Email, s.c.Now(), emailRetryDelay) {
			return p.Email
		}
	}
	return ""
}

// fetchByEmail fetches and saves the user with an email address. The policy decides whether that user matches a person.
func (s *Source) fetchByEmail(ctx context.Context, email string) error {
	fetchedAt := s.c.Now()
	got, err := s.c.Client.UserByEmail(ctx, email)
	if err != nil {
		if isUnknown(err) {
			return nil
		}
		return err
	}
	s.save(ctx, fetchedAt, []policy.SlackUser{userOf(got)}, nil)
	return nil
}
