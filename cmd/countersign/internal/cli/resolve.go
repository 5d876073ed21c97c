package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
)

var wholeID = regexp.MustCompile(`^tkt_[0-9a-z]{26}$`)

// outcomeWords are the words for a finding.
var outcomeWords = map[string]client.State{
	"took-effect": client.Succeeded, "succeeded": client.Succeeded, "no-effect": client.Failed, "failed": client.Failed,
}

type resolveCmd struct {
	remoteFlags
	Reason  string            `help:"How you confirmed the outcome." required:"" placeholder:"TEXT" short:"m"`
	Correct bool              `help:"Also record it for a call that is not in doubt, or that has a finding."`
	Report  map[string]string `help:"A value that the rule's report reads from the response, such as the provider's ID. May be repeated." placeholder:"NAME=VALUE" mapsep:"none"`
	// Kong allows no argument after a list.
	Args []string `arg:"" name:"ids-and-outcome" completes:"took-effect,no-effect" help:"One or more tickets, and then what you found: took-effect or no-effect."`
}

// Help is shown below the flags.
func (resolveCmd) Help() string {
	return `Answers the one question about a call in doubt: did it take effect? It needs an operator's key.

  countersign resolve ID... took-effect --reason "they are in the ledger"
  countersign resolve ID... no-effect --reason "they are not in the ledger"
  countersign resolve ID took-effect --reason "it is in the statement" --report id=po_93on

The words succeeded and failed mean the same. With --correct, it takes any finished call that was
sent. The newest finding counts.

  countersign resolve ID no-effect --correct --reason "the bank returned it"

An API may still complete a request that got a 500, so check again later before you record no-effect.

It prints one line for each ticket, goes on after a refusal, and exits with the first error's code.

` + remoteHelp
}

// Validate checks for Kong that the one outcome comes last.
func (c resolveCmd) Validate() error {
	if len(c.Args) == 0 { // Kong names what is missing
		return nil
	}
	words := c.words()
	isOutcome := func(word string) bool { return outcomeWords[word] != "" }
	if last := len(words) - 1; last < 1 || slices.IndexFunc(words, isOutcome) != last {
		return errors.New("name one or more tickets, and then one outcome: took-effect or no-effect. Nothing was recorded")
	}
	return nil
}

func (c resolveCmd) words() []string { return pastedWords(strings.Join(c.Args, " ")) }

// Run resolves the tickets. It checks every ID first, so that a slip in one records nothing.
func (c resolveCmd) Run(env environment) error {
	words := c.words()
	last := len(words) - 1
	ids, outcome := words[:last], outcomeWords[words[last]]
	for _, id := range ids {
		if _, short := approvals.ParseShortID(id); short {
			return usageError{fmt.Errorf("a finding needs the ticket's whole ID, which countersign tickets %s shows. Nothing was recorded", id)}
		}
		if !wholeID.MatchString(id) {
			return usageError{fmt.Errorf("%q is not a ticket's whole ID. Nothing was recorded", term.Truncate(id, 60))}
		}
	}
	if len(c.Report) > 0 && len(ids) > 1 {
		return usageError{errors.New("--report describes one call, so name one ticket. Nothing was recorded")}
	}
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	found := client.Resolution{Outcome: outcome, Reason: c.Reason, Correct: c.Correct, Report: c.Report}
	var first error
	stopped := false
	for i, id := range ids {
		if slices.Contains(ids[:i], id) {
			continue
		}
		if stopped {
			_, _ = fmt.Fprintf(env.stderr, "countersign: %s: not tried\n", term.Line(id))
			continue
		}
		t, err := remote.ResolveWith(env.ctx, id, found)
		if err != nil {
			_, _ = fmt.Fprintf(env.stderr, "countersign: %s: %s\n", term.Line(id), forReader(env.stderr, err, withExitCode(err).Error()))
			first = cmp.Or[error](first, codedError{reportedError{err}, codeOf(err)})
			_, refused := errors.AsType[*client.ProblemError](err)
			stopped = !refused || keyRejected(err) // every further request would fail too
			continue
		}
		t.Grant = nil // it would take a second line
		if err := c.printState(env, t); err != nil {
			return err
		}
		for _, warning := range t.Warnings {
			_, _ = fmt.Fprintf(env.stderr, "countersign: %s: warning: %s\n", term.Line(id), term.Line(warning))
		}
		if len(c.Report) > 0 && !c.JSON {
			_, _ = fmt.Fprintln(env.stdout, "report: "+term.Line(strings.Join(reportLines(t), ", ")))
		}
	}
	return first
}
