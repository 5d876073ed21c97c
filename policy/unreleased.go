package policy

import (
	"slices"
	"time"

	"countersign/approvals"
	"countersign/internal/story"
	"countersign/internal/unreleased"
)

type unreleasedMethods = unreleased.Methods[*wholeConfig]

var _ = Config{}.unreleasedMethods // only other packages use the field, which the linter cannot see

// wholeConfig adds the methods that no outside program needs. [unreleased.Of] returns it.
type wholeConfig struct{ *Config }

func (*wholeConfig) Wrap(c *Config) *wholeConfig { return &wholeConfig{c} }

// ReachableOperators returns the operators whom advice may name. One with neither a Slack account nor an address is a program.
func (c *wholeConfig) ReachableOperators() []string {
	dir := c.Directory()
	return slices.DeleteFunc(approvals.Names(dir.Members(c.Operators)), func(name string) bool {
		p := dir.People[name]
		return p.Slack == "" && p.Email == "" && len(p.Accounts) == 0
	})
}

// ReportFinding adds ticket.checked to a transition with a finding that changes took_effect. A mere confirmation gets it only
// if the ticket's caller has callbacks.findings, because a receiver might act on it again.
func (c *wholeConfig) ReportFinding(t approvals.Ticket, tr approvals.Transition, by approvals.Actor, now time.Time) approvals.Transition {
	if caller, _ := c.Caller(t.Caller); caller.CallbackFindings || story.Corrects(t, tr.Finding) {
		return tr.WithFindingCallback(t, by, now)
	}
	return tr
}
