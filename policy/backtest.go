package policy

import (
	"time"

	"countersign/approvals"
	"countersign/policy/backtest"
)

// BacktestConfig says which policies a [Backtest] compares.
type BacktestConfig struct {
	// Candidate is the policy to try. It is required.
	Candidate *Config
	// Current is the policy to compare with. If it is nil, each call's recorded plan is used.
	Current *Config
}

// Backtest replays recorded calls against a candidate policy. It keeps counts and a few ticket IDs,
// never the calls. The plans of calls that match a budget wait in memory for the report. It is not safe for concurrent use.
type Backtest struct{ run backtest.Comparison }

// NewBacktest starts a comparison.
func NewBacktest(c BacktestConfig) *Backtest {
	return &Backtest{run: *backtest.New(c.Candidate.forBacktest(), c.Current.forBacktest())}
}

// Add replays one call.
func (b *Backtest) Add(r Recorded) { b.run.Add(r) }

// Report summarizes the calls added so far.
func (b *Backtest) Report() BacktestReport { return b.run.Report() }

// Recorded is the input of [Backtest.Add]: a past ticket's TicketID, CreatedAt, Caller, OnBehalfOf
// and Call, the Plan it was given, its State and its Decisions.
type Recorded = backtest.Recorded

// BacktestReport is the result of a [Backtest]. Its fields are:
//   - Calls, Earliest, Latest: how many calls were replayed, and the first and last submission time.
//   - Same: how many calls have the same requirements under the candidate, by whichever rule.
//   - Changes: the other calls, grouped by [Change].
//   - Votes: whether the recorded approvals would still be enough; see [Votes].
//   - Approvals: the [Workload] of each person.
//   - Impossible: the calls that could never be approved; see [Impossible].
//   - Grants: a [GrantEstimate] for each rule that offers standing approvals.
//   - Unreached: the candidate's rules that matched no call.
//   - Unknown, Unjudged: the Slack user groups whose members are not known, and how many calls ask
//     them. Those calls are not checked for approvers or workload.
type BacktestReport = backtest.Report

// Demand is what a policy requires of a call: the Action, the Rule ("" if none matched) and the
// number of Approvals over all stages.
type Demand = backtest.Demand

// GrantEstimate counts, for one Rule, the Calls for which it offers a grant, how many grants could cover AtMost, and how
// many they really Covered.
type GrantEstimate = backtest.GrantEstimate

// Direction says how a requirement changed: [Looser], [Stricter] or [Different].
type Direction = backtest.Direction

const (
	// Looser means allow instead of approve, approve instead of deny, or fewer approvals.
	Looser = backtest.Looser
	// Stricter is the opposite of Looser.
	Stricter = backtest.Stricter
	// Different means the same number of approvals, but by other people or on other terms.
	Different = backtest.Different
)

// Change is a group of calls whose [Demand] changes from Before to After, in a Direction. Calls
// counts them, Sent counts those that reached the upstream, and Examples holds a few ticket IDs.
type Change = backtest.Change

// Votes compares recorded approvals with the candidate. Approved counts the approved calls that
// would also need approval under it, and Enough those whose approvals would suffice. Examples holds
// a few IDs of the other tickets.
type Votes = backtest.Votes

// Impossible is a group of calls that could never be approved under a Rule, for the reason in
// Problem. Calls counts them, and Examples holds a few ticket IDs.
type Impossible = backtest.Impossible

// Workload estimates how many approvals the candidate would ask of one Person. Its counts are:
//   - AtLeast: approvals that only this person could give, even after every escalation.
//   - AtMost: approvals this person could give when a stage opens. Escalations are not counted.
//   - Share: their part if each set's approvals were spread evenly over its members.
//   - Gave: approvals they really gave to these calls.
type Workload = backtest.Workload

func (c *Config) forBacktest() *backtest.Policy {
	if c == nil {
		return nil
	}
	out := &backtest.Policy{Plan: c.today, BudgetPlans: c.recordedBudgetPlans, UnknownGroups: c.unknownGroups, Directory: c.directory}
	for _, r := range c.Rules {
		out.Rules = append(out.Rules, r.Name)
	}
	return out
}

func (c *Config) recordedBudgetPlans(r Recorded) []approvals.Plan {
	caller, ok := c.Caller(r.Caller)
	if !ok || r.Plan.Form() != "" { // no budget covers a form's call
		return nil
	}
	return c.BudgetPlans(caller, r.OnBehalfOf, r.Call, r.CreatedAt, time.Time{})
}
