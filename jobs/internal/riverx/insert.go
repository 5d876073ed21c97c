package riverx

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/riverqueue/river"

	"countersign/internal/postgres/riversql"
)

// Insert is a statement that inserts jobs. River's own insert takes two round trips and returns every column. This
// statement can share a round trip with other writes.
type Insert struct {
	SQL  string
	Args []any
	// Available lists the queues that get a job which is due at once.
	Available []string
}

// NewInsert builds the statement. Of a job's options, it supports only Queue, MaxAttempts, Priority and ScheduledAt.
// announce is called for each available queue, and reports whether to send a NOTIFY for it.
func NewInsert(jobs []river.InsertManyParams, announce func(queue string) bool) (Insert, error) {
	var (
		kinds, queues, encoded, available, announced []string
		attempts, priorities                         []int
		due                                          []*time.Time
	)
	for _, job := range jobs {
		args, err := json.Marshal(job.Args)
		if err != nil {
			return Insert{}, fmt.Errorf("encode a %s job: %w", job.Args.Kind(), err)
		}
		opts := optionsOf(job)
		kinds, queues, encoded = append(kinds, job.Args.Kind()), append(queues, opts.Queue), append(encoded, string(args))
		attempts, priorities = append(attempts, opts.MaxAttempts), append(priorities, opts.Priority)
		if !opts.ScheduledAt.IsZero() {
			due = append(due, &opts.ScheduledAt)
			continue
		}
		due = append(due, nil)
		if !slices.Contains(available, opts.Queue) {
			available = append(available, opts.Queue)
			if announce(opts.Queue) {
				announced = append(announced, opts.Queue)
			}
		}
	}
	return Insert{SQL: riversql.InsertJobs, Args: []any{kinds, queues, encoded, attempts, priorities, due, announced}, Available: available}, nil
}

// optionsOf returns a job's own options, completed by those of its kind and then by River's defaults.
func optionsOf(job river.InsertManyParams) river.InsertOpts {
	var own, kind river.InsertOpts
	if job.InsertOpts != nil {
		own = *job.InsertOpts
	}
	if args, ok := job.Args.(river.JobArgsWithInsertOpts); ok {
		kind = args.InsertOpts()
	}
	return river.InsertOpts{
		Queue:       cmp.Or(own.Queue, kind.Queue, river.QueueDefault),
		MaxAttempts: cmp.Or(own.MaxAttempts, kind.MaxAttempts, river.MaxAttemptsDefault),
		Priority:    cmp.Or(own.Priority, kind.Priority, river.PriorityDefault),
		ScheduledAt: own.ScheduledAt,
	}
}
