package execution

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"countersign/db/durable"
	"countersign/db/riversql"
	"countersign/db/tickets"
	"countersign/internal/deadline"
)

const (
	// pendingTimeout bounds the statement that reads the pending work.
	pendingTimeout = 5 * time.Second
	// pendingSharedFor is how long its result is shared at most. That covers the time between two polls for jobs.
	pendingSharedFor = 600 * time.Millisecond
)

// PendingWork says which of a worker's loops have anything to do, so that an idle worker needs no other query. It only says
// where to look, so it may be lost in a failover. Each condition may be wider than the queries of its loop, but never narrower.
type PendingWork struct {
	// Queues are the queues that have a due job.
	Queues []string
	// NextTimer is how long it takes until the next timer of a ticket is due, up to a day. It is negative for a late one.
	NextTimer time.Duration
	// InProgress means that a call, a callback or a job is due or claimed. The sweep repairs nothing else.
	InProgress bool
	// SlackMessages means that a post, a card update or a Home tab is pending.
	SlackMessages bool
	// SlackRequests means that a stored request from Slack is unfinished.
	SlackRequests bool
	// Endpoints means that a callback endpoint may need a challenge or an alert.
	Endpoints bool
	// Redeliveries means that a bulk redelivery is unfinished.
	Redeliveries bool
	// Grants means that a standing approval, a run or a call of a run has not ended.
	Grants bool
	// Configs has the configuration digests of the running processes.
	Configs string
	// Heartbeats has the latest heartbeat of each worker.
	Heartbeats []Beat

	readAt time.Time
}

// Age is how long ago the work was read.
func (w PendingWork) Age() time.Duration { return time.Since(w.readAt) } //nolint:forbidigo // compared with tickers

// TimerDue reports whether a ticket's timer has become due.
func (w PendingWork) TimerDue() bool { return w.NextTimer <= w.Age() }

// pendingCache lets the loops of a process share one statement.
type pendingCache struct {
	mu   sync.Mutex
	work PendingWork
	err  error
}

// PendingWork returns the pending work. It asks the database unless the last result is younger than maxAge.
// After an error, a loop must assume that it has work.
func (s *Store) PendingWork(ctx context.Context, maxAge time.Duration) (PendingWork, error) {
	last := &s.pending
	last.mu.Lock()
	defer last.mu.Unlock()
	if last.work.Age() < min(maxAge, pendingSharedFor) {
		return last.work, last.err
	}
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(pendingTimeout))
	defer cancel()
	work, err := s.readPendingWork(ctx)
	work.readAt = time.Now() //nolint:forbidigo // an age that is compared with tickers
	if !errors.Is(err, context.Canceled) {
		last.work, last.err = work, err
	}
	return work, err
}

// inProgress leaves out the approved tickets that wait for their not_before time, for a request or for their run's
// start. They may wait for days, and their timers end that wait.
const inProgress = `EXISTS (SELECT FROM tickets WHERE claimed_by IS NOT NULL)
	OR ` + riversql.JobsInProgress + `
	OR EXISTS (SELECT FROM lane_waiting)
	OR EXISTS (SELECT FROM call_delays WHERE announce_at IS NOT NULL)
	OR EXISTS (SELECT FROM deliveries WHERE claimed_by IS NOT NULL)
	OR EXISTS (SELECT FROM deliveries WHERE state = 'pending' AND next_attempt_at <= statement_timestamp())
	OR EXISTS (SELECT FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE t.state IN ('approved', 'executing')
		AND (t.state = 'approved' AND (c.plan ?| '{on_repeat,run}' OR c.not_before > statement_timestamp())) IS NOT TRUE)`

const slackMessages = `EXISTS (SELECT FROM slack_outbox WHERE state IN ('queued', 'unknown'))
	OR EXISTS (SELECT FROM slack_outbox WHERE state = 'sending')
	OR EXISTS (SELECT FROM cards WHERE desired > shown AND ts <> '')
	OR EXISTS (SELECT FROM card_copies WHERE desired > shown)
	OR EXISTS (SELECT FROM slack_homes WHERE dirty_at IS NOT NULL)`

const workSQL = `SELECT ARRAY(` + riversql.QueuesWithDueJobs + `),
	least((SELECT min(wake_at) FROM tickets) - statement_timestamp(), interval '24 hours'),
	` + inProgress + `,
	` + slackMessages + `,
	EXISTS (SELECT FROM slack_inbound WHERE state = 'received'),
	EXISTS (SELECT FROM callback_endpoints WHERE verification = 'unverified' AND verify_due_at <= statement_timestamp() + interval '1 second'
		OR dead_letter_at IS NOT NULL OR disabled_at > coalesce(alerted_at, '-infinity')),
	EXISTS (SELECT FROM recoveries WHERE finished_at IS NULL),
	EXISTS (SELECT FROM tickets t WHERE ` + tickets.UnendedGrant + `) OR EXISTS (SELECT FROM run_calls WHERE NOT shown),
	(SELECT coalesce(string_agg(DISTINCT config, ' ' ORDER BY config), '') FROM processes WHERE seen_at > statement_timestamp() - $1::interval),
	(SELECT json_agg(json_build_object('worker', id, 'at', heartbeat_at,
		'age', (1e9 * least(greatest(extract(epoch FROM clock_timestamp() - heartbeat_at), 0), 86400))::bigint)) FROM workers)`

func (s *Store) readPendingWork(ctx context.Context) (w PendingWork, err error) {
	err = s.shared.QueryRow(durable.Unconfirmed(ctx), workSQL, ProcessSeen).Scan(&w.Queues, &w.NextTimer, &w.InProgress,
		&w.SlackMessages, &w.SlackRequests, &w.Endpoints, &w.Redeliveries, &w.Grants, &w.Configs, &w.Heartbeats)
	if err != nil {
		return PendingWork{}, fmt.Errorf("look for pending work: %w", err)
	}
	return w, nil
}
