package policy

import (
	"fmt"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/policy/cel"
)

const runDomain = "countersign-run/v1\n"

// Run lets callers ask once for a whole command.
type Run struct {
	// Rule has the run's name and what its approval needs. Its Match has only the Callers.
	Rule
	// Covers names the rules whose calls need no further approval during the run. Without any, the run only gates the
	// start of a command.
	Covers []string
	// MaxDuration counts from the start. Default 1 h.
	MaxDuration time.Duration
	// MaxCalls limits the covered calls. Default 100, and 0 without Covers.
	MaxCalls int
}

// RunsOf lists the runs that a caller may ask for.
func (c *Config) RunsOf(caller string) []Run {
	return slices.DeleteFunc(slices.Clone(c.Runs), func(r Run) bool { return !slices.Contains(r.Match.Callers, caller) })
}

// run finds one of a caller's runs.
func (c *Config) run(caller, name string) (Run, bool) {
	i := slices.IndexFunc(c.Runs, func(r Run) bool { return r.Name == name && slices.Contains(r.Match.Callers, caller) })
	if i < 0 {
		return Run{}, false
	}
	return c.Runs[i], true
}

// PlanRun is [Config.Plan] for a run. It denies a run that the caller may not ask for.
func (c *Config) PlanRun(caller, onBehalfOf, name string, now time.Time) approvals.Plan {
	who, _ := c.Caller(caller)
	plan := approvals.Plan{Action: approvals.ActionDeny, PolicyDigest: c.Digest, Excluded: c.excluded(who, onBehalfOf)}
	r, ok := c.run(caller, name)
	if !ok {
		plan.Reason = fmt.Sprintf("this caller has no run %q", name)
		return plan
	}
	c.fillFrom(&plan, r.Rule, now)
	plan.Run = c.runScope(who, r)
	return plan
}

// InRun returns the plan of a call that a caller submits with the key of a run. Unless the run covers every rule
// that asks about the call, the plan is unchanged.
func (c *Config) InRun(plan approvals.Plan, caller string, run approvals.RunRef) approvals.Plan {
	r, ok := c.run(caller, run.Name)
	if !ok || !c.covers(r, plan) {
		return plan
	}
	who, _ := c.Caller(caller)
	run.Digest = c.runScope(who, r).Digest
	plan.InRun, plan.Grants = &run, nil
	return plan
}

// covers reports whether a plan needs approval, and a run covers each of its rules that asks.
func (c *Config) covers(run Run, plan approvals.Plan) bool {
	uncovered := func(r Rule) bool { return r.Action == approvals.ActionApprove && !slices.Contains(run.Covers, r.Name) }
	return plan.Action == approvals.ActionApprove && slices.Contains(run.Covers, plan.Rule) && !slices.ContainsFunc(c.rulesOf(plan), uncovered)
}

// runScope returns what a run lets a caller do.
func (c *Config) runScope(caller Caller, r Run) *approvals.RunScope {
	scope := &approvals.RunScope{Name: r.Name, MaxDuration: r.MaxDuration, MaxCalls: r.MaxCalls}
	var bound []string
	for i, rule := range c.Rules {
		if !slices.Contains(r.Covers, rule.Name) {
			continue
		}
		m := rule.Match
		cover := approvals.RunCover{
			Rule: rule.Name, Upstreams: m.upstreamsOf(caller.Name, caller.Upstreams), Methods: m.Methods, Path: m.Path,
			Operations: m.Operations, Tools: m.Tools, Reads: m.Reads, When: m.When,
		}
		for _, name := range cover.Upstreams {
			u, _ := c.Upstream(name)
			anyCall := &cel.Input{Caller: caller.Name, Owners: caller.Owners, Call: approvals.Call{Upstream: name}, Tool: "*"}
			bound = append(bound, rule.Name+" "+u.Digest+" "+c.reach(i, anyCall))
		}
		if len(cover.Upstreams) > 0 {
			scope.Covers = append(scope.Covers, cover)
		}
	}
	scope.Digest = digest(runDomain, []any{r.Name, r.MaxDuration, r.MaxCalls, sorted(bound)})
	return scope
}

// upstreamsOf returns those of a caller's upstreams on which its calls can match.
func (m Match) upstreamsOf(caller string, upstreams []string) []string {
	if len(m.Callers) > 0 && !slices.Contains(m.Callers, caller) {
		return nil
	}
	return slices.DeleteFunc(sorted(upstreams), func(name string) bool { return m.Upstream != "" && m.Upstream != name })
}

// RunsCovering names the runs of a caller that cover a plan.
func (c *Config) RunsCovering(caller string, plan approvals.Plan) (names []string) {
	for _, r := range c.RunsOf(caller) {
		if c.covers(r, plan) {
			names = append(names, r.Name)
		}
	}
	return names
}

// ID identifies a key among those of its caller, without revealing it. It is "" for a token.
func (k CallerKey) ID() string {
	if k.Hash == [32]byte{} {
		return ""
	}
	return fmt.Sprintf("%x", k.Hash[:8])
}

// RunCaller returns the caller of a started run, and the restrictions of the run's key: those of the key that started it,
// without the scope for callbacks. It returns false once that key has expired or is removed, or the caller is.
func (c *Config) RunCaller(run approvals.Ticket, now time.Time) (Caller, CallerKey, bool) {
	caller, ok := c.Caller(run.Caller)
	var key CallerKey
	if id := run.Grant.Run.CallerKey; id != "" {
		i := slices.IndexFunc(caller.Keys, func(k CallerKey) bool { return k.ID() == id && k.live(now) })
		if i < 0 {
			return Caller{}, CallerKey{}, false
		}
		key = caller.Keys[i]
	}
	key.Scopes = slices.DeleteFunc(Scopes(), func(scope string) bool { return scope == ScopeCallbacks || !key.May(scope) })
	return caller, key, ok && len(key.Scopes) > 0 // no scopes would mean all of them
}
