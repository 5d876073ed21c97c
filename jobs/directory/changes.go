package directory

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"countersign/db/slackstate"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

// notice is a change that a Slack event reported.
type notice struct {
	key key
	// deactivated is set if the event says that the user was deactivated.
	deactivated bool
}

// UserReported is [Source.UserChanged] for an event that has the user's data. It does nothing if the cached facts agree
// with that. Slack also sends the event for each new status and each huddle.
func (s *Source) UserReported(ctx context.Context, user webapi.UserFacts) {
	cached, _ := s.User(user.ID)
	cached.ReadAt = time.Time{}
	if user.Deleted || !reflect.DeepEqual(cached, userOf(user)) {
		s.userChanged(ctx, user.ID, user.Deleted)
	}
}

// UserChanged invalidates a user's facts. If the user is watched, Run fetches them again as soon as the rate limits
// allow. UserChanged does not wait for that.
func (s *Source) UserChanged(ctx context.Context, id string) { s.userChanged(ctx, id, false) }

func (s *Source) userChanged(ctx context.Context, id string, deactivated bool) {
	if _, known := s.User(id); !known && !slices.Contains(s.watched(), id) {
		return // most workspace members are irrelevant here
	}
	s.changed(ctx, notice{key: key{ofUser, id}, deactivated: deactivated}, userFlight(id)) // even if the first fetch is still in flight
}

// GroupChanged is [Source.UserChanged] for a user group.
func (s *Source) GroupChanged(ctx context.Context, id string) {
	if slices.Contains(s.c.Policy().UserGroups(), id) {
		s.changed(ctx, notice{key: key{ofGroup, id}}, groupFlight)
	}
}

func (s *Source) changed(ctx context.Context, n notice, flight string) {
	s.cache.invalidate(n.key)
	s.lookups.Forget(flight) // a lookup in flight may predate the change
	select {
	case s.notices <- n:
	default: // the fact is fetched when it is next needed
		s.c.Logger.DebugContext(ctx, "the queue of Slack changes is full; the entry is refreshed when it is next needed", slog.String("id", n.key.id))
	}
}

// refreshQueued handles the changes that wait. Otherwise each would wait for a tick of its own while ticks are slow. It
// stops in time for the lease to be renewed.
func (s *Source) refreshQueued(ctx context.Context) {
	start := s.c.Now()
	inTime := func() bool { return s.c.Now().Sub(start) < leaseTTL/4 }
	for len(s.notices) > 0 && inTime() {
		s.refreshChanged(ctx, <-s.notices)
	}
	for id := range s.state.postponed {
		if s.cache.fresh(key{ofUser, id}, MaxAge) {
			delete(s.state.postponed, id)
			continue
		}
		if !inTime() || s.takeLookup(forEvents) != nil {
			return
		}
		if s.fetchUser(ctx, id) == nil {
			delete(s.state.postponed, id)
		}
	}
}

// refreshChanged fetches a changed fact. If that fails or has to wait, it marks the stored fact as stale for other processes.
func (s *Source) refreshChanged(ctx context.Context, n notice) {
	var err error
	switch {
	case s.cache.fresh(n.key, MaxAge): // it was fetched in the meantime
	case n.key.kind == ofGroup:
		if err = s.fetchOne(ctx, n.key); err != nil {
			err = errors.Join(err, s.store.OutdateSlackFact(ctx, slackstate.SlackGroups, n.key.id))
		}
	case slices.Contains(s.watched(), n.key.id), s.mayBeRequester(n.key.id):
		err = s.refreshChangedUser(ctx, n)
	}
	if err != nil && ctx.Err() == nil {
		s.c.Logger.WarnContext(ctx, "cannot refresh a changed Slack user or group", slog.String("id", n.key.id), slog.Any("error", err))
	}
}

// mayBeRequester reports whether a caller may have named an account in on_behalf_of. Its submit has fetched that account.
func (s *Source) mayBeRequester(id string) bool {
	_, known := s.User(id)
	return known && len(s.c.Policy().Directory().SlackRequesters) > 0
}

// refreshChangedUser looks a user up, or postpones that. Events can arrive late, so their data does not replace a lookup.
// But a deactivation counts until the lookup is made.
func (s *Source) refreshChangedUser(ctx context.Context, n notice) (err error) {
	id := n.key.id
	if s.takeLookup(forEvents) == nil {
		if err = s.fetchOne(ctx, n.key); err == nil {
			return nil
		}
	}
	s.state.postponed[id] = true
	user, _ := s.User(id)
	if n.deactivated {
		user.ID = id
		user.Deleted = true
		s.save(ctx, s.c.Now(), []policy.SlackUser{user}, nil)
		s.cache.invalidate(n.key)
		return err
	}
	if user.Deleted { // other processes may not have read that yet, and they load only recent facts
		return err
	}
	return errors.Join(err, s.store.OutdateSlackFact(ctx, slackstate.SlackUsers, id))
}
