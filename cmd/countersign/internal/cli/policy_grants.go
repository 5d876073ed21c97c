package cli

import (
	"cmp"
	"fmt"
	"strings"

	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
)

// grants describes how the call could be approved in advance.
func (x explanation) grants() []string {
	out := x.grantOffer()
	for _, run := range x.e.Runs {
		out = append(out, fmt.Sprintf("The run %s covers this call: with its key, the call needs no further approval.", term.Line(run)))
	}
	return out
}

// grantOffer describes the standing approval that the rule offers for the call.
func (x explanation) grantOffer() []string {
	offer := x.e.Plan.Grants
	switch {
	case x.e.NoGrant != "":
		return []string{"No standing approval applies to this call: " + x.e.NoGrant + "."}
	case offer == nil:
		return nil
	}
	var pinned []string
	for _, p := range offer.Pinned() {
		pinned = append(pinned, term.Line(p.String()))
	}
	return []string{fmt.Sprintf("Approvers may also approve up to %s for %s, with %s. An active standing approval with that scope covers this call.",
		plural.Count(offer.MaxCalls, "similar call", "similar calls"), duration.AsConfigured(offer.MaxDuration), cmp.Or(strings.Join(pinned, " and "), "any values"))}
}

// grants estimates what standing approvals would save.
func (x backtestText) grants() (out string) {
	for _, g := range x.r.Grants {
		out += fmt.Sprintf("standing approvals under %s could cover at most %d of %s (they covered %d)\n",
			ruleName(g.Rule), g.AtMost, plural.Count(g.Calls, "call", "calls"), g.Covered)
	}
	return out
}
