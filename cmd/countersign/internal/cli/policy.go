package cli

import (
	"cmp"
	"strings"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/plural"
	"countersign/policy"
)

type policyCmd struct {
	Test      policyTestCmd      `cmd:"" help:"Check a policy against fixture files of calls and expected results. For CI."`
	Explain   policyExplainCmd   `cmd:"" help:"Show which rule matches a call and why, what it requires, and who could approve."`
	Backtest  policyBacktestCmd  `cmd:"" help:"Replay the recorded calls of a database against a candidate policy."`
	History   policyHistoryCmd   `cmd:"" help:"List the versions of the configuration that were in force, and what changed."`
	Approvers policyApproversCmd `cmd:"" help:"List who could approve under each rule, now or at an earlier time."`
}

// policyFlags are shared by the commands that read a configuration.
type policyFlags struct {
	Config string `help:"Configuration file, or a directory of them (or $COUNTERSIGN_CONFIG)." placeholder:"FILE"`
}

// checkedPolicyFlags adds --strict to policyFlags.
type checkedPolicyFlags struct {
	policyFlags
	strictFlag
}

// load reads the configuration without its secrets, and reports its warnings.
func (f checkedPolicyFlags) load(env environment) (*policy.Config, error) {
	path, err := f.path(env)
	if err != nil {
		return nil, err
	}
	return loadPolicy(env, path, f.strictFlag)
}

func (f policyFlags) path(env environment) (string, error) {
	path := cmp.Or(f.Config, env.getenv("COUNTERSIGN_CONFIG"))
	if path == "" {
		return "", noConfig("give --config FILE, or set COUNTERSIGN_CONFIG")
	}
	return path, nil
}

// loadPolicy reports a broken configuration as a usage error, so that a script can tell it from
// a policy that gives an unexpected verdict.
func loadPolicy(env environment, path string, strict strictFlag) (*policy.Config, error) {
	config, err := policy.LoadUnresolved(path)
	if err != nil {
		return nil, usageError{err}
	}
	if err := service.RefuseWarnings(config, strict.Strict); err != nil {
		return nil, err
	}
	printWarnings(env, config)
	return config, nil
}

// stdoutStyle is styleFor standard output.
func stdoutStyle(env environment) term.Style {
	return styleFor(env, env.stdout)
}

// ruleName returns name, or "no rule" if it is empty.
func ruleName(name string) string {
	if name == "" {
		return "no rule"
	}
	return name
}

// describeSets describes the approvals that the sets require.
func describeSets(sets []approvals.ApproverSet) string {
	var out []string
	for _, s := range sets {
		out = append(out, plural.Count(s.Approvals, "approval", "approvals")+" from "+strings.Join(s.From, " or "))
	}
	return strings.Join(out, ", and ")
}
