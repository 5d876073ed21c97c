package incidents

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"countersign/db/durable"
	"countersign/db/faults"
	"countersign/db/pg"
	"countersign/db/slackstate"
	"countersign/internal/incident"
)

// postPriority is the highest that package notify uses, so a backlog of cards does not delay an alert.
const postPriority = 1

const trackedSQL = `SELECT id::text, kind, subject, since, count, detail, channels, missing_since, latest, told_at,
	EXISTS (SELECT FROM slack_outbox o WHERE o.destination = ANY (i.channels) AND o.state IN ('queued', 'unknown') AND o.name LIKE 'incident/%/' || i.id || '/%'),
	(SELECT count(*) FROM incidents e WHERE (e.kind, e.subject) = (i.kind, i.subject) AND e.ended_at > statement_timestamp() - $1::interval)
	FROM incidents i WHERE `

func scanTracked(row pgx.CollectableRow) (t incident.Tracked, err error) {
	var missing, told *time.Time
	var latest incident.Incident
	err = row.Scan(&t.ID, &t.Kind, &t.Subject, &t.Since, &t.Count, &t.Detail, &t.Channels, &missing, &latest, &told, &t.Unsent, &t.EarlierEnds)
	t.MissingSince, t.ToldAt = pg.UTC(missing), pg.UTC(told)
	if latest.Kind != "" { // release 0.7.0 wrote only the columns
		t.Incident = latest
	}
	return t, err
}

// OpenIncidents counts the incidents that were announced, and were still listed when a worker last looked.
func (s *Store) OpenIncidents(ctx context.Context) (n int, err error) {
	err = s.pool.QueryRow(durable.Unconfirmed(ctx), `SELECT count(*) FROM incidents WHERE ended_at IS NULL AND missing_since IS NULL`).Scan(&n)
	return n, pg.Classify(err)
}

// TrackedIncident reads an incident as its latest message describes it. It returns CodeNotFound a month after its end.
func (s *Store) TrackedIncident(ctx context.Context, id string) (incident.Tracked, error) {
	rows, _ := s.pool.Query(ctx, trackedSQL+`id = $2`, incident.FlappingWindow, id) // CollectExactlyOneRow returns the error
	t, err := pgx.CollectExactlyOneRow(rows, scanTracked)
	return t, pg.Classify(err)
}

// TrackIncidents records which incidents have begun or ended, and queues their Slack messages in the same transaction. Of
// several processes, only one gets each of them. channel is as for [incident.Track]. began also has the incidents that have grown.
func (s *Store) TrackIncidents(ctx context.Context, channel string) (began, ended []incident.Incident, err error) {
	if err := faults.CheckWaits(ctx, s.pool); err != nil {
		return nil, nil, err
	}
	changes, err := readChanges(durable.Unconfirmed(ctx), s.pool, &pgx.Batch{}, channel) // there are mostly none, so it takes no lock
	if err == nil && len(changes) > 0 {
		err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			lock := &pgx.Batch{}
			lock.Queue(`SELECT pg_advisory_xact_lock(hashtextextended('incidents', 0))`)
			if changes, err = readChanges(ctx, tx, lock, channel); err != nil {
				return err
			}
			return writeChanges(ctx, tx, changes)
		})
	}
	if err != nil {
		return nil, nil, pg.Classify(fmt.Errorf("track incidents: %w", err))
	}
	for _, c := range changes {
		if c.ID == "" || c.Grew {
			began = append(began, c.Incident)
		} else if c.Ended {
			ended = append(ended, c.Incident)
		}
	}
	return began, ended, nil
}

// batchSender is a pool or a transaction.
type batchSender interface {
	SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults
}

// readChanges compares the list with the tracked incidents, after the statements that b has.
func readChanges(ctx context.Context, from batchSender, b *pgx.Batch, channel string) ([]incident.Change, error) {
	var tracked []incident.Tracked
	var now time.Time
	found := queueList(b)
	b.Queue(trackedSQL+`ended_at IS NULL`, incident.FlappingWindow).Query(func(rows pgx.Rows) (err error) {
		tracked, err = pgx.CollectRows(rows, scanTracked)
		return err
	})
	b.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error { return row.Scan(&now) })
	if err := from.SendBatch(ctx, b).Close(); err != nil {
		return nil, err
	}
	list := found.list(func(r incident.Record) bool { return r.Tracks(now) })
	changes := incident.Track(tracked, list, channel, now)
	for n, c := range changes {
		changes[n] = c.WithEnding(found.upstreams[c.Subject])
	}
	return changes, nil
}

func writeChanges(ctx context.Context, tx pgx.Tx, changes []incident.Change) error {
	b := &pgx.Batch{}
	var posts []slackstate.Post
	for _, c := range changes {
		if c.ID == "" {
			c.ID = uuid.NewString()
		}
		b.Queue(`INSERT INTO incidents (id, kind, subject, since, count, detail, channels, missing_since, ended_at, latest, told_at)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, CASE WHEN $9 THEN clock_timestamp() END, $10, $11)
			ON CONFLICT (id) DO UPDATE SET channels = excluded.channels, missing_since = excluded.missing_since, ended_at = excluded.ended_at,
				latest = excluded.latest, told_at = excluded.told_at`,
			c.ID, c.Kind, c.Subject, c.Since, c.Count, c.Detail, pg.List(c.Channels), pg.Null(c.MissingSince), c.Ended,
			pg.MustJSON(c.Incident), pg.Null(c.ToldAt))
		for _, channel := range c.Tell {
			posts = append(posts, slackstate.Post{Name: c.PostName(channel), Kind: slackstate.PostAnnouncement, Destination: channel, Priority: postPriority})
		}
	}
	if err := slackstate.QueuePostsIn(b, posts); err != nil {
		return err
	}
	return tx.SendBatch(ctx, b).Close()
}
