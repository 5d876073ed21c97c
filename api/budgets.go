package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/policy"
)

// budgetStore is the part of [db.Store] that explains budgets. It is not part of [Store], whose methods are fixed.
type budgetStore interface {
	BudgetsUsed(ctx context.Context, caller string, plans []approvals.Plan) (map[string]string, error)
}

// withBudgetsUsed returns the configuration with what a caller has used of the budgets of some plans.
func (o operations) withBudgetsUsed(ctx context.Context, config *policy.Config, caller string, plans []approvals.Plan) (*policy.Config, error) {
	if len(plans) == 0 {
		return config, nil
	}
	store, ok := o.tickets.(budgetStore)
	if !ok {
		return nil, errors.New("the store cannot read budgets")
	}
	used, err := store.BudgetsUsed(ctx, caller, plans)
	if err != nil {
		return nil, err
	}
	return config.WithBudgetsUsed(used)
}

// addBudgetPlans adds the plans that a submit gets if their budget covers it.
func addBudgetPlans(x *exchange, r *db.SubmitRequest, now time.Time) {
	s := r.Submission
	if r.Candidates = x.config.BudgetPlans(x.caller, s.OnBehalfOf, s.Call, now, s.NotBefore); len(r.Candidates) == 0 {
		return
	}
	r.Summaries = make(map[string]*approvals.Summary)
	for _, plan := range r.Candidates {
		r.Summaries[plan.Rule] = x.config.Summarize(plan, s, now)
	}
}

// anyPlan reports whether a test holds for a plan that a submit may get. Budgets decide only in the store which it is.
func anyPlan(r db.SubmitRequest, test func(approvals.Plan) bool) bool {
	return test(r.Plan) || slices.ContainsFunc(r.Candidates, test)
}

func isSensitive(p approvals.Plan) bool { return p.Sensitive }

// sendsAtOnce reports whether the proxy expects to send a call as soon as its ticket is opened. With a preset, a call
// that a budget may not cover is held instead, which sends it in either case.
func sendsAtOnce(x *exchange, r db.SubmitRequest) bool {
	if r.Plan.Action == approvals.ActionAllow || len(r.Candidates) == 0 {
		return r.Plan.Action == approvals.ActionAllow
	}
	upstream, _ := x.config.Upstream(r.Submission.Call.Upstream)
	return upstream.Preset == ""
}
