package tickets

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
)

// maxNamesakes bounds the tickets that are read for one short id. Its end has 18 random bits, so two are rare.
const maxNamesakes = 50

// WholeID returns the id of the one ticket that a short id names, among those for which sees is true. It returns any other
// text as it is, and so a short id that names none. One that names several is refused with CodeInvalid.
func (s *Store) WholeID(ctx context.Context, text string, sees func(approvals.Ticket) bool) (string, error) {
	short, isShort := approvals.ParseShortID(text)
	if !isShort {
		return text, nil
	}
	// The beginning of an id is its time, so this reads about three days of the primary key.
	rows, _ := s.pool.Query(ctx, `SELECT id FROM tickets WHERE id >= $1 AND id < $1 || '~' AND id LIKE '%' || $2 LIMIT $3`,
		short.Head, short.Tail, maxNamesakes) // CollectRows returns the error
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return "", pg.Classify(fmt.Errorf("find the ticket %s: %w", text, err))
	}
	found := text
	for _, id := range ids {
		t, err := s.Ticket(ctx, Ref{ID: id})
		switch {
		case err != nil:
			return "", err
		case !sees(t):
		case found != text:
			return "", &approvals.Error{Code: approvals.CodeInvalid, Message: text + " fits several tickets; use the whole ID, which is on the ticket's page"}
		default:
			found = id
		}
	}
	return found, nil
}
