package service

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"countersign/internal/deadline"
)

// requestHeadStart is how long requests may start calls in a process that is stopping. A request can last as long as
// the drain, and a call that started late would be cut off with an unknown outcome.
const requestHeadStart = 5 * time.Second

// finishWork waits for the running requests and jobs until ctx ends.
func (s *Service) finishWork(ctx context.Context) error {
	var requests, jobs error
	var serving sync.WaitGroup
	headStart, served := context.WithTimeout(ctx, deadline.Of(requestHeadStart))
	serving.Go(func() {
		defer served()
		if err := s.http.Shutdown(ctx); err != nil {
			requests = fmt.Errorf("requests did not finish within server.drain: %w", err)
		}
	})
	<-headStart.Done()
	if s.cfg.Workers {
		if err := s.runner.Stop(ctx); err != nil {
			jobs = fmt.Errorf("jobs did not finish within server.drain: %w", err)
		}
	}
	serving.Wait()
	return errors.Join(requests, jobs)
}
