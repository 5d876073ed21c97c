package directory

import (
	"context"

	"countersign/approvals"
)

// loadAbsences loads the absences that people have entered.
func (s *Source) loadAbsences(ctx context.Context) error {
	read := s.cache.absenceReads.Add(1)
	stored, err := s.absences.Read(ctx, s.store.Absences)
	if err != nil {
		return err
	}
	absences := make(map[string]approvals.Absence, len(stored))
	for account, dates := range stored {
		absences[account] = dates.Absence()
	}
	before := s.Policy()
	if s.cache.setAbsences(absences, read) && s.Policy() != before {
		s.c.Changed()
	}
	return nil
}

// freshAbsences loads the absences before a vote, because another process may have just stored one. Without delegates, they
// change no one's place.
func (s *Source) freshAbsences(ctx context.Context) error {
	if len(s.c.Policy().Delegates) == 0 || s.onlyPagerDuty() {
		return nil
	}
	return s.loadAbsences(ctx)
}
