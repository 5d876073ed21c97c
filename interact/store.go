package interact

import (
	"context"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/absence"
	"countersign/internal/actions"
	"countersign/internal/inbox"
	"countersign/policy"
)

// store is the part of [db.Store] that a Desk uses.
type store interface {
	inbox.Store
	actions.BriefingStore
	actions.ServiceLog
	Absences(ctx context.Context) (map[string]absence.Dates, error)
	AdoptCopy(ctx context.Context, handle, channel, ts string) error
	Advance(ctx context.Context, ref db.Ref, decide db.Decide) (approvals.Ticket, error)
	AdvanceCheck(ctx context.Context, handle string, progress db.SlackCheck) (running bool, err error)
	AdvanceFullChecks(ctx context.Context, user string, progress db.SlackCheck) error
	AdvanceInbound(ctx context.Context, key string, ref db.Ref, decide db.Decide) (approvals.Ticket, error)
	BatchCards(ctx context.Context, batch string) ([]db.Card, error)
	CardAt(ctx context.Context, channel, ts string) (handle string, err error)
	CardByHandle(ctx context.Context, handle string) (db.Card, error)
	CardsFor(ctx context.Context, tickets []string, user string) (map[string][]db.Card, error)
	DueInbound(ctx context.Context, olderThan time.Duration, limit int) ([]db.Inbound, error)
	EndGrant(ctx context.Context, ref db.Ref, actor approvals.Actor, end approvals.GrantEnd, dir approvals.Directory) (approvals.Ticket, error)
	FinishInbound(ctx context.Context, key, outcome string) error
	KeepRendering(ctx context.Context, ticketID string, body []byte) (hash string, err error)
	Destination(t approvals.Ticket, current policy.Upstream) policy.Destination
	Outdated(config string) bool
	OfferSlackLink(ctx context.Context, a db.SlackAccount, hash []byte, life time.Duration) error
	OpenReview(ctx context.Context, r db.Review) (db.Review, error)
	OpenedHome(ctx context.Context, team, user, person string) error
	FirstWithin(ctx context.Context, ids []string, bytes int) ([]string, error)
	Outlines(ctx context.Context, ids []string) ([]approvals.Ticket, error)
	PrepareCard(ctx context.Context, n db.NewCard) (db.Card, error)
	ReportRejectedBlocks(ctx context.Context, what string) error
	ReportRefusedClick(ctx context.Context, why string) error
	ReviewByHandle(ctx context.Context, handle string) (db.Review, error)
	RunFailures(ctx context.Context, t approvals.Ticket) (map[approvals.State]int, error)
	SlackCheck(ctx context.Context, handle string) (db.SlackCheck, error)
	TakeInbound(ctx context.Context, in db.Inbound) (fresh bool, err error)
	TicketsByID(ctx context.Context, ids []string) ([]approvals.Ticket, error)
	UpdateAbsence(ctx context.Context, u absence.Update) (changed bool, err error)
	WholeID(ctx context.Context, text string, sees func(approvals.Ticket) bool) (string, error)
	TurnPage(ctx context.Context, handle string, from, to int) (db.Review, error)
}
