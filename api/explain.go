package api

import (
	"context"
	"slices"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/policy"
)

// ExplainCall reports what the current policy would do with a call, and who could approve it. It writes nothing.
func (o operations) ExplainCall(c echo.Context) error {
	ctx, x := requestOf(c)
	var body ExplainRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	caller, err := callerToExplain(x, body.Caller)
	if err != nil {
		return err
	}
	submit := SubmitRequest{
		Upstream: body.Upstream, Method: body.Method, Path: body.Path, Query: body.Query, Headers: body.Headers,
		Body: body.Body, BodyBase64: body.BodyBase64, OnBehalfOf: body.OnBehalfOf, Justification: body.Justification,
		Metadata: body.Metadata, Callback: body.Callback, NotBefore: body.NotBefore, Supersedes: body.Supersedes,
	}
	call, err := o.gate.BuildCall(x.Config, caller, submit.call())
	if err != nil {
		return err
	}
	if err := x.MayCall(call); err != nil {
		return err
	}
	person, notBefore, err := o.gate.CheckOptions(ctx, x.Client, caller, submit.options())
	if err != nil {
		return err
	}
	now := o.now()
	config, err := o.withBudgetsUsed(ctx, x.Config, caller.Name, x.Config.BudgetPlans(caller, person, call, now, notBefore))
	if err != nil {
		return err
	}
	e := config.ExplainSubmit(caller, person, call, now, notBefore)
	if e.Problem == "" {
		e.Problem = gate.Justify(config, e.Plan, body.Justification, gate.ViaREST).Refusal
	}
	if !x.IsOperator() {
		e.Steps = visibleSteps(x.Config, caller, e.Steps)
	}
	return privateResponse(explanation(caller.Name, e)).write(c.Response())
}

// callerToExplain returns the caller whose call is explained. A caller may name itself, an operator any caller, and
// other people the callers they own. Only operators learn whether a caller exists.
func callerToExplain(x *exchange.Exchange, name string) (policy.Caller, error) {
	if x.Person.Name == "" {
		if name != "" && name != x.Caller.Name {
			return policy.Caller{}, problem.New(problem.CallerNotOpen, "a caller can explain only its own calls")
		}
		return x.Caller, nil
	}
	if name == "" {
		return policy.Caller{}, problem.List(problem.ValidationFailed, []problem.Item{{
			Pointer: "#/caller", Detail: "is required with a personal key or token",
		}})
	}
	caller, exists := x.Config.Caller(name)
	switch {
	case x.IsOperator() && !exists:
		return policy.Caller{}, problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/caller", Detail: "there is no such caller"}})
	case !x.IsOperator() && (!exists || !slices.Contains(caller.Owners, x.Person.Name)):
		return policy.Caller{}, problem.New(problem.CallerNotOpen, "only operators and the caller's owners can explain its calls")
	}
	return caller, nil
}

// visibleSteps removes the conditions, and the rules that can never match this caller. They would reveal the names of
// other callers and upstreams.
func visibleSteps(config *policy.Config, caller policy.Caller, steps []policy.Step) []policy.Step {
	closed := make(map[string]bool)
	for _, r := range config.Rules {
		m := r.Match
		closed[r.Name] = (len(m.Callers) > 0 && !slices.Contains(m.Callers, caller.Name)) ||
			(m.Upstream != "" && !config.MayUse(caller, m.Upstream))
	}
	out := slices.DeleteFunc(slices.Clone(steps), func(s policy.Step) bool { return closed[s.Rule] })
	for i := range out {
		out[i].Condition = ""
	}
	return out
}

func explanation(caller string, e policy.Explanation) Explanation {
	out := Explanation{
		Caller: caller, Rule: e.Plan.Rule, Action: e.Plan.Action, Reason: e.Plan.Reason, Problem: e.Problem, GrantOffer: renderOffer(e.Plan.Grants), Runs: e.Runs,
		Steps: make([]ExplanationStep, 0, len(e.Steps)), Stages: make([]ExplanationStage, 0, len(e.Stages)),
	}
	if e.Summary != nil {
		out.Summary = callSummary(*e.Summary)
	}
	for _, s := range e.Steps {
		out.Steps = append(out.Steps, ExplanationStep{Rule: s.Rule, Matched: s.Matched, Why: s.String()})
	}
	for _, s := range e.Stages {
		out.Stages = append(out.Stages, explanationStage(s))
	}
	return out
}

func explanationStage(s policy.StageExplanation) ExplanationStage {
	out := ExplanationStage{
		Name: s.Name, Need: approverSets(s.Sets), Problem: s.Problem, People: make([]Eligibility, 0, len(s.People)),
	}
	for _, p := range s.People {
		out.People = append(out.People, Eligibility{
			Person: p.Person, Can: p.Can, For: p.For, Sets: p.Sets, Code: string(p.Code), Reason: p.Reason,
		})
	}
	for _, t := range s.Tiers {
		tier := Escalation{AfterSeconds: int64(t.After / time.Second), Mode: t.Mode, To: t.To}
		if len(t.Need) > 0 {
			tier.Need = approverSets(t.Need)
		}
		out.Escalate = append(out.Escalate, tier)
	}
	return out
}

func approverSets(sets []approvals.ApproverSet) []ApproverSet {
	out := make([]ApproverSet, 0, len(sets))
	for _, s := range sets {
		out = append(out, ApproverSet{From: orEmpty(s.From), Approvals: s.Approvals})
	}
	return out
}

// withBudgetsUsed returns the configuration with what a caller has used of the budgets of some plans.
func (o operations) withBudgetsUsed(ctx context.Context, config *policy.Config, caller string, plans []approvals.Plan) (*policy.Config, error) {
	if len(plans) == 0 {
		return config, nil
	}
	used, err := o.store.BudgetsUsed(ctx, caller, plans)
	if err != nil {
		return nil, err
	}
	return config.WithBudgetsUsed(used)
}
