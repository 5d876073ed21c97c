package service

import (
	"context"
	"log/slog"
	"time"

	"countersign/approvals/register"
	"countersign/cmd/countersign/internal/editcost"
	"countersign/internal/deadline"
	"countersign/policy"
)

// countTimeout bounds how long a reload waits for the count of the tickets that it affects.
const countTimeout = time.Second

// prepareReload runs before a configuration takes effect. Afterwards, the tickets that it ends could not be counted.
func (s *Service) prepareReload(ctx context.Context, next *policy.Config) {
	s.recordUpstreams(ctx, next)
	before := s.people.Known()
	s.logUnique(ctx, before.Settings(nil), next)
	if before.AccountsDigest() == next.AccountsDigest() {
		return
	}
	next = s.people.WithFacts(next)

	// Another process may have recorded the edit already, so it is compared with this process's own configuration.
	own := before.Directory().Register.Record(s.Store.Now())
	s.logCost(ctx, next, next.Directory().Register.On(&own).Changes())
}

// uniqueTimeout bounds the count of the tickets that the rules with unique miss.
const uniqueTimeout = time.Minute

// logUniqueAtStart compares the configuration with the one that was loaded last. Call it before this one is recorded.
func (s *Service) logUniqueAtStart(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	before, _ := editcost.SettingsInForce(bounded, s.Store.ConfigHistory()) // after an error, every rule counts as new
	s.logUnique(ctx, before, s.config.snapshot())
}

// logUnique logs what the rules with unique do not cover. It counts in the background, so that no rule waits for that.
func (s *Service) logUnique(ctx context.Context, before []byte, next *policy.Config) {
	s.counting.Go(func() {
		bounded, cancel := context.WithTimeout(ctx, deadline.Of(uniqueTimeout))
		defer cancel()
		for _, w := range editcost.Unique(bounded, s.Store, before, next) {
			s.cfg.Log.WarnContext(ctx, "the new configuration changes a rule with unique", slog.String("change", w.What), slog.String("advice", w.Do))
		}
	})
}

func (s *Service) logCost(ctx context.Context, next *policy.Config, changes register.Changes) {
	for _, w := range editcost.Renames(changes) {
		s.cfg.Log.WarnContext(ctx, "the new configuration changes who has a name", slog.String("change", w.What))
	}

	bounded, cancel := context.WithTimeout(ctx, deadline.Of(countTimeout))
	defer cancel()
	cost, err := editcost.Count(bounded, s.Store, next)
	if cost != (editcost.Tickets{}) {
		s.cfg.Log.WarnContext(ctx, "the new configuration affects waiting tickets", slog.Int("ended", cost.Ended+cost.Stranded),
			slog.Int("stalled", cost.Stalled+cost.Orphaned), slog.Int("lose_an_approval", cost.Lapsed), slog.Int("denied_by_the_rules", cost.Denied),
			slog.Int("standing_approvals_and_runs_ended", cost.Grants))
	}
	if err != nil {
		s.cfg.Log.WarnContext(ctx, "cannot count all the tickets that the new configuration affects", slog.Any("error", err))
	}
}
