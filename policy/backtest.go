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
func (b *Backtest) Add(r backtest.Recorded) { b.run.Add(r) }

// Report summarizes the calls added so far.
func (b *Backtest) Report() backtest.Report { return b.run.Report() }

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

func (c *Config) recordedBudgetPlans(r backtest.Recorded) []approvals.Plan {
	caller, ok := c.Caller(r.Caller)
	if !ok || r.Plan.Form() != "" { // no budget covers a form's call
		return nil
	}
	return c.BudgetPlans(caller, r.OnBehalfOf, r.Call, r.CreatedAt, time.Time{})
}
