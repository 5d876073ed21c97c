package tickets

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/internal/call/display"
)

// PlanChooser chooses the plans of new tickets inside their transaction. It locks the rows that decide, counts what the
// tickets use, and sets Opening.Chosen. It must lock rows in a fixed order. An error rolls the transaction back.
//
// It gets only submits that open a ticket and that have candidates, a rule with grants or a run. It never sees a replay
// or a possible copy, and other submits cost nothing.
type PlanChooser func(ctx context.Context, tx *Tx, openings []*Opening) error

// AddPlanChoosers adds choosers, which run in order. Call it before s is used.
func AddPlanChoosers(s *Store, choosers ...PlanChooser) { s.choosers = append(s.choosers, choosers...) }

// Opening is a submit whose idempotency key is new, and whose plan is still to be chosen.
type Opening struct {
	Request *SubmitRequest
	// Candidates are Request.Candidates, checked and ready to be opened.
	Candidates []approvals.Accepted
	// Chosen is what the ticket is opened with. It starts as Request.Plan, or as the zero value if no approvers can
	// meet that plan. The submit is refused if it stays zero.
	Chosen approvals.Accepted
	// Now is the ticket's creation time, by the database's clock. A chooser that waited for a lock may move it forward.
	Now time.Time
}

// accept checks a submit under each of its plans. A plan that cannot be met refuses the submit only if no candidate is
// chosen instead.
func accept(req SubmitRequest) (*submission, error) {
	req.Submission.Call.RecordedQuery = recordedQuery(req)
	sub := &submission{req: req, values: uniqueValues(req)}
	for _, u := range sub.values {
		if u.Unreadable != "" && !u.Ask { // it may still replay or join a ticket from before the rule
			req.Plan.Grants, req.Plan.InRun = nil, nil
			return &submission{req: req, unmet: &approvals.Error{Code: approvals.CodeInvalid, Message: u.Unreadable}}, nil
		}
	}
	sub.accepted, sub.unmet = approvals.Accept(req.Submission, req.Plan, req.Directory)
	replayOnly := req.Plan.Action == "" && req.Plan.Refusal != "" // it is refused only if its key is new
	if sub.unmet != nil && len(req.Candidates) == 0 && !replayOnly {
		return nil, sub.unmet
	}
	for _, plan := range req.Candidates {
		candidate, err := approvals.Accept(req.Submission, plan, req.Directory)
		if err != nil {
			return nil, err
		}
		sub.candidates = append(sub.candidates, candidate)
	}
	return sub, nil
}

// recordedQuery returns the query of a submit without the values that any of its plans redacts, or "" if they redact
// none. Events can be neither edited nor shredded, so they must not hold such a value.
func recordedQuery(req SubmitRequest) string {
	rules, query := req.Plan.Redact, req.Submission.Call.Query
	for _, plan := range req.Candidates {
		rules = slices.Concat(rules, plan.Redact)
	}
	if recorded := display.NewRedaction(rules).Query(query); recorded != query {
		return recorded
	}
	return ""
}

// conditional reports whether the submit's plan depends on rows in the database.
func (sub *submission) conditional() bool {
	return len(sub.candidates) > 0 || sub.req.Plan.Grants != nil || sub.req.Plan.InRun != nil
}

// choosePlans sets the opening of each submit in fresh, which has the creation times by ticket id.
func (s *Store) choosePlans(ctx context.Context, tx *Tx, submits []*submission, fresh map[string]time.Time) error {
	var conditional []*Opening
	for _, p := range submits {
		now, ok := fresh[p.req.Submission.ID]
		p.opening = Opening{Request: &p.req, Candidates: p.candidates, Chosen: p.accepted, Now: now}
		if people := p.people(); len(people) > 0 && p.err == nil {
			p.err = p.req.Directory.Register.On(s.accounts.Cache.Load()).Check(people...)
		}
		switch {
		case p.err != nil:
			p.opening.Chosen = approvals.Accepted{}
		case p.possibleCopy():
			p.opening.Chosen, p.err = p.withoutBudget()
		case ok && p.conditional():
			conditional = append(conditional, &p.opening)
		}
	}
	if len(conditional) == 0 {
		return nil
	}
	for _, choose := range s.choosers {
		if err := choose(ctx, tx, slices.Clone(conditional)); err != nil {
			return fmt.Errorf("choose plans: %w", err)
		}
	}
	return nil
}

// refuseUnmet refuses a submit for which no plan was chosen, and frees its idempotency key.
func refuseUnmet(tx *Tx, sub *submission) {
	sub.err = cmp.Or(sub.err, sub.unmet)
	tx.Queue(`DELETE FROM idempotency_keys WHERE caller = $1 AND route = $2 AND key = $3`, sub.req.Submission.Caller, sub.req.Key.Route, sub.req.Key.Key)
}
