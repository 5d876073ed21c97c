package model

import (
	"countersign/approvals"
)

const runID = "tkt_01kmkc3e8q2h5v7n4c6d0x1r71"

// runRef is what the policy adds to the plan of a call that the run covers. After a reload, the rule matches other calls.
func runRef(policy int8) *approvals.RunRef {
	return &approvals.RunRef{ID: runID, Name: "deploy", Digest: map[int8]string{0: "scope", 1: "wider scope"}[policy]}
}

// coveredByRun opens a ticket with the key of a run that ana and bo approved. The run lasts as long as the model's grant.
func coveredByRun(s approvals.Submission, p approvals.Plan) (approvals.Ticket, error) {
	dir, runPlan := people(false), p
	runPlan.Rule, runPlan.InRun, runPlan.Run = "deploy", nil, &approvals.RunScope{
		Name: "deploy", Covers: []approvals.RunCover{{Rule: p.Rule}}, MaxDuration: grantTicks * tick, MaxCalls: 1, Digest: p.InRun.Digest,
	}
	tr, err := approvals.Submit(approvals.Submission{ID: runID, Caller: s.Caller, Call: approvals.RunRequest{}.Call("deploy")}, runPlan, dir, start)
	for _, who := range []string{"ana", "bo"} {
		if err == nil {
			tr, err = decide(tr.Ticket, who, approvals.Approve, inputs{now: start, dir: dir})
		}
	}
	if err == nil {
		tr, err = tr.Ticket.StartRun(approvals.Actor{Kind: approvals.ActorCaller, Name: s.Caller}, approvals.RunStart{}, dir, runPlan, start)
	}
	if err != nil {
		return approvals.Ticket{}, err
	}
	accepted, err := approvals.Accept(s, p, dir.At(start))
	if err != nil {
		return approvals.Ticket{}, err
	}
	_, accepted = tr.Ticket.UseRun(accepted, start)
	return accepted.Open(start).Ticket, nil
}

// runMutants lists bugs in the handling of a run's calls: those of grants, and one of its own.
func runMutants() []Mutant {
	var out []Mutant
	for _, m := range grantMutants() {
		if m.needs.Reloads == 0 {
			m.Name, m.needs.Granted, m.needs.InRun = "in a run, "+m.Name, false, true
			out = append(out, m)
		}
	}
	return append(out, Mutant{
		Name: "a run's call ignores a change of scope", needs: Config{InRun: true, Reloads: 1},
		apply: sending(func(s *inputs) { s.today.InRun = runRef(0) }),
	})
}
