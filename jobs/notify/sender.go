package notify

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"countersign/db"
	"countersign/db/durable"
	"countersign/db/slackstate"
	"countersign/internal/deadline"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/jobs/crashpoint"
)

// ErrOver means that a message is obsolete. The sender drops it.
var ErrOver = errors.New("the message is obsolete")

// Content renders messages from the current state. The sender calls it just before each Slack call, never inside a
// transaction. [Planner] implements it.
type Content interface {
	// Post renders a new message. [ErrOver] drops the post, and an [*Undeliverable] gives it up.
	Post(ctx context.Context, p slackstate.Post) (Outgoing, error)
	// Card renders a card for an update.
	Card(ctx context.Context, c slackstate.Card) (Outgoing, error)
	// Home renders a Home tab. [ErrOver] leaves the tab unchanged.
	Home(ctx context.Context, h slackstate.Home) (render.HomeView, error)
	// Dead plans the fallback for a post that Slack permanently rejected. It runs before the post is marked as dead and
	// may run again, so it must be idempotent.
	Dead(ctx context.Context, p slackstate.Post, reason string) error
}

// Outgoing is a rendered message with its delivery options.
type Outgoing struct {
	Message render.Message
	// ThreadTS is the timestamp of the card to reply to. Zero: a top-level message.
	ThreadTS string
	// Broadcast also shows a thread reply in the channel.
	Broadcast bool
	// Version is the ticket version that the message shows.
	Version int64
	// Keep is true if approvers can decide on the message. Its rendering is then stored as evidence.
	Keep bool
	// Priority has the meaning it has in [slackstate.Post]. The sender orders calls by the post's priority.
	Priority int
	// Plain renders the message to send if Slack rejects the blocks. If it is nil or rejected too, only text is sent.
	Plain func() render.Message

	// batch is set if the message is shared by a batch. Version is then the batch's revision.
	batch *batchContent
	// facts is set if the message is an open card, or a batch.
	facts *render.CardFacts
	// onlyCounts is true if the message differs from the one in Slack only by a count of calls.
	onlyCounts bool
	// mustAppear is true if a new message must replace one that Slack refuses to edit.
	mustAppear bool
}

// SenderConfig configures a [Sender].
type SenderConfig struct {
	// Store holds the outbox. Required.
	Store *db.Store
	// Client calls Slack. Required. Its timeout must be below half of CallLease.
	Client *webapi.Client
	// Content renders the messages. Required.
	Content Content
	// Channel looks up a "#name", so that posts go by id, which an org-wide install requires.
	// [directory.Source.Channel] fits. Nil: posts go by name.
	Channel func(ctx context.Context, name string) (webapi.ConversationFacts, error)
	// PublicURL is the base URL for the link in a message whose blocks Slack rejects. Empty: it names the ticket.
	PublicURL string
	// Limits sets the rate of calls. The zero value stays within Slack's limits.
	Limits Limits
	// Now is the clock for rate limits and leases. Required.
	Now func() time.Time
	// Logger: nil means slog.Default().
	Logger *slog.Logger
	// Name identifies this process in the lease and in audit events. Zero: a random name.
	Name string
	// Lease is how long the sender lease lasts without renewal. Zero: 6 s, so that another process takes over within 10
	// s.
	Lease time.Duration
	// CallLease is how long this process owns a message that it has claimed. Zero: 30 s.
	CallLease time.Duration
	// Settle is how long an unconfirmed post may take to appear in Slack before it counts as lost. Zero: 30 s.
	Settle time.Duration
	// Poll is how often the outbox is read without a Wake. Zero: 1 s.
	Poll time.Duration
	// Pause is how long the circuit breaker first stays open. The pause doubles each time, up to LongestPause.
	// LongestPause is also the probe interval after an error that an operator must fix, and the longest backoff of one
	// message. Zero: 5 s and 1 min.
	Pause, LongestPause time.Duration
	// Look is how long an open card may go without an update before the sender checks that it still exists. Zero: 15
	// min.
	Look time.Duration
	// InFlight is how many calls run at once. Zero: 8.
	InFlight int
}

