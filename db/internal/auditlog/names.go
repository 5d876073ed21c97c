package auditlog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/internal/pg"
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
