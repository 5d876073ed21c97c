package cli

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
)

// decideFlags are shared by approve and deny.
type decideFlags struct {
	remoteFlags
	Comment string `help:"The reason. Some rules require one." placeholder:"TEXT" short:"m"`
	Stage   int    `help:"Stage to decide on, starting at 1. Default: the current stage." placeholder:"N"`
	Digest  string `help:"Digest of the call that you reviewed. The decision is refused if the ticket's differs." placeholder:"HEX"`
	Yes     bool   `help:"Skip the confirmation. Needs --digest."`
	ID      string `arg:"" type:"id" help:"The ticket."`
}

type approveCmd struct {
	decideFlags
	similarFlags
	BreakGlass bool `help:"Approve alone and skip all stages, if the rule allows it. Needs --comment, and is announced."`
}

type denyCmd struct{ decideFlags }

const decideHelp = `Shows the call as it will be sent, and asks for confirmation. It needs a person's key. The ID
may be the short one on a card. In scripts, give --yes, the whole ID and the digest from
"countersign tickets ID --json". The decision counts only for that digest.

`

// Help is shown below the flags.
func (approveCmd) Help() string { return decideHelp + remoteHelp }

// Help is shown below the flags.
func (denyCmd) Help() string { return decideHelp + remoteHelp }

// Run approves one call.
func (c approveCmd) Run(env environment) error {
	if err := c.similarFlags.check(c.BreakGlass); err != nil {
		return usageError{err}
	}
	if !c.BreakGlass {
		return c.decide(env, client.Approve, "", c.similarFlags)
	}
	if c.Comment == "" && (c.Yes || !interactive(env)) {
		return usageError{errors.New("--break-glass needs --comment: say why it cannot wait")}
	}
	return c.decide(env, client.BreakGlass, "Break the glass: approve alone and skip all stages? This is recorded and announced.", similarFlags{})
}

// Run denies one call.
func (c denyCmd) Run(env environment) error {
	return c.decide(env, client.Deny, "Deny this call?", similarFlags{})
}

// decide shows the call, asks for confirmation, and sends a decision bound to the digest that was shown.
func (f decideFlags) decide(env environment, verdict client.Verdict, question string, similar similarFlags) error {
	if err := f.check(env); err != nil {
		return usageError{err}
	}
	remote, err := f.connect(env)
	if err != nil {
		return err
	}
	if _, short := approvals.ParseShortID(f.ID); short && f.Yes {
		return usageError{fmt.Errorf("a decision with --yes needs the ticket's whole ID; countersign tickets %s shows it", f.ID)}
	}
	t, err := remote.Ticket(env.ctx, f.ID)
	if err != nil {
		return withExitCode(err)
	}
	if t.Call == nil { // only people's keys get the call
		return codedError{errors.New("a caller's key cannot decide: use a person's key"), exitNotAllowed}
	}
	if f.Digest != "" && !strings.EqualFold(f.Digest, t.Digest) {
		return fmt.Errorf("the digest of ticket %s is %s, not the one given: review the ticket again", term.Line(t.ID), term.Line(t.Digest))
	}
	var calls int
	if similar.Similar > 0 {
		var scope string
		if calls, scope, err = similar.scope(t); err != nil {
			return err
		}
		question = "Approve this call, and " + scope + "?"
	}
	if f.Yes {
		_, err = io.WriteString(env.stderr, formatBriefing(styleFor(env, env.stderr), t))
	} else {
		f.Comment, err = prompt{env: env, remote: remote, verdict: verdict, question: question}.ask(t, f.Comment)
	}
	if err != nil {
		return err
	}
	stage := f.Stage
	if stage == 0 && t.Stage != nil {
		stage = t.Stage.Index
	}
	var after client.Ticket
	if calls > 0 {
		after, err = remote.ApproveSimilar(env.ctx, t.ID, t.Digest, stage, f.Comment, similar.Similar, calls)
	} else {
		after, err = remote.Decide(env.ctx, t.ID, verdict, t.Digest, stage, f.Comment)
	}
	if err != nil {
		return withExitCode(err)
	}
	return f.printState(env, after)
}

func (f decideFlags) check(env environment) error {
	raw, err := hex.DecodeString(f.Digest)
	switch {
	case f.Digest != "" && (err != nil || len(raw) != 32):
		return errors.New("--digest must be the ticket's whole digest, 64 hexadecimal digits")
	case f.Yes && f.Digest == "":
		return errors.New("--yes needs --digest, so that the decision applies to the call you reviewed")
	case !f.Yes && !interactive(env):
		return errors.New("there is no terminal to confirm on: give --yes and --digest")
	}
	return nil
}

// printState prints a ticket's state in one line.
func (f remoteFlags) printState(env environment, t client.Ticket) error {
	if f.JSON {
		return printJSON(env, t.Raw)
	}
	p := stdoutStyle(env)
	line := p.Bold(term.Line(t.ID)) + "  " + stateText(p, t)
	if s := t.Stage; s != nil && !t.Done && t.ApprovedAt == nil {
		line += fmt.Sprintf(", stage %d of %d: %d of %d approvals", s.Index, s.Of, s.Have, s.Needed)
	}
	if why := cmp.Or(findingLine(t), cutShort(t)); why != "" {
		line += "; " + term.Line(why)
	} else if t.Error != nil && (t.State == client.Failed || t.State == client.OutcomeUnknown) {
		line += "; " + term.Line(t.Error.Detail)
	}
	if t.Duplicate != nil {
		line += "; " + p.Bad("duplicate:") + " " + term.Line(duplicateLine(t))
	}
	if t.Grant != nil {
		line += "\nstanding approval: " + formatGrant(*t.Grant)
	}
	_, err := fmt.Fprintln(env.stdout, line)
	return err
}

// formatBriefing formats what an approver must know beside the call. The warnings come last, next to the prompt.
func formatBriefing(p term.Style, t client.Ticket) (text string) {
	for _, remark := range t.Remarks {
		text += p.Dim("Note:") + " " + term.Line(remark) + "\n"
	}
	return text + formatWarnings(p, t)
}

// formatWarnings formats the warnings of a ticket's card, one on each line.
func formatWarnings(p term.Style, t client.Ticket) (text string) {
	for _, warning := range t.Warnings {
		label := p.Bad("Warning:")
		if slices.Contains(t.MinorWarnings, warning) {
			label = p.Bold("Note:")
		}
		text += label + " " + term.Line(warning) + "\n"
	}
	return text
}