// Sender delivers queued posts, card updates and Home tabs to Slack. Every process may run one, but only the holder of
// the sender lease sends. A Sender is safe for concurrent use.
type Sender struct {
	c             SenderConfig
	store         *db.Store
	log           *slog.Logger
	limiter       *limiter
	breaker       *breaker
	conversations *conversations
	woken         chan struct{} // new work was queued
	freed         chan struct{} // a call has ended
	slots         chan struct{}
	running       sync.WaitGroup
	counts        countPacer

	// Only Run uses these.
	pending                                 []task
	readAt, recoveredAt, checkedAt, homesAt time.Time

	mu         sync.Mutex
	leaseUntil time.Time // when this process's sender lease expires
	busy       map[string]bool
	stale      bool // Wake was called after pending was loaded
}

// NewSender returns a sender. It does nothing until Run is called.
func NewSender(c SenderConfig) (*Sender, error) {
	if c.Store == nil || c.Client == nil || c.Content == nil || c.Now == nil {
		return nil, errors.New("notify.NewSender: Store, Client, Content and Now are required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	c.Name = cmp.Or(c.Name, "sender-"+uuid.NewString()[:8])
	c.Lease = cmp.Or(c.Lease, crashpoint.Lease(deadline.Of(6*time.Second)))
	c.CallLease = cmp.Or(c.CallLease, 30*time.Second)
	c.Settle = cmp.Or(c.Settle, 30*time.Second)
	c.Poll = cmp.Or(c.Poll, time.Second)
	c.Pause = cmp.Or(c.Pause, 5*time.Second)
	c.LongestPause = cmp.Or(c.LongestPause, time.Minute)
	c.Look = cmp.Or(c.Look, 15*time.Minute)
	c.InFlight = cmp.Or(c.InFlight, 8)
	return &Sender{
		c: c, store: c.Store, log: c.Logger,
		limiter: newLimiter(c.Limits), breaker: newBreaker(c.Pause, c.LongestPause), conversations: newConversations(c),
		woken: make(chan struct{}, 1), freed: make(chan struct{}, 1), slots: make(chan struct{}, c.InFlight), busy: map[string]bool{},
	}, nil
}

// Run sends until ctx ends. It then waits for the calls in flight and releases the lease. It always returns nil:
// failures are logged and retried.
func (s *Sender) Run(ctx context.Context) error {
	var lease sync.WaitGroup
	lease.Go(func() { s.keepLease(ctx) })
	for woken := true; ctx.Err() == nil; {
		wait := s.c.Poll / 2 // what isIdle knows may be as old again
		if woken || !s.isIdle(ctx) {
			wait = s.dispatch(ctx)
		}
		woken = s.sleep(ctx, wait)
	}
	s.running.Wait()
	lease.Wait()
	s.releaseLease(ctx)
	return nil
}

// Wake tells the sender that new work is queued. Without it, the work is found within Poll.
func (s *Sender) Wake() {
	s.mu.Lock()
	s.stale = true
	s.mu.Unlock()
	signal(s.woken)
}

// Trip opens the circuit breaker until auth.test succeeds, which is tried every LongestPause. Use it for failures that
// Slack reports in events, such as revoked tokens.
func (s *Sender) Trip(reason string) {
	if s.breaker.trip(s.c.Now(), reason) {
		s.log.Error("Slack calls are paused; check the app's installation, token and scopes", slog.String("reason", reason))
	}
	signal(s.woken)
}

// Status reports whether sending is paused, and why.
func (s *Sender) Status() slackstate.SenderStatus { return s.breaker.current() }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// sleep waits for a wake-up or a finished call, at most for wait. It reports whether one of them came.
func (s *Sender) sleep(ctx context.Context, wait time.Duration) (woken bool) {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	case <-s.woken:
		return true
	case <-s.freed:
		return true
	}
	return false
}

// isIdle reports whether dispatch would find nothing to do. It shares a query with the other loops of this process.
func (s *Sender) isIdle(ctx context.Context) bool {
	now := s.c.Now()
	if _, open := s.breaker.wait(now); open || !s.isLeader() || len(s.pending) > 0 || s.cardCheckDue(now) {
		return false
	}
	work, err := s.c.Store.PendingWork(ctx, s.c.Poll*6/10)
	return err == nil && !work.SlackMessages
}

// task is one unit of work, with at most one Slack call.
type task struct {
	// key names the subject of the task. Tasks with the same key run one at a time.
	key string
	// method and channel select the rate limits. An empty method means that no call is expected.
	method, channel string
	priority        int
	// do runs the task and reports whether it called Slack.
	do func(context.Context) (called bool)
}

// dispatch starts every task that may run now. It returns how long to sleep.
func (s *Sender) dispatch(ctx context.Context) time.Duration {
	if !s.isLeader() {
		return s.c.Poll
	}
	if wait, open := s.breaker.wait(s.c.Now()); open {
		if wait > 0 {
			return min(wait, s.c.Poll)
		}
		return s.probe(ctx)
	}
	s.recoverAbandoned(ctx)
	s.checkDeletedCards(ctx)
	if err := s.loadDue(ctx); err != nil {
		if ctx.Err() == nil {
			s.log.WarnContext(ctx, "cannot read the Slack outbox", slog.Any("error", err))
		}
		return s.c.Poll
	}
	return s.startPending(ctx)
}

const (
	// postsPerDestination bounds the posts that one read returns for each destination.
	postsPerDestination = 16
	// readLimit bounds the posts, and the card updates, that one read returns.
	readLimit = 200
)

// loadDue fills pending with the tasks that are due, unless pending is still fresh.
func (s *Sender) loadDue(ctx context.Context) error {
	now := s.c.Now()
	if !s.isStale() && len(s.pending) > 0 && now.Sub(s.readAt) < s.c.Poll/2 {
		return nil
	}
	ctx = durable.Unconfirmed(ctx) // a task claims its message before it sends anything
	posts, err := s.store.DuePosts(ctx, postsPerDestination, readLimit)
	if err != nil {
		return err
	}
	places, err := s.store.DuePlaces(ctx, readLimit)
	if err != nil {
		return err
	}
	s.readAt, s.pending = now, s.pending[:0]
	for _, p := range posts {
		s.pending = append(s.pending, s.postTask(p))
	}
	for _, p := range places {
		s.pending = append(s.pending, s.placeTask(p))
	}
	slices.SortStableFunc(s.pending, func(a, b task) int { return cmp.Compare(a.priority, b.priority) })
	return nil
}

// isStale reports whether Wake was called since the last call of isStale.
func (s *Sender) isStale() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	stale := s.stale
	s.stale = false
	return stale
}

