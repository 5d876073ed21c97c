package tickets

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/encryption"
	"countersign/internal/call/repeat"
)

// calledBack is true if a callback has delivered the outcome of ticket t to its client. That of an earlier event does not
// count. Nor does a default callback, of which the client knows nothing.
const calledBack = `(t.finished_at IS NOT NULL AND t.callback_state = 'delivered'
	AND NOT (SELECT named.callback_default FROM calls named WHERE named.ticket_id = t.id))`

// othersSQL reads the tickets $1, which are in the groups $2. It reads at most $3 of a group with one state and status, so
// that many waiting or rejected calls cannot hide one that took effect. Those are the oldest unfinished ones, and the
// newest finished ones. It adds the encrypted call if the plan has changed.
const othersSQL = `SELECT` + Columns + `, ranked.part,
		CASE WHEN t.state = 'denied' THEN ARRAY(SELECT x.person FROM decisions x WHERE x.ticket_id = t.id AND x.verdict = 'deny' ORDER BY x.seq)
			WHEN t.state = 'cancelled' OR t.cancel_requested_at IS NOT NULL THEN ARRAY(SELECT person FROM stops WHERE ticket = t.id LIMIT 1) END,
		` + sentAt + ` IS NOT NULL AND NOT ` + calledBack + ` AND EXISTS (SELECT FROM ticket_joins j WHERE j.ticket_id = t.id AND NOT j.by_key
			AND ` + isNotDelivered + ` AND ` + isDisconnected + ` OFFSET 0),
		CASE WHEN t.amended_plan IS NOT NULL THEN c.sealed END, CASE WHEN t.amended_plan IS NOT NULL THEN ` + encryption.KeyOf + ` END,
		now(), (SELECT held_since FROM audit_status WHERE part = 'signer')
	FROM (SELECT wanted.*, row_number() OVER (PARTITION BY wanted.part COLLATE "C", t.state, t.result->>'status'
				ORDER BY CASE WHEN t.finished_at IS NULL THEN t.id END, t.id DESC) AS n
			FROM unnest($1::text[], $2::text[]) AS wanted (id, part), LATERAL (SELECT * FROM tickets WHERE id = wanted.id LIMIT 1) t) ranked,
		LATERAL (SELECT * FROM tickets WHERE id = ranked.id AND ranked.n <= $3 LIMIT 1) t,
		LATERAL (SELECT * FROM calls WHERE ticket_id = t.id LIMIT 1) c`

// writesGroup is the group of a target's writes. [comparison.groupOf] names the others.
const writesGroup = "writes"

// readOthers reads the writes and the matches of each comparison, and returns what was found for each ticket by its ID.
func (s *Store) readOthers(ctx context.Context, compared []comparison) (map[string]repeat.Found, error) {
	b, found := &pgx.Batch{}, make(map[string]repeat.Found)
	for _, c := range compared {
		ids := c.withoutSelf(c.writes)
		groups := slices.Repeat([]string{writesGroup}, len(ids))
		for id, digests := range c.matches {
			ids, groups = append(ids, id), append(groups, c.groupOf(id, digests))
		}
		if len(ids) == 0 {
			continue
		}
		b.Queue(othersSQL, ids, groups, historyTickets).Query(func(rows pgx.Rows) error {
			for rows.Next() {
				if err := s.addOther(rows, c, found); err != nil {
					return err
				}
			}
			return rows.Err()
		})
	}
	return found, s.sendSearch(ctx, b)
}

// addOther scans a row of othersSQL, and adds it to what was found for each of the target's tickets.
func (s *Store) addOther(row pgx.Row, c comparison, found map[string]repeat.Found) error {
	var (
		x       Row
		o       repeat.Other
		group   string
		sealed  []byte
		key     encryption.KeptKey
		now     time.Time
		setBack *time.Time
	)
	if err := row.Scan(append(x.Targets(), &group, &o.DeniedBy, &o.Uncollected, &sealed, &key, &now, &setBack)...); err != nil {
		return err
	}
	o.Ticket = x.Ticket()
	digests, mayHideMore := c.matches[o.Ticket.ID], key != nil || !o.Ticket.ShreddedAt.IsZero()
	if group != writesGroup && mayHideMore { // than when its digests were cached
		digests = s.cacheDigests(o.Ticket, sealed, key, c.preset)
	}
	for i, t := range c.tickets {
		f := found[t.ID]
		f.Now, f.SetBack = now, orZero(setBack)
		switch {
		case t.ID == o.Ticket.ID:
		case group == writesGroup:
			o.OtherAccount = c.own != nil && c.own[i].OtherAccount(c.ofWrites[o.Ticket.ID])
			f.Writes = append(f.Writes, o)
		case c.own[i].Same(digests):
			o.Exact = c.own[i].Exact == digests.Exact
			f.Same = append(f.Same, o)
		case c.own[i].Uncompared(digests):
			o.SameShown = c.own[i].Shown == digests.Shown
			f.Uncompared = append(f.Uncompared, o)
		}
		found[t.ID] = f
	}
	return nil
}
