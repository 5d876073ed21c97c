package jobs

import "context"

// redeliver continues the bulk redeliveries of callbacks. Their progress is in the database, so any process can do it.
func (r *Runner) redeliver(ctx context.Context) error {
	for ctx.Err() == nil {
		more, err := r.store.RecoverOn(ctx)
		if ctx.Err() == nil && (err != nil || !more) {
			return err
		}
	}
	return nil // out of time; the next run continues
}
