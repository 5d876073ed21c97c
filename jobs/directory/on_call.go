package directory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/policy"
)

// onCallAge is how long before a decision its PagerDuty data may have been requested. It is far below MaxAge, because no
// event reports a change of shift. It lets a burst of decisions share one request.
const onCallAge = time.Second

// FreshOnCall fetches the PagerDuty schedules that a ticket asks, and returns the configuration with the result. person
// is about to decide, or is "". For a person, it also reads the entered absences from the database.
//
// If PagerDuty fails, it returns an error, unless neither that person nor an earlier approver depends on the schedule.
// An outage therefore does not block the approvers of other groups.
func (s *Source) FreshOnCall(ctx context.Context, t approvals.Ticket, person string) (*policy.Config, error) {
	if person != "" {
		if err := s.freshAbsences(ctx); err != nil {
			return nil, err
		}
	}
	config := s.Known()
	if len(config.Schedules()) == 0 || person == "" && len(approvalsOf(t)) == 0 {
		return config, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.c.ClaimBudget)
	defer cancel()
	asked := slices.Concat(t.Plan.Asks(), config.AtSend(t, s.c.Now()).Asks())
	slices.Sort(asked)
	asked = slices.Compact(asked)
	errs := make([]error, len(asked))
	var calls sync.WaitGroup
	for i, name := range asked {
		if schedule, ok := extid.Schedule(config.Directory().Live[name]); ok {
			calls.Go(func() { errs[i] = s.freshSchedule(ctx, schedule) })
		}
	}
	calls.Wait()
	var checked, failed []string
	for i, name := range asked {
		if errs[i] == nil {
			checked = append(checked, name)
		} else {
			failed = append(failed, name)
		}
	}
	if config = s.Known(); len(failed) > 0 && dependsOn(config.Directory(), t, person, failed, checked) {
		return nil, errors.Join(errs...)
	}
	return config, nil
}

// approvalsOf returns the decisions that a ticket's call rests on: its own, or those of its standing approval.
func approvalsOf(t approvals.Ticket) []approvals.Decision {
	if t.UsesGrant() {
		return t.Grant.Approvals
	}
	return t.Decisions
}

// dependsOn reports whether a decision may count through one of the failed groups. It cannot if its person is in a
// checked group, and was not in a failed one when that was last fetched.
func dependsOn(dir approvals.Directory, t approvals.Ticket, person string, failed, checked []string) bool {
	inFailed, inChecked := dir.Members(failed), dir.Members(checked)
	depends := func(name string) bool { return name != "" && (inFailed[name] || !inChecked[name]) }
	return depends(person) || slices.ContainsFunc(approvalsOf(t), func(d approvals.Decision) bool {
		if d.For != "" {
			d.Person = d.For
		}
		return depends(d.Person) || slices.ContainsFunc(d.Groups, func(name string) bool { return slices.Contains(failed, name) })
	})
}

// freshSchedule fetches a schedule unless it was requested within onCallAge. It may need two attempts, because the first
// can join an older request that is still in flight.
func (s *Source) freshSchedule(ctx context.Context, schedule string) error {
	began := s.c.Now()
	for attempt := 0; !s.cache.fresh(key{ofGroup, extid.Group(schedule)}, s.c.Now().Sub(began)+onCallAge); attempt++ {
		if attempt == 2 {
			return fmt.Errorf("no fresh data for PagerDuty schedule %s", schedule)
		}
		if err := s.fetchSchedule(ctx, schedule); err != nil {
			return err
		}
	}
	return nil
}

// fetchSchedule fetches a schedule, and saves it like a user group whose members are e-mail addresses.
func (s *Source) fetchSchedule(ctx context.Context, schedule string) error {
	if s.c.OnCall == nil {
		return errors.New("PagerDuty is not configured")
	}
	id := extid.Group(schedule)
	err := s.shared(ctx, id, func(ctx context.Context) error {
		fetchedAt := s.c.Now()
		emails, err := s.c.OnCall(ctx, schedule)
		if err == nil {
			s.save(ctx, fetchedAt, nil, []policy.SlackGroup{{ID: id, Members: emails}})
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("look up PagerDuty schedule %s: %w", schedule, err)
	}
	return nil
}

// refreshSchedules fetches the schedules that are due, so that cards and escalations name the right people.
func (s *Source) refreshSchedules(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.c.ClaimBudget)
	defer cancel()
	var errs []error
	for _, schedule := range s.c.Policy().Schedules() {
		id := extid.Group(schedule)
		if ctx.Err() != nil || s.cache.fresh(key{ofGroup, id}, s.c.GroupsEvery) || s.state.triedWithin(id, s.c.Now(), s.c.GroupsEvery) {
			continue
		}
		s.state.tried.Add(id, s.c.Now())
		errs = append(errs, s.fetchSchedule(ctx, schedule))
	}
	return errors.Join(errs...)
}

// onlyPagerDuty reports whether the source runs without Slack. Slack data from earlier runs must then be ignored.
func (s *Source) onlyPagerDuty() bool { return s.c.Client == nil && s.c.OnCall != nil }
