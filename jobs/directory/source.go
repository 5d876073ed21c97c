package directory

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"countersign/approvals"
	"countersign/approvals/absence"
	"countersign/db"
	"countersign/db/durable"
	"countersign/db/sessions"
	"countersign/internal/deadline"
	"countersign/internal/lru"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

// MaxAge is the maximum age of the facts that a decision uses.
const MaxAge = 30 * time.Second

// ErrStale means that fresh facts could not be fetched in time. Nothing may be decided.
var ErrStale = errors.New("slack user data is stale and could not be refreshed")

// Config configures a [Source].
type Config struct {
	// Store holds the facts. Required.
	Store *db.Store
	// Client calls Slack. Nil: Slack is not configured, and nothing is fetched from it.
	Client *webapi.Client
	// OnCall returns the e-mail addresses of the users who are on call in a PagerDuty schedule. It may be nil.
	OnCall func(ctx context.Context, schedule string) ([]string, error)
	// Policy returns the current configuration. It must return the same pointer until the configuration changes.
	// Required.
	Policy func() *policy.Config
	// Changed is called when new facts change who may decide, so that open tickets can be evaluated again. It must not
	// block. It may be nil.
	Changed func()
	// ClickBudget bounds [Source.Fresh], and ClaimBudget bounds [Source.FreshFor]. Zero: 10 s and 5 s.
	ClickBudget, ClaimBudget time.Duration
	// Every is the tick interval of [Source.Run]. Each tick fetches at most one user. Zero: 3 s.
	Every time.Duration
	// GroupsEvery and UsersEvery are the ages at which user groups and users are refreshed in the background. Zero: 20
	// s and 5 min.
	GroupsEvery, UsersEvery time.Duration
	// Now is the clock for the age of facts. Required.
	Now func() time.Time
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Source combines the configuration with cached Slack facts. It is safe for concurrent use.
type Source struct {
	c       Config
	store   *db.Store
	holder  string
	cache   *factCache
	lookups singleflight.Group
	running sync.WaitGroup // callers of lookups, for Wait
	state   refreshState
	notices chan notice
	reloads chan struct{}

	revoked    durable.Poller[map[string]bool]
	links      durable.Poller[[]sessions.SlackLink]
	everLinked durable.Poller[map[string]sessions.SlackLink]
	absences   durable.Poller[map[string]absence.Dates]

	joining sync.Mutex // serialises rebuilding joined
	joined  atomic.Pointer[joined]

	channels lru.Cache[string, cachedChannel] // by the id or name that was looked up
	scan     channelScan

	limits lookupLimits
}

// joined is a configuration combined with a snapshot of facts.
type joined struct {
	base  *policy.Config
	facts *policy.Facts
	// exact includes all the facts. stable has the same approvers as exact, but keeps its pointer across changes that
	// do not affect them.
	exact, stable *policy.Config
}

// New returns a source with an empty cache; see [Source.Load].
func New(c Config) (*Source, error) {
	if c.Store == nil || c.Policy == nil || c.Now == nil {
		return nil, errors.New("directory.New: Store, Policy and Now are required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Changed == nil {
		c.Changed = func() {}
	}
	c.ClickBudget = cmp.Or(c.ClickBudget, lookupTimeout)
	c.ClaimBudget = cmp.Or(c.ClaimBudget, deadline.Of(5*time.Second))
	c.Every = cmp.Or(c.Every, 3*time.Second)
	c.GroupsEvery = cmp.Or(c.GroupsEvery, 20*time.Second)
	c.UsersEvery = cmp.Or(c.UsersEvery, 5*time.Minute)
	var id [8]byte
	rand.Read(id[:])
	return &Source{
		c: c, store: c.Store, holder: "directory_" + hex.EncodeToString(id[:]), state: refreshState{tried: lru.New[string, time.Time](maxUsers), postponed: map[string]bool{}},
		channels: lru.New[string, cachedChannel](maxChannels), limits: newLookupLimits(), cache: newFactCache(c.Now), notices: make(chan notice, 256), reloads: make(chan struct{}, 1),
	}, nil
}

// Policy returns the current configuration with the last known facts, of any age. It is cheap. It returns the same
// pointer until the configuration changes or the facts change who may decide.
func (s *Source) Policy() *policy.Config { return s.join().stable }

// Known is [Source.Policy] with the facts of every cached user, for [policy.Config.SlackUser]. Its pointer changes
// whenever any fact does.
func (s *Source) Known() *policy.Config { return s.join().exact }

// WithFacts returns what [Source.Known] would under another configuration.
func (s *Source) WithFacts(config *policy.Config) *policy.Config {
	return config.WithRegister(*s.cache.facts(), s.store.Register())
}

// join combines the current configuration with the last known facts, and caches the result.
func (s *Source) join() *joined {
	if j := s.current(); j != nil {
		return j
	}
	s.joining.Lock()
	defer s.joining.Unlock()
	if j := s.current(); j != nil {
		return j
	}
	before := s.joined.Load()
	// Read the facts after the configuration, so that they include what Fresh has just added.
	j := &joined{base: s.c.Policy(), facts: s.cache.facts()}
	j.exact = j.base.WithRegister(*j.facts, s.store.Register())
	j.stable = j.exact
	if before != nil && before.base == j.base && sameApprovers(before.stable.Directory(), j.stable.Directory()) {
		j.stable = before.stable // a new pointer would make every open ticket be evaluated again
	}
	s.joined.Store(j)
	return j
}

// sameApprovers reports whether two directories of one configuration agree on who may decide, and on the names of people.
func sameApprovers(a, b approvals.Directory) bool {
	return reflect.DeepEqual(a.People, b.People) && reflect.DeepEqual(a.Groups, b.Groups) && maps.Equal(a.Inactive, b.Inactive) &&
		maps.Equal(a.RevokedPasskeys, b.RevokedPasskeys) && reflect.DeepEqual(a.Managers, b.Managers) && maps.Equal(a.SlackNames, b.SlackNames) &&
		reflect.DeepEqual(a.Uncounted, b.Uncounted) && reflect.DeepEqual(a.ListedAccounts, b.ListedAccounts) &&
		maps.Equal(a.Entered, b.Entered) && maps.Equal(a.Delegates, b.Delegates) && a.Register.Equal(b.Register)
}

func (s *Source) current() *joined {
	j := s.joined.Load()
	if j == nil || j.base != s.c.Policy() || j.facts != s.cache.facts() || j.exact.Directory().Register.Stored() != s.store.Register().Load() {
		return nil
	}
	return j
}

// User returns the last known facts of a Slack user, or false if there are none.
func (s *Source) User(id string) (policy.SlackUser, bool) {
	u, ok := s.cache.facts().Users[id]
	return u, ok
}

// Load fills the cache from the database.
func (s *Source) Load(ctx context.Context) error {
	if err := s.loadNames(ctx); err != nil {
		return err
	}
	return s.loadStored(ctx, 0)
}

// Wait blocks until no Slack lookup is in flight, which is at most 10 s after the last one began. All results are
// stored by then, including those whose callers gave up, so the store can be closed.
func (s *Source) Wait() { s.running.Wait() }