// startPending starts the pending tasks that the rate limits, call slots and keys allow, and then Home tabs.
func (s *Sender) startPending(ctx context.Context) time.Duration {
	wait, left := s.c.Poll, s.pending[:0]
	for _, t := range s.pending {
		if w := s.start(ctx, t); w > 0 {
			wait, left = min(wait, w), append(left, t)
		}
	}
	s.pending = left
	return min(wait, s.startHomes(ctx))
}

// start runs a task in a goroutine and returns zero. If the task cannot run yet, it returns when to try again.
func (s *Sender) start(ctx context.Context, t task) time.Duration {
	if _, open := s.breaker.wait(s.c.Now()); open || !s.isLeader() || !s.lockKey(t.key) {
		return s.c.Poll // a call that ends wakes the loop sooner
	}
	select {
	case s.slots <- struct{}{}:
	default:
		s.unlockKey(t.key)
		return s.c.Poll
	}
	if wait := s.limiter.take(s.c.Now(), t.method, t.channel); wait > 0 {
		<-s.slots
		s.unlockKey(t.key)
		return wait
	}
	s.running.Go(func() {
		// Shutdown does not cancel a call in flight, because its outcome would be unknown.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.c.CallLease)
		defer cancel()
		if !t.do(ctx) {
			s.limiter.giveBack(t.method, t.channel)
		}
		<-s.slots
		s.unlockKey(t.key)
		signal(s.freed)
	})
	return 0
}

