package directory

import (
	"context"
	"fmt"
	"time"
)

// lookupTimeout bounds one lookup in Slack.
const lookupTimeout = 10 * time.Second

// shared runs lookup once for all concurrent callers with the same name. lookup must put its result in a cache. It
// keeps running when ctx ends, so that one caller cannot cancel it for the others.
func (s *Source) shared(ctx context.Context, name string, lookup func(context.Context) error) error {
	done := make(chan error, 1)
	s.running.Go(func() {
		_, err, _ := s.lookups.Do(name, func() (any, error) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
			defer cancel()
			return nil, lookup(ctx)
		})
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("wait for the lookup: %w", ctx.Err())
	}
}
