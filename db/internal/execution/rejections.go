package execution

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/internal/pg"
	"countersign/internal/postgres/durable"
)

// The table upstream_rejections has the 401s of each upstream since its last other response. Only a 401 is written at once.
// A process remembers its other responses, and deletes the older 401s when its status shows any.

// RejectionsSQL selects the upstreams that have rows, with the time of the first. rejects means that the credential is at fault.
const RejectionsSQL = `SELECT upstream, min(first_at) AS since, bool_or(source = '') OR count(*) > 1 AS rejects FROM upstream_rejections GROUP BY upstream`

// rejecting is a row of RejectionsSQL.
type rejecting struct {
	Upstream string
	Since    time.Time
	Rejects  bool
}

// Rejection is a call that an upstream has answered with 401.
type Rejection struct {
	Upstream, Path string
	// Conclusive means that this response is enough to show that the credential is at fault. Otherwise it takes two paths.
	Conclusive bool
	// At is when the call began, by [Store.Now].
	At time.Time
}

// lastResponses has the start of this process's latest call that got a response other than 401, by upstream.
type lastResponses struct {
	mu sync.Mutex
	at map[string]time.Time
}

func (r *lastResponses) of(upstream string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.at[upstream]
}

// NoteResponse records that an upstream has given a response other than 401, to a call that began at the given time. It
// does not query the database.
func (s *Store) NoteResponse(upstream string, at time.Time) {
	r := &s.responses
	r.mu.Lock()
	defer r.mu.Unlock()
	if at.After(r.at[upstream]) {
		r.at[upstream] = at
	}
}

// NoteRejection records a 401. It keeps two paths of an upstream at most.
func (s *Store) NoteRejection(ctx context.Context, r Rejection) error {
	var source string
	if !r.Conclusive {
		source = fmt.Sprintf("%x", sha256.Sum256([]byte(r.Path)))
	}
	b := &pgx.Batch{}
	b.Queue(`INSERT INTO upstream_rejections AS r (upstream, source, first_at, last_at) SELECT $1, $2, $3, $3
		WHERE $2 = '' OR (SELECT count(*) FROM upstream_rejections WHERE upstream = $1 AND source <> $2 AND last_at > $4) < 2
		ON CONFLICT (upstream, source) DO UPDATE SET last_at = greatest(r.last_at, excluded.last_at)`, r.Upstream, source, r.At, s.responses.of(r.Upstream))
	s.queueForgetRejections(b, r.Upstream)
	return pg.Classify(s.pool.SendBatch(durable.Unconfirmed(ctx), b).Close())
}

// queueForgetRejections forgets the 401s from before this process's last other response. It skips the rows that another
// process is writing, and its next status finds them again.
func (s *Store) queueForgetRejections(b *pgx.Batch, upstream string) {
	const older = `ctid = ANY (ARRAY(SELECT ctid FROM upstream_rejections WHERE upstream = $1 AND first_at < $2 FOR UPDATE SKIP LOCKED))`
	b.Queue(`DELETE FROM upstream_rejections WHERE last_at < $2 AND `+older, upstream, s.responses.of(upstream))
	b.Queue(`UPDATE upstream_rejections SET first_at = last_at WHERE `+older, upstream, s.responses.of(upstream))
}

// forgetRejections forgets those of the 401s that another response has followed.
func (s *Store) forgetRejections(ctx context.Context, all []rejecting) (err error) {
	for _, r := range all {
		if s.responses.of(r.Upstream).After(r.Since) {
			b := &pgx.Batch{}
			s.queueForgetRejections(b, r.Upstream)
			err = errors.Join(err, s.pool.SendBatch(durable.Unconfirmed(ctx), b).Close())
		}
	}
	return err
}

// forgetRemovedUpstreams deletes the 401s of the upstreams that are not in $1, unless a process has another configuration
// than $2.
const forgetRemovedUpstreams = `DELETE FROM upstream_rejections WHERE upstream <> ALL ($1::text[])
	AND NOT EXISTS (SELECT FROM processes WHERE config <> $2 AND seen_at > clock_timestamp() - $3::interval)`

// Rejecting lists the upstreams that reject their credential, sorted. The value is cached for up to a second.
func (s *Store) Rejecting() (upstreams []string) {
	for _, r := range s.currentStatus().rejections {
		if r.Rejects {
			upstreams = append(upstreams, r.Upstream)
		}
	}
	slices.Sort(upstreams)
	return upstreams
}

// OpenAt lists up to n open tickets whose cards depend on these upstreams, oldest first. They include the runs.
func (s *Store) OpenAt(ctx context.Context, upstreams []string, n int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `SELECT t.id FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE t.state IN ('pending', 'needs_info') AND (c.upstream = ANY($1) OR `+isRun+`) ORDER BY t.id LIMIT $2`, upstreams, n)
}
