package approvals

import (
	"strings"

	"countersign/approvals/outcome"
)

// Problem says why a ticket ended without success.
type Problem struct {
	Code string `json:"code"`
	// Detail is only for people. It starts with a warning for each flag.
	Detail string `json:"detail"`
	// The facts are empty if a release up to 0.12.0 stored the problem. Read them with [Problem.Read].
	outcome.Facts
}

// Each warning is one clause, and they start a detail in this order.
const (
	restoredWarning = "the call may already have been sent, because " + wasRestored + clauseEnd
	actedWarning    = "the call may have taken effect, so check the upstream before you repeat it" + clauseEnd

	wasRestored = "the database was restored to an earlier state"
	clauseEnd   = "; "
)

// NewProblem returns a problem without warnings.
func NewProblem(cause outcome.Cause, detail string) *Problem {
	return &Problem{Code: cause.Code(), Detail: detail, Cause: cause}
}

// Read returns the facts of a problem from any release. p may be nil.
func (p *Problem) Read() outcome.Facts {
	if p == nil {
		return outcome.Facts{}
	}
	return outcome.Read(p.Facts, p.Code, p.Detail)
}

// withFacts returns a problem whose detail has the warnings of its facts, and then a text.
func withFacts(facts outcome.Facts, text string) *Problem {
	if facts.MayHaveActed {
		text = actedWarning + text
	}
	if facts.Restored {
		text = restoredWarning + text
	}
	return &Problem{Code: facts.Cause.Code(), Detail: text, Facts: facts}
}

// cleaned returns a copy that is safe to store. p may be nil.
func (p *Problem) cleaned() *Problem {
	if p == nil {
		return nil
	}
	return &Problem{Code: cleanDetail(p.Code), Detail: cleanDetail(p.Detail), Facts: p.Read()}
}

// text returns the detail without its warnings.
func (p *Problem) text() string {
	text, facts := p.Detail, p.Read()
	for _, warned := range []bool{facts.Restored, facts.MayHaveActed} {
		if _, rest, found := strings.Cut(text, clauseEnd); warned && found {
			text = rest
		}
	}
	return text
}

// WithoutDoubt returns the detail for a call whose doubt a finding has settled.
func (p *Problem) WithoutDoubt() string {
	if p.Read().Restored {
		return wasRestored + clauseEnd + p.text()
	}
	return p.text()
}

// Beyond returns what the detail adds to the response's status. It returns "" if that status is the only cause.
func (p *Problem) Beyond(status int) string {
	cause := p.Read().Cause
	if cause == outcome.Status {
		return ""
	}
	if _, rest, found := strings.Cut(p.Detail, outcome.Answered(status)+outcome.But); found && cause == outcome.DespiteStatus {
		return rest
	}
	return p.Detail
}
