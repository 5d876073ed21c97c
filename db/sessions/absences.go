package sessions

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals/absence"
	"countersign/db/auditlog"
	"countersign/db/encryption"
	"countersign/db/pg"
	"countersign/db/slackstate"
	"countersign/internal/envelope"
)

// absenceRow is a stored absence. seq is the number of the latest event of its stream.
type absenceRow struct {
	account string
	absence.Dates
	seq  int64
	seal []byte
}

// sealContext returns the values that the seal authenticates. Because of seq, a copy of an earlier row does not count.
func (r absenceRow) sealContext() []string {
	instant := func(t time.Time) string { return strconv.FormatInt(t.UnixMicro(), 10) }
	return []string{"absences", r.account, r.First, r.Last, instant(r.From), instant(r.Until), strconv.FormatInt(r.seq, 10)}
}

// selectAbsences skips infinite times, which only a forged row has.
const selectAbsences = `SELECT * FROM (SELECT id, to_char(first_day, 'YYYY-MM-DD') AS first_day, to_char(last_day, 'YYYY-MM-DD') AS last_day, starts_at, ends_at,
	coalesce((SELECT seq FROM audit_streams WHERE stream = '` + absence.StreamPrefix + `' || id), 0), seal
	FROM absences WHERE isfinite(first_day) AND isfinite(last_day) AND isfinite(starts_at) AND isfinite(ends_at)) a`

// readAbsences returns the rows that a condition selects, without those whose seal is invalid.
func readAbsences(ctx context.Context, from pg.Querier, box *envelope.Box, condition string, args ...any) (out []absenceRow, _ error) {
	var r absenceRow
	rows, _ := from.Query(ctx, selectAbsences+condition, args...) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&r.account, &r.First, &r.Last, &r.From, &r.Until, &r.seq, &r.seal}, func() error {
		r.From, r.Until = r.From.UTC(), r.Until.UTC()
		if encryption.VerifyOwner(box, r.seal, r.sealContext()) {
			out = append(out, r)
		}
		return nil
	})
	return out, err
}

// Absences returns the absences that have not ended, by the stored names of Slack accounts. It treats a forged or modified
// row as missing.
func (s *Store) Absences(ctx context.Context) (map[string]absence.Dates, error) {
	// The margin is for a process whose clock is behind.
	rows, err := readAbsences(ctx, s.pool, s.box, ` WHERE ends_at > clock_timestamp() - interval '1 hour'`)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list absences: %w", err))
	}
	out := make(map[string]absence.Dates, len(rows))
	for _, r := range rows {
		out[r.account] = r.Dates
	}
	return out, nil
}

// UpdateAbsence applies an update, and reports whether it changed anything. The row, its event and the messages commit
// together. It returns [slackstate.ErrTaken] if the request was already handled.
func (s *Store) UpdateAbsence(ctx context.Context, u absence.Update) (changed bool, err error) {
	err = pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) (err error) {
			changed, err = s.updateAbsence(ctx, tx, u)
			return err
		})
	})
	return changed, pg.Classify(err)
}

func (s *Store) updateAbsence(ctx context.Context, tx pgx.Tx, u absence.Update) (changed bool, _ error) {
	// 1. The stream's lock orders the changes of one person.
	event, err := auditlog.LockStream(ctx, tx, absence.StreamPrefix+u.Account)
	if err != nil {
		return false, err
	}
	stored, err := readAbsences(ctx, tx, s.box, ` WHERE id = $1 AND ends_at > $2`, u.Account, event.At)
	if err != nil {
		return false, err
	}
	var current absence.Dates
	if len(stored) > 0 {
		current = stored[0].Dates
	}
	next, err := u.Decide(current, event.At)
	if err != nil || next == current {
		return false, err
	}

	// 2. The row and its event.
	typ, change := absence.TypeEntered, absence.Change{Dates: next, Delegate: u.Delegate}
	if next == (absence.Dates{}) {
		typ, change.Dates = absence.TypeEnded, current
	} else if len(stored) > 0 {
		change.Replaces = &current
	}
	if err := s.replaceAbsence(ctx, tx, absenceRow{account: u.Account, Dates: next, seq: event.Seq}); err != nil {
		return false, err
	}
	if err := auditlog.AppendEvent(ctx, s.auditlog, tx, event.Stream, typ, u.By, change); err != nil {
		return false, err
	}

	// 3. The messages and the Home tabs.
	work := slackstate.Work{Homes: []string{u.By.Name, u.Delegate}}
	for _, user := range u.Told {
		name := absence.PostName(u.Account, event.Seq, user)
		work.Posts = append(work.Posts, slackstate.Post{Name: name, Kind: slackstate.PostAnnouncement, Destination: user, Priority: absencePriority})
	}
	return true, slackstate.FinishIn(ctx, tx, u.Inbound, work)
}

// absencePriority is that of a note on a ticket's progress.
const absencePriority = 3

func (s *Store) replaceAbsence(ctx context.Context, tx pgx.Tx, r absenceRow) error {
	if _, err := tx.Exec(ctx, `DELETE FROM absences WHERE id = $1`, r.account); err != nil || r.Until.IsZero() {
		return err
	}
	const insert = `INSERT INTO absences (id, first_day, last_day, starts_at, ends_at) VALUES ($1, $2::text::date, $3::text::date, $4, $5)`
	if _, err := tx.Exec(ctx, insert, r.account, r.First, r.Last, r.From, r.Until); err != nil {
		return err
	}
	return encryption.SealOwner(ctx, tx, s.box, "absences", r.account, r.sealContext())
}

// AbsenceEvent reads an event of an account's absence.
func (s *Store) AbsenceEvent(ctx context.Context, account string, seq int64) (e absence.Event, err error) {
	var data []byte
	const query = `SELECT type = $3, at, data FROM service_events WHERE stream = $1 AND seq = $2`
	err = s.pool.QueryRow(ctx, query, absence.StreamPrefix+account, seq, absence.TypeEnded).Scan(&e.Ended, &e.At, &data)
	if err != nil {
		return e, pg.Classify(err)
	}
	return e, json.Unmarshal(data, &e.Change)
}