func (s *Sender) lockKey(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy[key] {
		return false
	}
	s.busy[key] = true
	return true
}

func (s *Sender) unlockKey(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.busy, key)
}

// recoverAbandoned recovers the posts that a crashed sender had claimed. It runs once per Poll.
func (s *Sender) recoverAbandoned(ctx context.Context) {
	now := s.c.Now()
	if now.Sub(s.recoveredAt) < s.c.Poll {
		return
	}
	s.recoveredAt = now
	n, err := s.store.AbandonedPosts(durable.Unconfirmed(ctx))
	if err != nil || n > 0 {
		s.log.WarnContext(ctx, "recovering posts that a stopped sender left unconfirmed", slog.Int64("posts", n), slog.Any("error", err))
	}
}

// cardsPerCheck is how many cards one check covers. There are 15 checks per [SenderConfig.Look], which stays well under
// Slack's 50 updates a minute.
const cardsPerCheck = 10

// checkDeletedCards schedules a no-op update for open cards that have been idle for long. The update fails if the card
// was deleted. Slack reports deletions only to apps that may read the whole channel.
func (s *Sender) checkDeletedCards(ctx context.Context) {
	now := s.c.Now()
	if !s.cardCheckDue(now) {
		return
	}
	s.checkedAt = now
	if err := s.store.DoubtCards(ctx, s.c.Look, cardsPerCheck); err != nil {
		s.log.WarnContext(ctx, "cannot schedule the check for deleted cards", slog.Any("error", err))
	}
}

func (s *Sender) cardCheckDue(now time.Time) bool { return now.Sub(s.checkedAt) >= s.c.Look/15 }

// probe calls auth.test, and closes the circuit breaker if that succeeds.
func (s *Sender) probe(ctx context.Context) time.Duration {
	_, err := s.c.Client.Auth(ctx)
	if s.breaker.probed(s.c.Now(), err) {
		s.log.InfoContext(ctx, "Slack calls resumed")
	}
	s.storeStatus(ctx)
	return 0
}

// recordResult reports the result of a Slack call to the circuit breaker and the rate limiter.
func (s *Sender) recordResult(ctx context.Context, err error) {
	var e *webapi.Error
	now := s.c.Now()
	if !errors.As(err, &e) {
		s.breaker.succeeded(now)
		return
	}
	switch e.Class {
	case webapi.App:
		if s.breaker.trip(now, e.Method+": "+e.Code) {
			s.log.ErrorContext(ctx, "Slack calls are paused; check the app's installation, token and scopes",
				slog.String("method", e.Method), slog.String("code", e.Code), slog.Any("details", e.Details))
		}
		s.storeStatus(ctx)
	case webapi.RateLimited:
		s.limiter.gate(now, bucketOf(e.Method), e.RetryAfter)
		if e.Method == methodPost && (e.Code == "http_429" || e.Code == "message_limit_exceeded") {
			s.limiter.slowDown(now)
			s.log.ErrorContext(ctx, "the workspace reached Slack's message limit; slowing down", slog.String("code", e.Code))
		}
	case webapi.Retryable, webapi.Ambiguous:
		if s.breaker.failed(now, e) {
			s.log.ErrorContext(ctx, "Slack is not responding; pausing calls", slog.String("method", e.Method), slog.String("code", e.Code))
			s.storeStatus(ctx)
		}
	case webapi.Permanent:
		s.breaker.succeeded(now)
	}
}

// bucketOf returns the rate limit bucket of a method. All methods used to search for a message share one bucket.
func bucketOf(method string) string {
	if _, own := callsPerMinute[method]; own {
		return method
	}
	return methodHistory
}
