package service

import (
	"context"

	"countersign/api/actions/refusal"
	"countersign/approvals"
	"countersign/internal/slack/webapi"
	"countersign/jobs/directory"
)

// openDirectory builds and fills the cache of users, user groups and on-call schedules. client is nil without Slack.
func (s *Service) openDirectory(ctx context.Context, client *webapi.Client) (err error) {
	schedules := &onCallLookup{config: s.config.snapshot, now: s.cfg.Now}
	s.people, err = directory.New(directory.Config{
		Store: s.Store, Client: client, OnCall: schedules.onCall, Policy: s.config.snapshot, Now: s.cfg.Now, Logger: s.cfg.Log, Changed: s.peopleChanged,
	})
	if err != nil {
		return err
	}
	if err := s.Store.LoadRegister(ctx); err != nil {
		return err
	}
	if err := s.people.Load(ctx); err != nil {
		return err
	}
	s.people.Warm(ctx)
	return nil
}

// freshFor refreshes the users, groups, schedules and passkeys that a ticket's execution depends on.
func (s *Service) freshFor(ctx context.Context, t approvals.Ticket) error {
	_, err := s.people.FreshFor(ctx, t)
	return err
}

// onCallCheck returns the check that precedes a decision.
func (s *Service) onCallCheck() refusal.OnCallCheck {
	return s.people.FreshOnCall
}
