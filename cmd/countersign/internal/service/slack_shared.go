package service

import (
	"context"
	"log/slog"
)

// SharedAppEffect and SharedAppAdvice describe a Slack app that two installations use.
const (
	SharedAppEffect = "Slack counts more connections than this service has, and gives them some of the approvers' clicks: " +
		"another installation is connected to this Slack app, or Slack has not noticed yet that earlier connections are dead"
	SharedAppAdvice = "stop the other installation or give it its own app; if there is none, wait a few minutes"
)

// maxSocketsPerWorker is what a worker process has open while it replaces both of its connections.
const maxSocketsPerWorker = 4

// checkAppShared reports another installation on the same Slack app. others is how many of the app's Socket Mode
// connections are not this process's.
func (s *Service) checkAppShared(ctx context.Context, others int) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	processes, err := s.Store.Processes(ctx)
	if err == nil {
		for _, p := range processes {
			if p.Works && p.ID != s.id {
				others -= maxSocketsPerWorker
			}
		}
		if others > 0 {
			s.cfg.Log.ErrorContext(ctx, SharedAppEffect+"; "+SharedAppAdvice, slog.Int("foreign_connections", others))
		}
		err = s.Store.ReportSharedApp(ctx, others > 0)
	}
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.WarnContext(ctx, "cannot check whether another installation uses the Slack app", slog.Any("error", err))
	}
}
