package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/audit"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
)

type grantsCmd struct {
	List   grantsListCmd   `cmd:"" aliases:"ls" default:"withargs" help:"List the standing approvals that have not ended."`
	Revoke grantsRevokeCmd `cmd:"" help:"End a standing approval."`
}

type grantsListCmd struct{ remoteFlags }

// Help is shown below the flags.
func (grantsListCmd) Help() string { return remoteHelp }

// Run lists the standing approvals that the key may see.
func (c grantsListCmd) Run(env environment) error {
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	rows := [][]string{{"ID", "STATE", "USED", "UNTIL", "CALLER", "RULE", "APPROVED BY", "SAME"}}
	for g, err := range remote.Grants(env.ctx) {
		if err != nil {
			return withExitCode(err)
		}
		if c.JSON {
			if err := printJSON(env, g.Raw); err != nil {
				return err
			}
		}
		rows = append(rows, []string{
			term.Line(g.ID), term.Line(g.State), fmt.Sprintf("%d of %d", g.Used, g.MaxCalls), formatUTC(g.ExpiresAt),
			term.Line(g.Caller), term.Line(g.Rule), term.Line(listPeople(g.Approvers, g.Names)), formatPinned(g.Same),
		})
	}
	if c.JSON {
		return nil
	}
	return table(env, rows)
}

type grantsRevokeCmd struct {
	remoteFlags
	Reason string `help:"The reason, for the audit log." placeholder:"TEXT" short:"m"`
	ID     string `arg:"" type:"id" help:"The standing approval: the ticket on which it was approved."`
}

// Help is shown below the flags.
func (grantsRevokeCmd) Help() string {
	return "Calls that it covers and that were not sent yet need approval again.\n\n" + remoteHelp
}

// Run revokes one standing approval.
func (c grantsRevokeCmd) Run(env environment) error {
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	g, err := remote.RevokeGrant(env.ctx, c.ID, c.Reason)
	if err != nil {
		return withExitCode(err)
	}
	if c.JSON {
		return printJSON(env, g.Raw)
	}
	_, err = fmt.Fprintf(env.stdout, "%s  %s\n", stdoutStyle(env).Bold(term.Line(g.ID)), formatGrant(g))
	return err
}

// similarFlags let an approval cover similar calls.
type similarFlags struct {
	Similar      time.Duration `help:"Also approve similar calls for this long, such as 30m, if the rule offers it." placeholder:"DURATION"`
	SimilarCalls int           `help:"How many similar calls to approve. Default: as many as the rule offers." placeholder:"N"`
}

func (f similarFlags) check(breakGlass bool) error {
	switch {
	case f == similarFlags{}:
		return nil
	case breakGlass:
		return errors.New("--similar cannot be combined with --break-glass")
	case f.Similar < time.Second || f.SimilarCalls < 0:
		return errors.New("--similar needs a duration of at least 1s, and --similar-calls a positive number")
	}
	return nil
}

// scope returns the number of calls to approve, and describes them. It fails if the ticket does not offer that much.
func (f similarFlags) scope(t client.Ticket) (calls int, text string, err error) {
	offer := t.GrantOffer
	if offer == nil {
		return 0, "", errors.New("this ticket offers no standing approval: approve it without --similar")
	}
	longest := time.Duration(offer.MaxDurationSeconds) * time.Second
	if calls = cmp.Or(f.SimilarCalls, offer.MaxCalls); f.Similar > longest || calls > offer.MaxCalls {
		return 0, "", fmt.Errorf("this ticket offers a standing approval for at most %s and %s", duration.AsConfigured(longest), plural.Count(offer.MaxCalls, "call", "calls"))
	}
	return calls, fmt.Sprintf("up to %s from %s to %s under rule %s, with %s, for %s", plural.Count(calls, "more call", "more calls"),
		term.Line(t.Caller), term.Line(t.Upstream), term.Line(t.Rule), formatPinned(offer.Same), duration.AsConfigured(f.Similar)), nil
}

func formatPinned(pinned []client.PinnedValue) string {
	var parts []string
	for _, p := range pinned {
		parts = append(parts, term.Line(approvals.PinnedValue(p).String()))
	}
	return cmp.Or(strings.Join(parts, " and "), "any values")
}

// formatGrant describes a standing approval in one line.
func formatGrant(g client.Grant) string {
	by := term.Line(listPeople(g.Approvers, g.Names))
	if g.Use > 0 {
		return fmt.Sprintf("call %d of %d under %s, approved by %s", g.Use, g.MaxCalls, term.Line(g.ID), by)
	}
	state := approvals.GrantEnd{State: approvals.GrantState(g.State), By: g.RevokedBy, Reason: g.Reason}.String()
	return fmt.Sprintf("%s; %d of %d calls used, until %s, with %s, approved by %s",
		term.Line(state), g.Used, g.MaxCalls, formatUTC(g.ExpiresAt), formatPinned(g.Same), by)
}

// receiptGrantRows returns the rows of a receipt that name its standing approval.
func receiptGrantRows(g *audit.ReceiptGrant) [][]string {
	if g == nil {
		return nil
	}
	rows := [][]string{{"Grant", fmt.Sprintf("call %d of %d under %s, valid until %s", g.Use, g.MaxCalls, term.Line(g.ID), formatUTC(g.ExpiresAt))}}
	if g.Run != "" {
		rows = append(rows, []string{"Run", term.Line(g.Run)})
	}
	for _, d := range g.Decisions {
		rows = append(rows, []string{"Granted by", term.Line(fmt.Sprintf("%s at stage %d, by %s, %s", receiptApprover(d), d.Stage, d.Method, formatUTC(d.At)))})
	}
	return rows
}
