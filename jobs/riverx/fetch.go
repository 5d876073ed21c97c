package riverx

import (
	"context"

	"github.com/riverqueue/river/riverdriver"
)

// executor skips the fetches that would find nothing. River polls each queue with a statement of its own.
//
// River's polls cannot simply be turned off. Its listener waits up to a minute before it reconnects, and no notification
// arrives meanwhile, not even a local one.
type executor struct {
	riverdriver.Executor
	local *LocalNotifier
}

func (d driver) GetExecutor() riverdriver.Executor { return executor{d.Driver.GetExecutor(), d.local} }

// JobGetAvailable fetches jobs, unless the queue was empty and nothing has woken it since.
func (e executor) JobGetAvailable(ctx context.Context, params *riverdriver.JobGetAvailableParams) (*riverdriver.JobGetAvailableResult, error) {
	if _, drained := e.local.drained.LoadOrStore(params.Queue, true); drained && e.local.listening.Load() {
		return &riverdriver.JobGetAvailableResult{}, nil
	}
	result, err := e.Executor.JobGetAvailable(ctx, params)
	if err != nil || len(result.Jobs) >= params.MaxToLock {
		e.local.drained.Delete(params.Queue)
	}
	return result, err
}
