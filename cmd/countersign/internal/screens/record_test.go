package screens

import "slices"

// record is what a history did, and so what every screen must say. It uses no code of the service.
type record struct {
	state  string
	stages []*stage
	// stage is the index of the current stage, and reached the highest that was ever asked.
	stage, reached int
	votes          []vote
	questions      []question
	// endedBy denied, cancelled or resolved the call, with reason.
	endedBy, reason    string
	approved, resolved bool
	// finding is the outcome that an operator recorded, and evidence their reason.
	finding, evidence string
}

type stage struct {
	name string
	need int
	// members are in its group now. deputy is set once the stage has escalated.
	members []string
	deputy  string
	// managed means that it asks the requester's manager, and enrolled that it asks the team's crew.
	managed, enrolled bool
}

type vote struct {
	// stored is the name that the person had when they voted.
	person, stored, verdict, comment string
	stage                            int
	lapsed                           bool
}

type question struct{ person, text, answer string }

func (r *record) current() *stage { return r.stages[r.stage] }
func (r *record) open() bool      { return r.state == "pending" || r.state == "needs_info" }

// approvers returns the people whose approval counts in a stage.
func (r *record) approvers(stage int) (out []string) {
	for _, v := range r.votes {
		if v.verdict == "approve" && v.stage == stage && !v.lapsed {
			out = append(out, v.person)
		}
	}
	return out
}

// undecided returns the people who can still decide on the current stage.
func (r *record) undecided() []string {
	people := slices.Clone(r.current().members)
	if deputy := r.current().deputy; deputy != "" {
		people = append(people, deputy)
	}
	return slices.DeleteFunc(people, func(person string) bool { return slices.Contains(r.approvers(r.stage), person) })
}

// missing counts the approvals that the call still needs.
func (r *record) missing() (n int) {
	for i, s := range r.stages {
		n += s.need - len(r.approvers(i))
	}
	return n
}

func (r *record) met(stage int) bool { return len(r.approvers(stage)) >= r.stages[stage].need }

// advance moves on after an approval or a lapse. The stages are asked in order, and then any that has lost an approval.
func (r *record) advance() {
	if r.open() && !r.met(r.stage) {
		return
	}
	for i := range 2 * len(r.stages) {
		if next := i % len(r.stages); i > r.stage && !r.met(next) {
			r.state, r.approved, r.stage, r.reached = "pending", false, next, max(r.reached, next)
			return
		}
	}
	r.state, r.approved, r.stage = "approved", true, len(r.stages)-1
}

// leave takes a person out of a stage's group.
func (r *record) leave(stage int, person string) {
	s := r.stages[stage]
	s.members = slices.DeleteFunc(s.members, func(name string) bool { return name == person })
	for i := range r.votes {
		if r.votes[i].person == person {
			r.votes[i].lapsed = true
		}
	}
	r.advance()
}

func (r *record) glassBroken() bool {
	return slices.ContainsFunc(r.votes, func(v vote) bool { return v.verdict == "break_glass" })
}
