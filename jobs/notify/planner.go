package notify

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db"
	"countersign/db/pg"
	"countersign/db/reader"
	"countersign/db/slackstate"
	"countersign/internal/lru"
	"countersign/internal/slack/render"
	"countersign/policy"
)

// PlannerConfig configures a [Planner].
type PlannerConfig struct {
	// Store holds the tickets and the outbox. Required.
	Store *db.Store
	// Policy returns the current configuration, including the known Slack users and groups. Required.
	Policy func() *policy.Config
	// FingerprintKey is this installation's key for [approvals.Fingerprint]. Nil: no fingerprint is shown.
	FingerprintKey []byte
	// PublicURL is the base URL of the ticket pages. Zero: no links.
	PublicURL string
	// Home renders a Home tab. Nil: Home tabs are not published.
	Home func(context.Context, slackstate.Home) (render.HomeView, error)
	// Channels reports whether a channel, given by id or "#name", is shared with another organisation. After any error
	// except [directory.ErrNoChannel], posts to the channel wait until a lookup succeeds. Nil: no channel counts as
	// shared.
	Channels func(ctx context.Context, name string) (external bool, err error)
	// Permalink returns the address of a posted message. Nil: a requester's later messages link only to the ticket's page.
	Permalink func(ctx context.Context, channel, ts string) (string, error)
	// Members returns the Slack ids of a channel's members. Nil: a delegate, a manager and the people of an escalation
	// get a direct message even if they are in the card's channel.
	Members func(ctx context.Context, channel string) ([]string, error)
	// Wake is called after new work is queued. Nil: the sender finds the work by polling.
	Wake func()
	// Now is the clock that decides who is away. Required.
	Now func() time.Time
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Planner decides which messages to send and where, and queues them for a [Sender]. It also renders each message just
// before it is sent. Planning is idempotent, because every post has a deterministic name. A Planner is safe for
// concurrent use.
type Planner struct {
	c      PlannerConfig
	store  *db.Store
	log    *slog.Logger
	failed failedPosts
	// members caches the members of channels.
	members lru.Cache[string, memberList]
}

// NewPlanner returns a planner. It starts no goroutines.
func NewPlanner(c PlannerConfig) (*Planner, error) {
	if c.Store == nil || c.Policy == nil || c.Now == nil {
		return nil, errors.New("notify.NewPlanner: Store, Policy and Now are required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Wake == nil {
		c.Wake = func() {}
	}
	return &Planner{c: c, store: c.Store, log: c.Logger, members: lru.New[string, memberList](maxChannels)}, nil
}

// Notify queues the messages for events. It plans from the tickets' current state and skips obsolete events.
func (p *Planner) Notify(ctx context.Context, events ...approvals.Notify) error {
	return allOrEach(ctx, events, func(ctx context.Context, events []approvals.Notify) error {
		ids := make([]string, 0, len(events))
		for _, e := range events {
			ids = append(ids, e.TicketID)
		}
		snapshots, err := p.loadSnapshots(ctx, ids)
		if err != nil {
			return err
		}
		loaded, err := p.store.Happened(ctx, events)
		if err != nil {
			return err
		}
		updates := make([]outboxUpdate, 0, len(loaded))
		for _, e := range loaded {
			s := snapshots[e.TicketID]
			o := outboxUpdate{snapshot: s, posts: s.planEvent(e.Shown())}
			if e.Type == approvals.EventReminded && len(o.posts) > 0 && !s.usesDMs() {
				o.version = s.ticket.Version // update the only card too, which detects whether it was deleted
			}
			updates = append(updates, o)
		}
		if err := p.enqueueAll(ctx, updates); err != nil {
			return err
		}
		if err := p.askJoinersInPerson(ctx, updates); err != nil {
			return err
		}
		var opened []approvals.Ticket
		for _, e := range loaded {
			s := snapshots[e.TicketID]
			p.logUnreachable(ctx, s, e)
			if s.ticket.State.Open() && slices.Contains(openingEvents, e.Type) {
				opened = append(opened, s.ticket)
			}
		}
		// The first card for a call names the second. After the posts are queued, because they may turn it into a batch.
		return p.refreshSameCalls(ctx, opened)
	})
}

// openingEvents are the events with which a ticket begins to wait for its approvers.
var openingEvents = []approvals.EventType{approvals.EventCreated, approvals.EventPreviewed, approvals.EventReopened, approvals.EventTightened}

// Changed marks the cards and Home tabs of tickets as stale. It also queues the messages about an outcome, and the cards
// of stages that ended before they were posted.
func (p *Planner) Changed(ctx context.Context, ticketIDs ...string) error {
	return allOrEach(ctx, ticketIDs, func(ctx context.Context, ids []string) error {
		snapshots, err := p.loadSnapshots(ctx, ids)
		if err != nil {
			return err
		}
		updates := make([]outboxUpdate, 0, len(snapshots))
		for _, s := range snapshots {
			closed, obsolete := s.planClosedCards()
			posts := slices.Concat(closed, s.planOutcome(), s.planScheduledAlert(), s.planRepeatNotice(), s.planResolutionNotices(), s.planLateResponse(),
				s.planFinding(), s.planLeaverNotices())
			if shreddedLast(s.ticket) {
				posts, obsolete = nil, nil
			}
			updates = append(updates, outboxUpdate{snapshot: s, posts: posts, version: s.ticket.Version, obsolete: obsolete})
		}
		if err := p.enqueueAll(ctx, updates); err != nil {
			return err
		}
		defer p.c.Wake()
		var decided []approvals.Ticket
		var checked []string
		for _, s := range snapshots {
			if s.ticket.Finding != nil { // it need not change the version
				checked = append(checked, s.ticket.ID)
				if s.ticket.UsesGrant() { // a run's card lists its calls
					checked = append(checked, s.ticket.Grant.ID)
				}
			}
			allowedRead := s.ticket.Call.Method == http.MethodGet && s.ticket.Plan.Action == approvals.ActionAllow // these are frequent
			if !s.ticket.State.Open() && !allowedRead {
				decided = append(decided, s.ticket)
			}
		}
		if len(checked) > 0 {
			err = p.store.RefreshCards(ctx, checked)
		}
		return errors.Join(err, p.announce(ctx, snapshots), p.refreshSameCalls(ctx, decided), p.refreshOlderWrites(ctx, snapshots))
	})
}

// allOrEach calls do with all items. If that fails, it calls do with each item alone, so that one bad item does not
// block the others.
func allOrEach[T any](ctx context.Context, all []T, do func(context.Context, []T) error) error {
	err := do(ctx, all)
	if err == nil || len(all) < 2 || errors.Is(err, pg.ErrUnavailable) {
		return err
	}
	var failed []error
	for _, one := range all {
		failed = append(failed, do(ctx, []T{one}))
	}
	return errors.Join(failed...)
}

// snapshot is the input for planning one ticket. Planning is pure: the same snapshot yields the same posts with the
// same names.
type snapshot struct {
	ticket approvals.Ticket
	cards  []slackstate.Card
	posts  []slackstate.Post
	slack  policy.Slack
	// dir is the current directory.
	dir approvals.Directory
	// batched is set if the ticket's rule puts its calls in batches.
	batched bool
	// mentioned has the Slack ids of those whom a message in the stage's channel notifies. It is set only where it matters.
	mentioned []string
	// runFailures counts the calls of a run that did not succeed.
	runFailures map[approvals.State]int
	// replaced has the ticket that this one superseded, if any.
	replaced []approvals.Ticket
	// dead marks posts that have failed for good, even if posts does not show that yet.
	dead map[uuid.UUID]bool
}

// story says what happened to the ticket.
func (s snapshot) story() story.Story { return story.OfDecisions(s.ticket, s.dir) }

func (p *Planner) loadSnapshot(ctx context.Context, ticketID string) (snapshot, error) {
	all, err := p.loadSnapshots(ctx, []string{ticketID})
	s := all[ticketID]
	if err != nil {
		return s, err
	}
	// Only rendering needs the rest.
	if s.runFailures, err = p.store.RunFailures(ctx, s.ticket); err != nil {
		return s, err
	}
	s.replaced, err = reader.Replaced(ctx, p.store, s.ticket)
	return s, err
}

func (p *Planner) loadSnapshots(ctx context.Context, ticketIDs []string) (map[string]snapshot, error) {
	ticketIDs = slices.Compact(slices.Sorted(slices.Values(ticketIDs)))
	tickets, err := p.store.TicketsByID(ctx, ticketIDs)
	if err != nil {
		return nil, err
	}
	cards, posts, err := p.store.Messages(ctx, ticketIDs)
	if err != nil {
		return nil, err
	}
	// Another process may have just given a requester's name to a new person.
	if slices.ContainsFunc(tickets, func(t approvals.Ticket) bool { return t.OnBehalfOf != "" }) {
		if err := p.store.RefreshRegister(ctx); err != nil {
			return nil, err
		}
	}
	config := p.c.Policy()
	dir := config.Directory().At(p.c.Now())
	out := make(map[string]snapshot, len(tickets))
	for _, t := range tickets {
		out[t.ID] = p.newSnapshot(ctx, config, dir, t, cards[t.ID], posts[t.ID])
	}
	return out, nil
}

func (p *Planner) newSnapshot(ctx context.Context, config *policy.Config, dir approvals.Directory, t approvals.Ticket, cards []slackstate.Card, posts []slackstate.Post) snapshot {
	s := snapshot{ticket: t, cards: cards, posts: posts, slack: config.Slack, dir: dir, batched: config.Batches(t)}
	s.mentioned = p.mentioned(ctx, s)
	return s
}

// plannedPost is a message to add to the outbox.
type plannedPost struct {
	// name identifies the post. Queueing the same name twice has no effect.
	name string
	kind slackstate.PostKind
	// card is set if the post delivers a card, whose row is created if necessary. Otherwise handle names the card that
	// the post belongs to, if any.
	card   *slackstate.NewCard
	handle string
	// destination is a Slack channel id, user id or "#name".
	destination string
	// seq is the event that the post is about, or 0.
	seq      int64
	priority int
	// due is when to send it. Zero means now.
	due time.Time
}

// outboxUpdate is the Slack work to queue for one ticket.
type outboxUpdate struct {
	snapshot snapshot
	posts    []plannedPost
	// version is the minimum ticket version that the cards must show. 0 leaves them unchanged.
	version int64
	// obsolete lists queued posts to drop.
	obsolete []uuid.UUID
}

func (p *Planner) enqueue(ctx context.Context, s snapshot, planned []plannedPost) error {
	return p.enqueueAll(ctx, []outboxUpdate{{snapshot: s, posts: planned}})
}

// enqueueAll creates the cards, queues the posts and marks Home tabs as stale. A crash between the two writes leaves
// cards without posts, and the retry reuses those cards.
func (p *Planner) enqueueAll(ctx context.Context, all []outboxUpdate) error {
	if err := p.joinBatches(ctx, all); err != nil {
		return err
	}
	var fresh []slackstate.NewCard
	for _, o := range all {
		for _, w := range o.posts {
			if w.card != nil {
				fresh = append(fresh, *w.card)
			}
		}
	}
	cards, err := p.store.PrepareCards(ctx, fresh)
	if err != nil {
		return err
	}
	updates := make([]slackstate.Work, 0, len(all))
	some := false
	for _, o := range all {
		update := slackstate.Work{TicketID: o.snapshot.ticket.ID, Version: o.version, Homes: o.snapshot.homeTabPeople(), Over: o.obsolete}
		if o.version > 0 {
			update.Batches = o.snapshot.batches()
		}
		for _, w := range o.posts {
			var card slackstate.Card
			if w.card != nil {
				card, cards = cards[0], cards[1:]
				w.handle = card.Handle
			}
			posts := []slackstate.Post{{
				Name: w.name, TicketID: o.snapshot.ticket.ID, Seq: w.seq, Kind: w.kind, Handle: w.handle,
				Destination: w.destination, Priority: w.priority, DueAt: w.due,
			}}
			if card.Batch != "" {
				if posts, err = p.batchPost(ctx, o.snapshot, card, posts[0]); err != nil {
					return err
				}
			}
			update.Posts = append(update.Posts, posts...)
		}
		some = some || len(update.Posts) > 0
		updates = append(updates, update)
	}
	if err := p.store.QueueWork(ctx, updates...); err != nil {
		return err
	}
	if some {
		p.c.Wake()
	}
	return nil
}
