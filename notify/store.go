package notify

import (
	"context"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/absence"
	"countersign/internal/actions"
	"countersign/internal/announced"
	"countersign/internal/incident"
	"countersign/policy"
)

// plannerStore is the part of [db.Store] that a Planner uses. It cannot change a ticket.
type plannerStore interface {
	actions.BriefingStore
	actions.CallStore
	AbsenceEvent(ctx context.Context, account string, seq int64) (absence.Event, error)
	Announce(ctx context.Context, calls []db.BatchCard) error
	AnnouncedCalls(ctx context.Context, handle string) (announced.Calls, error)
	BatchCards(ctx context.Context, batch string) ([]db.Card, error)
	OlderWrites(ctx context.Context, tickets ...approvals.Ticket) ([]string, error)
	OpenRepeats(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string][]string, error)
	CardByHandle(ctx context.Context, handle string) (db.Card, error)
	Checkpoint() string
	CloseBatch(ctx context.Context, handle, failure string) error
	Deliveries(ctx context.Context, f db.DeliveryFilter) ([]db.Delivery, error)
	EndpointByID(ctx context.Context, id string) (db.Endpoint, error)
	GrantUses(ctx context.Context, id string) ([]approvals.Ticket, error)
	Happened(ctx context.Context, wanted []approvals.Notify) ([]approvals.Event, error)
	JoinBatches(ctx context.Context, all []db.BatchCard) error
	LogTroubles(ctx context.Context) ([]db.Trouble, error)
	Messages(ctx context.Context, ticketIDs []string) (cards map[string][]db.Card, posts map[string][]db.Post, err error)
	MoveConversation(ctx context.Context, before, after string) error
	Destination(t approvals.Ticket, current policy.Upstream) policy.Destination
	Outdated(config string) bool
	RefreshRegister(ctx context.Context) error
	OpenCardsIn(ctx context.Context, conversation string, limit int) ([]db.Card, error)
	Outlines(ctx context.Context, ids []string) ([]approvals.Ticket, error)
	Owe(ctx context.Context, all ...db.Owed) error
	PrepareCards(ctx context.Context, all []db.NewCard) ([]db.Card, error)
	QueuePosts(ctx context.Context, posts []db.Post) error
	RefreshCards(ctx context.Context, ticketIDs []string) error
	ReopenConversation(ctx context.Context, conversation string, reasons []string) (int64, error)
	RequesterWaits(ctx context.Context, ticketID string) (bool, error)
	Result(ctx context.Context, ref db.Ref) (approvals.Result, error)
	RunFailures(ctx context.Context, t approvals.Ticket) (map[approvals.State]int, error)
	Delay(ctx context.Context, t approvals.Ticket) (approvals.Delay, error)
	TrackedIncident(ctx context.Context, id string) (incident.Tracked, error)
}

// senderStore is the part of [db.Store] that a Sender uses.
type senderStore interface {
	AbandonedPosts(ctx context.Context) (int64, error)
	AbsentPost(ctx context.Context, p db.Post, settle time.Duration) error
	CardByHandle(ctx context.Context, handle string) (db.Card, error)
	ClaimPlace(ctx context.Context, p db.Place, lease time.Duration) (db.Place, bool, error)
	ClaimPost(ctx context.Context, p db.Post, lease time.Duration) (db.Post, bool, error)
	DoubtCards(ctx context.Context, idle time.Duration, limit int) error
	DueHomes(ctx context.Context, limit int) ([]db.Home, error)
	DuePlaces(ctx context.Context, limit int) ([]db.Place, error)
	DuePosts(ctx context.Context, each, limit int) ([]db.Post, error)
	ForgetHome(ctx context.Context, user string) error
	FreezePlace(ctx context.Context, p db.Place, reason string) error
	GiveUpPost(ctx context.Context, p db.Post, state db.PostState, reason string) error
	HoldSender(ctx context.Context, holder string, lease time.Duration) (bool, error)
	KeepRendering(ctx context.Context, ticketID string, body []byte) (hash string, err error)
	LeaveSender(ctx context.Context, holder string) error
	PlaceLater(ctx context.Context, p db.Place, wait time.Duration) error
	PlaceShown(ctx context.Context, p db.Place, version int64, rendered string) error
	PlaceUpdated(ctx context.Context, p db.Place, at db.Shown) error
	PublishedHome(ctx context.Context, user string, dirtyAt time.Time) error
	PutSenderStatus(ctx context.Context, holder string, status db.SenderStatus) error
	QueuePosts(ctx context.Context, posts []db.Post) error
	ReopenConversation(ctx context.Context, conversation string, reasons []string) (int64, error)
	ReportRejectedBlocks(ctx context.Context, what string) error
	RepostCard(ctx context.Context, p db.Place, again db.Post) error
	ReturnPost(ctx context.Context, p db.Post, state db.PostState, wait time.Duration, reason string) error
	SentPost(ctx context.Context, p db.Post, at db.Shown, record db.Decide) error
	SharedCardShown(ctx context.Context, card db.Card, channel, ts string, record db.Decide) error
}
