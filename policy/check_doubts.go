package policy

import (
	"regexp"

	"countersign/approvals"
	"countersign/policy/yamlfile"
)

// doubt records a likely mistake in a rule's match, such as a test that is never true.
func (r *ruleDraft) doubt(at yamlfile.Pos, hint, format string, args ...any) {
	r.doubts = append(r.doubts, yamlfile.Advice(at, hint, format, args...))
}

// takeDoubts turns the warnings from index first on into doubts about a rule's match.
func (d *decoder) takeDoubts(r *ruleDraft, first int) {
	r.doubts = append(r.doubts, d.Warnings[first:]...)
	d.Warnings = d.Warnings[:first]
}

// negation finds the ways in which a condition can be true because one of its tests is false.
var negation = regexp.MustCompile(`!|\s\?|\bfalse\b|[=<]\s*0\b`)

// checkDoubts refuses a doubtful match, because a rule that misses its calls leaves them to later rules. The doubt is only a
// warning for a plain allow rule, which then allows fewer calls.
func (d *decoder) checkDoubts() {
	for _, r := range d.draft.rulesAndRuns() {
		onlyAllows := r.Action == approvals.ActionAllow && r.Budget == nil && r.Unique == nil
		switch {
		case r.broken:
		case onlyAllows && !negation.MatchString(r.Match.When):
			d.Warnings = append(d.Warnings, r.doubts...)
		default:
			d.Problems = append(d.Problems, r.doubts...)
		}
	}
}
