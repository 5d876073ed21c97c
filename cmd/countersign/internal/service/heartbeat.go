package service

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/db/slackstate"
	"countersign/internal/incident"
	"countersign/policy"
)

// HeartbeatInterval fits three heartbeats into the time for which a process counts as running.
const HeartbeatInterval = execution.ProcessSeen / 3

// runHeartbeat periodically records that this process is running, and with which configuration, until ctx ends.
func (s *Service) runHeartbeat(ctx context.Context) {
	t := time.NewTicker(HeartbeatInterval)
	defer t.Stop()
	poll := time.NewTicker(time.Second)
	defer poll.Stop()
	hold := s.Store.Hold()
	for {
		select {
		case <-ctx.Done():
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
			defer cancel()
			_ = s.Store.SaveKeyUses(ctx) // after an error, the uses of the last seconds are lost
			if !s.config.versions.written() {
				return // another process records the stop when the entry has expired
			}
			if err := s.Store.ForgetProcess(ctx, s.id); err != nil {
				s.cfg.Log.DebugContext(ctx, "cannot unregister this process; its entry will expire", slog.Any("error", err))
			}
			return
		case <-t.C:
		case <-s.heartbeatDue:
		case <-poll.C:
			before := hold
			hold = s.Store.Hold()
			restored := hold != before && hold == approvals.HoldLog // that ends the lost time of the history
			if !restored && slices.EqualFunc(s.ownIncidents(), s.reported, incident.Incident.Same) {
				continue
			}
		}
		s.heartbeat(ctx, false)
	}
}

// requestHeartbeat has a heartbeat written soon. It does not block.
func (s *Service) requestHeartbeat() {
	select {
	case s.heartbeatDue <- struct{}{}:
	default: // one is already due
	}
}

// reportSocket records this worker's Socket Mode connections, for the console and for doctor.
func (s *Service) reportSocket(ctx context.Context) error {
	report := slackstate.SocketReport{Open: s.slack.socket.Open()}
	if err := s.slack.socket.Problem(); err != nil {
		report.Problem = err.Error()
	}
	if err := s.Store.ReportSockets(ctx, s.id, report, execution.ProcessSeen); err != nil || report.Open == 0 {
		return err
	}
	return s.Store.ReportSocket(ctx, execution.ProcessSeen)
}

// recordUpstreams tells the store which earlier upstream settings are compatible with config. A failure is retried with
// the next heartbeat.
func (s *Service) recordUpstreams(ctx context.Context, config *policy.Config) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if err := s.Store.RecordUpstreams(ctx, config.Upstreams); err != nil && ctx.Err() == nil {
		s.cfg.Log.WarnContext(ctx, "cannot record the upstream settings; trying again", slog.Any("error", err))
	}
}

// reportProcess writes this process's heartbeat, and then its queued events. So each version in the history has a
// heartbeat that tells when its process was last seen.
func (s *Service) reportProcess(ctx context.Context, starting bool) error {
	defer s.config.versions.flush(ctx)
	if !starting {
		changed, err := s.config.versions.confirm(ctx)
		if err != nil {
			return err
		}
		if changed {
			s.people.PolicyChanged() // the database may also have lost the members of groups
		}
	}
	return s.Store.ReportProcess(ctx, execution.Process{
		ID: s.id, Host: thisProcess().Name, PID: os.Getpid(), Version: s.cfg.Version, Works: s.cfg.Workers, Config: s.config.snapshot().Digest,
	})
}

func (s *Service) heartbeat(ctx context.Context, starting bool) {
	s.recordUpstreams(ctx, s.config.snapshot())
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	s.checkSwitch(ctx)
	s.checkLog(ctx)
	s.reported = s.ownIncidents()
	if s.slack != nil { // first, so that slack check never takes a running process for one without Slack
		_ = s.Store.ReportChecker(ctx, s.id, 2*execution.ProcessSeen) // the next write reports a failure of the database
	}
	err := s.reportProcess(ctx, starting)
	if err == nil {
		s.syncRegister(ctx, true)
		err = s.Store.ReportIncidents(ctx, s.id, s.reported)
	}
	if err == nil && s.slack != nil && s.slack.socket != nil && s.cfg.Workers {
		err = s.reportSocket(ctx)
	}
	if err == nil {
		err = s.Store.SaveKeyUses(ctx)
	}
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.WarnContext(ctx, "cannot write the process heartbeat", slog.Any("error", err))
	}
}
