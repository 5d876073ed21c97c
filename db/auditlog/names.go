package auditlog

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/pg"
)

// NamePerson records who a stored name such as slack:U0123ABCD is.
func (s *Store) NamePerson(ctx context.Context, person string, name audit.PersonName) error {
	by := approvals.Actor{Kind: approvals.ActorWorker, Name: "directory", Via: "job"}
	return s.NoteServiceEvent(ctx, audit.NamePrefix+person, audit.TypeNamed, by, name)
}

// PersonNames returns what [Store.NamePerson] last recorded for each person.
func (s *Store) PersonNames(ctx context.Context) (map[string]audit.PersonName, error) {
	var person string
	var name audit.PersonName
	out := make(map[string]audit.PersonName)
	rows, _ := s.pool.Query(ctx, `SELECT person, coalesce(name, ''), coalesce(listed_as, '') FROM audit.people`) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&person, &name.Name, &name.ListedAs}, func() error {
		out[person] = name
		return nil
	})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list the names of people: %w", err))
	}
	return out, nil
}

// listings selects each name that is or was under people, with the stored name of a Slack account that had it, and the
// last event that says so.
const listings = `SELECT data->>'listed_as' AS listed, substr(stream, length('name/') + 1) AS account, max(seq) AS seq FROM service_events
	WHERE type = 'person.named' AND data->>'listed_as' IS NOT NULL AND seq IS NOT NULL GROUP BY 1, 2`

// ListedAccounts returns [approvals.Directory.ListedAccounts].
func (s *Store) ListedAccounts(ctx context.Context) (map[string]map[string]time.Time, error) {
	var listed, account string
	var until *time.Time
	out := make(map[string]map[string]time.Time)
	rows, _ := s.pool.Query(ctx, `SELECT listed, account, (SELECT at FROM service_events WHERE stream = 'name/' || account AND seq = l.seq + 1)
		FROM (`+listings+`) l`) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&listed, &account, &until}, func() error {
		if out[listed] == nil {
			out[listed] = make(map[string]time.Time)
		}
		out[listed][account] = pg.UTC(until)
		return nil
	})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list the accounts of listed people: %w", err))
	}
	return out, nil
}

// PersonHistory is what the audit log knows of a Slack account.
type PersonHistory struct {
	// Account is its stored name, and SlackName its latest name in Slack.
	Account, SlackName string
	// Listed are the names that it has had under people, except those that another person has had too.
	Listed []string
}

// PersonHistories returns the history of each account that has been listed under people.
func (s *Store) PersonHistories(ctx context.Context) ([]PersonHistory, error) {
	rows, _ := s.pool.Query(ctx, `SELECT account, coalesce((SELECT data->>'name' FROM service_events
			WHERE stream = 'name/' || account AND type = 'person.named' ORDER BY seq DESC LIMIT 1), ''),
		coalesce(array_agg(listed ORDER BY listed) FILTER (WHERE account_of(listed) = account), '{}')
		FROM (`+listings+`) l GROUP BY account ORDER BY account`) // CollectRows returns the error
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[PersonHistory])
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list the former names of people: %w", err))
	}
	return out, nil
}
