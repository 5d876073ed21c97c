// Package riversql has all SQL on River's tables, which River may change in any release. Its test runs each statement
// against River itself. Run it after every upgrade of River.
//
// Each statement is here because River's client cannot do the same, or cannot do it within a query of ours.
package riversql

// JobTable is the table of jobs, for checks of privileges.
const JobTable = "river_job"

// InsertTopic is the topic on which River announces new jobs.
const InsertTopic = "river_insert"

// InsertJobs is a bulk statement with the fields JobFields. It inserts jobs, and announces the queues of those with announce.
// River's client needs a round trip for each of the two.
const (
	InsertJobs = `INSERT INTO river_job (kind, args, queue, priority, max_attempts, scheduled_at, state)
		SELECT kind, args, queue, priority, max_attempts, coalesce(at, now()), CASE WHEN at IS NULL THEN 'available' ELSE 'scheduled' END::river_job_state
		FROM $rows WHERE NOT announce OR pg_notify(current_schema() || '.` + InsertTopic + `', json_build_object('queue', queue)::text) IS NOT NULL`
	JobFields = `kind text, args jsonb, queue text, priority smallint, max_attempts smallint, at timestamptz, announce boolean`
)

// These statements return running jobs to the queue. JobRetry ignores running jobs, and River's own rescuer waits for
// longer than the job timeout.
const (
	// requeue makes a job available again, or discards it after its last attempt.
	requeue = `scheduled_at = clock_timestamp(), state = CASE WHEN attempt < max_attempts THEN 'available' ELSE 'discarded' END::river_job_state,
		finalized_at = CASE WHEN attempt >= max_attempts THEN clock_timestamp() END`
	// takenBy selects the running jobs that worker $1 took more than $2 ago.
	takenBy = `state = 'running' AND attempted_by[array_upper(attempted_by, 1)] = $1 AND attempted_at < clock_timestamp() - $2::interval`

	// RescueJobs requeues the jobs whose worker is gone, and those of the kinds $2 that have run for more than $1.
	RescueJobs = `UPDATE river_job j SET ` + requeue + `
		WHERE j.state = 'running' AND ((j.kind = ANY($2) AND j.attempted_at < clock_timestamp() - $1::interval) OR NOT EXISTS (
			SELECT 1 FROM workers w WHERE w.id = j.attempted_by[array_upper(j.attempted_by, 1)]))`
	// StrayJobs lists the ids of the running jobs that worker $1 took more than $2 ago.
	StrayJobs = `SELECT id FROM river_job WHERE ` + takenBy
	// ReturnJobs requeues those of the stray jobs whose ids are in $3.
	ReturnJobs = `UPDATE river_job SET ` + requeue + ` WHERE id = ANY($3) AND ` + takenBy
)

// PromoteJobs gives normal priority to at most $3 jobs of queue $1 that have waited for more than $2.
const PromoteJobs = `UPDATE river_job SET priority = 1, scheduled_at = clock_timestamp() WHERE id IN (
	SELECT id FROM river_job WHERE state = 'available' AND queue = $1 AND priority > 1 AND scheduled_at < clock_timestamp() - $2::interval
	ORDER BY priority, scheduled_at, id LIMIT $3 FOR UPDATE SKIP LOCKED)`

// TicketsWithExecuteJob lists the tickets whose execute job is running or will run soon. Such a job is never scheduled
// more than minutes ahead, unless River runs in a process whose clock is fast, so later jobs are left out.
const TicketsWithExecuteJob = `SELECT args->>'ticket_id' FROM river_job
	WHERE queue = 'execute' AND state IN ('available', 'scheduled', 'retryable', 'running') AND scheduled_at < clock_timestamp() + interval '5 minutes'`

// These find out whether workers have anything to do.
const (
	// QueuesWithDueJobs lists the queues from which River would fetch a job. It does not read through a backlog.
	QueuesWithDueJobs = `WITH RECURSIVE queues (q) AS (
			SELECT min(queue) FROM river_job WHERE state = 'available'
			UNION ALL SELECT (SELECT min(queue) FROM river_job WHERE state = 'available' AND queue > q) FROM queues WHERE q IS NOT NULL)
		SELECT q FROM queues WHERE EXISTS (SELECT FROM river_job WHERE state = 'available' AND queue = q AND scheduled_at <= statement_timestamp() OFFSET 0)`
	// JobsInProgress is the condition that a job is running, is available, or is due but has not been made available.
	JobsInProgress = `EXISTS (SELECT FROM river_job WHERE state IN ('available', 'running'))
		OR EXISTS (SELECT FROM river_job WHERE state IN ('scheduled', 'retryable')
			AND least(scheduled_at, (metadata->>'due_at')::timestamptz) < statement_timestamp())`
)

// These statements serve the kill switch, which pauses the execute queue.
const (
	// EnsureQueue creates queue $1, so that it can be paused before any worker has started.
	EnsureQueue = `INSERT INTO river_queue (name, updated_at) VALUES ($1, now()) ON CONFLICT DO NOTHING`
	// ExecutePaused is a condition. A transaction that evaluates it keeps a lock on QueueTable until it ends.
	ExecutePaused = `EXISTS (` + ExecutePausedAt + `)`
	// ExecutePausedAt selects since when that queue is paused, or no row.
	ExecutePausedAt = `SELECT paused_at FROM river_queue WHERE name = 'execute' AND paused_at IS NOT NULL`
	// QueueTable is the table of queues.
	QueueTable = "river_queue"
)

// These queries serve metrics and checks. Counts stop at 50,000, so that they stay cheap.
const (
	// Backlog returns the name, the number of due jobs and the longest wait of each queue in $1.
	Backlog = `SELECT k.kind, count(j.scheduled_at), coalesce(clock_timestamp() - min(j.scheduled_at), '0')
		FROM unnest($1::text[]) AS k(kind) LEFT JOIN LATERAL (
			SELECT scheduled_at FROM river_job WHERE state = 'available' AND queue = k.kind AND scheduled_at <= clock_timestamp() LIMIT 50000) j ON true
		GROUP BY k.kind`
	// CountDiscarded counts the jobs that failed their last attempt.
	CountDiscarded = `SELECT count(*) FROM (SELECT FROM river_job WHERE state = 'discarded' AND finalized_at IS NOT NULL LIMIT 50000) j`
	// Leader returns the id of River's leader, or no row.
	Leader = `SELECT leader_id FROM river_leader WHERE expires_at > clock_timestamp()`
	// JobTexts returns the id of each job, and its arguments and errors as one text.
	JobTexts = `SELECT id, args::text || coalesce(array_to_string(errors, ' '), '') FROM river_job`
)
