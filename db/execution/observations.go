package execution

import (
	"context"
	"time"

	"countersign/db/pg"
	"countersign/internal/incident"
)

// Observe remembers what an attempt has shown about its upstream. It does not query the database. The observation of an approved
// call goes to [Store.EndAttempt] instead.
func (s *Store) Observe(seen incident.Observation) { s.observations.Note(seen) }

// flushObservations applies the observations of this process, and those that tickets have committed.
func (s *Store) flushObservations(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return s.observations.Flush(ctx, s.pool, s.currentStatus().faults, s.Now())
}

// NoteResponse is [Store.Observe] for a response that is no failure, to a call that began at the given time.
func (s *Store) NoteResponse(upstream string, at time.Time) {
	s.Observe(incident.Observation{Upstream: upstream, Began: at, At: at})
}

// forgetRemovedUpstreams deletes the records of the upstreams that are not in $1, unless a process has another configuration
// than $2.
const forgetRemovedUpstreams = `DELETE FROM upstream_faults WHERE upstream <> ALL ($1::text[])
	AND NOT EXISTS (SELECT FROM processes WHERE config <> $2 AND seen_at > clock_timestamp() - $3::interval)`

// RejectedSince has the upstreams that reject their credential, with the time of the first rejection. The value is cached
// for up to a second.
func (s *Store) RejectedSince() map[string]time.Time {
	since := make(map[string]time.Time)
	for name, r := range s.currentStatus().faults.Active {
		if r.Open && r.Incident.Kind == incident.CredentialRejected {
			since[name] = r.Incident.RejectedAt
		}
	}
	return since
}

// OpenAt lists up to n open tickets whose cards depend on these upstreams, oldest first. They include the runs.
func (s *Store) OpenAt(ctx context.Context, upstreams []string, n int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `SELECT t.id FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE t.state IN ('pending', 'needs_info') AND (c.upstream = ANY($1) OR `+isRun+`) ORDER BY t.id LIMIT $2`, upstreams, n)
}
