package directory

import (
	"context"
	"time"

	"countersign/audit"
	"countersign/db"
	"countersign/internal/absence"
	"countersign/internal/register"
)

// factStore is the part of [db.Store] that a Source uses.
type factStore interface {
	Absences(ctx context.Context) (map[string]absence.Dates, error)
	ConfigHistory() db.ConfigHistory
	ConfirmedLinks(ctx context.Context) (map[string]db.SlackLink, error)
	ForgetSlackFacts(ctx context.Context, age time.Duration) error
	HoldLease(ctx context.Context, task, holder string, lease time.Duration) (mine bool, err error)
	LeaveLease(ctx context.Context, task, holder string) error
	ListedAccounts(ctx context.Context) (map[string]map[string]time.Time, error)
	NamePerson(ctx context.Context, person string, name audit.PersonName) error
	NoteGroupMembers(ctx context.Context, group string, members audit.GroupMembers) error
	PersonNames(ctx context.Context) (map[string]audit.PersonName, error)
	OutdateSlackFact(ctx context.Context, kind db.SlackFacts, id string) error
	PutSlackFacts(ctx context.Context, kind db.SlackFacts, clock func() time.Time, facts []db.SlackFact) error
	RecentSlackFacts(ctx context.Context, kind db.SlackFacts, within time.Duration) ([]db.SlackFact, error)
	Register() *register.Cache
	RevokedPasskeys(ctx context.Context) (map[string]bool, error)
	SlackFacts(ctx context.Context, kind db.SlackFacts, keys []string) ([]db.SlackFact, error)
	SlackLinks(ctx context.Context) ([]db.SlackLink, error)
}
