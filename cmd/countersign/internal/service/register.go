package service

import (
	"context"
	"log/slog"
	"time"

	"countersign/approvals/register"
	"countersign/policy"
)

// takeoverDelay is how long an outdated process waits before it writes the register. A process with the newer
// configuration may only be restarting, or have missed its heartbeats in an outage.
const takeoverDelay = HeartbeatInterval * 3 / 2

// registerWriter is this process's part in keeping the register of accounts.
type registerWriter struct {
	// due triggers a sync. busy is a lock whose wait a context can end; it guards the other fields.
	due, busy chan struct{}
	writer    register.Writer
	// notBefore is when the process may write again, after it was outdated.
	notBefore time.Time
	// seen is the register for which the open tickets were last checked.
	seen *register.Register
}

func newRegisterWriter() *registerWriter {
	return &registerWriter{due: make(chan struct{}, 1), busy: make(chan struct{}, 1)}
}

// startRegister prepares the first sync. A process that restarts with a file which an edit has replaced does not count as
// the newest. It writes the register only when no process has a later file.
func (s *Service) startRegister(ctx context.Context) {
	config := s.people.Known()
	view := config.Directory().Register
	if view.Superseded() {
		longAgo := time.Unix(-int64(len(view.Listings)), 0) // also before a process that has started like this, and written since
		s.register.writer = register.Writer{Process: s.id, Digest: config.AccountsDigest(), Since: longAgo}
	}
	if !view.Current() && !view.Stored().Began.IsZero() {
		s.logCost(ctx, config, view.Changes())
	}
}

// keepRegister follows and writes the register until ctx ends.
func (s *Service) keepRegister(ctx context.Context) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-s.register.due:
		}
		s.syncRegister(ctx, false)
	}
}

// peopleChanged is called when Slack's data or a link has changed who may decide. It does not block.
func (s *Service) peopleChanged() {
	select {
	case s.register.due <- struct{}{}:
	default: // a sync is already due
	}
	s.recheckTickets()
}

// freshPeople is [directory.Source.Fresh] with the current register. It first records an account that it has just found.
func (s *Service) freshPeople(ctx context.Context, users, groups []string) (*policy.Config, error) {
	if _, err := s.people.Fresh(ctx, users, groups); err != nil {
		return nil, err
	}
	if err := s.Store.RefreshRegister(ctx); err != nil {
		return nil, err
	}
	if s.people.Known().Directory().Register.Differs() {
		s.syncRegister(ctx, false)
	}
	return s.people.Known(), nil
}

// syncRegister reads the register, and writes what it lacks if this process has the newest configuration. report has the
// configuration reported in any case. After an error, the next call tries again.
func (s *Service) syncRegister(ctx context.Context, report bool) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	select {
	case s.register.busy <- struct{}{}:
		defer func() { <-s.register.busy }()
	case <-ctx.Done():
		return
	}
	err := s.Store.RefreshRegister(ctx)
	config := s.people.Known()
	pending := !config.Directory().Register.Recorded()
	if digest := config.AccountsDigest(); digest != s.register.writer.Digest {
		s.register.writer = register.Writer{Process: s.id, Digest: digest}
		s.register.notBefore = time.Time{}
		s.Store.Register().Outdated.Store(false)
	}
	if err == nil && (report || pending || s.register.writer.Since.IsZero()) {
		err = s.writeRegister(ctx, config.Directory().Register)
	}
	if s.Store.Register().Outdated.Load() {
		s.register.notBefore = s.cfg.Now().Add(takeoverDelay)
	}
	if err != nil && pending && report {
		s.cfg.Log.WarnContext(ctx, "cannot record the accounts of people; their submits and votes wait for that", slog.Any("error", err))
	}
	if stored := s.Store.Register().Load(); stored != s.register.seen {
		s.register.seen = stored
		s.recheckTickets()
	}
}

func (s *Service) writeRegister(ctx context.Context, view *register.View) error {
	outdated, err := s.Store.ReportAccounts(ctx, &s.register.writer)
	if err != nil {
		return err
	}
	if before := s.Store.Register().Outdated.Swap(outdated); outdated && !before && view.Differs() {
		s.cfg.Log.WarnContext(ctx, "another process has a newer configuration of people; this one cannot act for those people until it has that file")
	}
	if outdated || view.Recorded() || s.cfg.Now().Before(s.register.notBefore) {
		return nil
	}
	if err := s.Store.RecordAccounts(ctx, s.register.writer, view); err != nil {
		return err
	}
	if view.Stored().Unreadable && !s.Store.Register().Load().Unreadable {
		s.cfg.Log.ErrorContext(ctx, "the register of accounts could not be read, so every name starts afresh; find out who changed the table account_register")
	}
	return nil
}
