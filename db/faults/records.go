// Package faults stores what is known about the failures of each upstream. [incident.Record] decides what it means.
//
// An approved call commits its observation with its ticket, so the observations of all processes have one order. The observations of other calls
// are many, and matter less: a process keeps them in a [Memory]. Each second, a process applies both to the records.
package faults

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/internal/incident"
)

// Records has the record of each upstream that has ever failed.
type Records map[string]incident.Record

// Status is what a process reads every second.
type Status struct {
	// Active has the records that a success would change. Pending means that committed observations wait to be applied.
	Active  Records
	Pending bool
}

// StatusColumns selects the fields of a [Status].
const StatusColumns = `(SELECT jsonb_object_agg(upstream, data) FROM upstream_faults WHERE active), EXISTS (SELECT FROM upstream_signs)`

// QueueObservation queues the statement that stores the observation of an approved call. It stores an observation that is no failure only after
// a failure, so a healthy upstream costs no write.
func QueueObservation(queue func(sql string, args ...any) *pgx.QueuedQuery, o incident.Observation) {
	queue(`INSERT INTO upstream_signs (upstream, at, data) SELECT $1, $2, $3 WHERE $4
		OR EXISTS (SELECT FROM upstream_faults WHERE upstream = $1 AND active) OR EXISTS (SELECT FROM upstream_signs WHERE upstream = $1 AND data ? 'cause')`,
		o.Upstream, o.At, pg.MustJSON(o), o.Cause != "")
}

// recordsSQL takes what is older than a day for announced, because the table incidents does not keep its rows for ever.
const recordsSQL = `SELECT f.upstream, f.data, coalesce(i.announced, false), greatest(i.last_end, now() - interval '1 day') FROM upstream_faults f, LATERAL (
	SELECT bool_or(ended_at IS NULL) AS announced, max(ended_at) AS last_end FROM incidents
	WHERE subject = f.upstream AND kind IN ('` + string(incident.UpstreamFailing) + `', '` + string(incident.CredentialRejected) + `')) i`

// QueueRecords queues the query that fills records.
func QueueRecords(b *pgx.Batch, records Records) {
	b.Queue(recordsSQL).Query(func(rows pgx.Rows) error {
		for rows.Next() {
			var r incident.Record
			var name string
			var announced bool
			var lastEnd time.Time
			if err := rows.Scan(&name, &r, &announced, &lastEnd); err != nil {
				return err
			}
			r.Upstream, r.Announced = name, announced
			r.LastEnd = lastEnd
			records[name] = r
		}
		return rows.Err()
	})
}

// takeObservations deletes and returns the oldest observations. The limit bounds the work after an outage with a long queue.
const takeObservations = `DELETE FROM upstream_signs WHERE id IN (SELECT id FROM upstream_signs ORDER BY at LIMIT 10000) RETURNING upstream, at, data`

func scanObservation(row pgx.CollectableRow) (o incident.Observation, err error) {
	var upstream string
	var at time.Time
	err = row.Scan(&upstream, &at, &o)
	o.Upstream, o.At = upstream, at
	return o, err
}

// update applies the committed observations and those of this process to the records, then calls more, and stores what has changed.
// more may be nil.
func update(ctx context.Context, pool *pgxpool.Pool, own []incident.Observation, more func(context.Context, pgx.Tx, Records, time.Time) error) error {
	ctx = durable.Unconfirmed(ctx) // a failover loses the taking of the observations with their effect
	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		var observations []incident.Observation
		var now time.Time
		before, b := Records{}, &pgx.Batch{}
		b.Queue(`SELECT pg_advisory_xact_lock(hashtextextended('faults', 0))`)
		QueueRecords(b, before)
		b.Queue(takeObservations).Query(func(rows pgx.Rows) (err error) {
			observations, err = pgx.CollectRows(rows, scanObservation)
			return err
		})
		b.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error { return row.Scan(&now) })
		if err := tx.SendBatch(ctx, b).Close(); err != nil {
			return err
		}
		after := before.after(append(observations, own...), now)
		if more != nil {
			if err := more(ctx, tx, after, now); err != nil {
				return err
			}
		}
		b = &pgx.Batch{}
		for _, name := range after.changedSince(before) {
			b.Queue(`INSERT INTO upstream_faults (upstream, active, data) VALUES ($1, $2, $3)
				ON CONFLICT (upstream) DO UPDATE SET active = excluded.active, data = excluded.data`, name, after[name].Active(), pg.MustJSON(after[name]))
		}
		return tx.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return pg.Classify(fmt.Errorf("record the failures of upstreams: %w", err))
	}
	return nil
}

// after returns a copy with the observations applied, oldest first.
func (records Records) after(observations []incident.Observation, now time.Time) Records {
	out := Records{}
	maps.Copy(out, records)
	slices.SortStableFunc(observations, func(a, b incident.Observation) int { return a.At.Compare(b.At) })
	for _, o := range observations {
		r := out[o.Upstream]
		r.Upstream = o.Upstream
		out[o.Upstream] = r.After(o)
	}
	for name, r := range out {
		out[name] = r.At(now)
	}
	return out
}

func (records Records) changedSince(before Records) (names []string) {
	for name, r := range records {
		if pg.MustJSON(r) != pg.MustJSON(before[name]) {
			names = append(names, name)
		}
	}
	return names
}
