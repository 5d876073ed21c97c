package cli

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
)

// prompt asks a person at a terminal to confirm a verdict.
type prompt struct {
	env     environment
	remote  *client.Client
	verdict client.Verdict
	// question is "" for a plain approval.
	question string
	input    *bufio.Scanner
}

// triedVote is how a verdict would fare, according to the ticket's field your_vote.
type triedVote struct {
	Status       int         `json:"status"`
	Code         client.Code `json:"code"`
	Detail       string      `json:"detail"`
	NeedsComment bool        `json:"needs_comment"`
	Consequence  string      `json:"consequence"`
}

// ask shows the call, and asks for a missing comment and for confirmation. It asks nothing if the verdict cannot count. It
// returns the comment.
func (p prompt) ask(t client.Ticket, comment string) (string, error) {
	var votes map[client.Verdict]triedVote
	_ = p.remote.TicketField(p.env.ctx, t.ID, "your_vote", &votes) // after an error, the server still checks the decision
	vote := votes[p.verdict]
	if vote.Code != "" {
		return "", withExitCode(&client.ProblemError{Status: vote.Status, Code: vote.Code, Detail: vote.Detail, Instance: "/v1/tickets/" + t.ID})
	}
	style := styleFor(p.env, p.env.stderr)
	if _, err := io.WriteString(p.env.stderr, formatCall(style, t)+formatBriefing(style, t)); err != nil {
		return "", err
	}
	p.input = bufio.NewScanner(p.env.stdin)
	if comment == "" && (vote.NeedsComment || p.verdict == client.BreakGlass) {
		var err error
		if comment, err = p.read("Reason (needed): "); err != nil {
			return "", err
		}
		if comment == "" {
			return "", errors.New("nothing was decided, because this decision needs a reason")
		}
	}
	if t.Duplicate != nil && vote.Consequence != "" {
		vote.Consequence = "This call is a duplicate, so your approval will not send it."
	}
	question := strings.TrimSpace(term.Line(vote.Consequence) + " " + p.question)
	return comment, p.confirm(t, cmp.Or(question, "Approve this call?"))
}

// confirm accepts only the whole word "yes". For an approval, it asks again if the ticket's warnings changed meanwhile.
func (p prompt) confirm(shown client.Ticket, question string) error {
	const shortQuestion = 50 // leaves room for the answer on a narrow terminal
	gap := " "
	if len(question) > shortQuestion {
		gap = "\n"
	}
	for {
		switch answer, err := p.read(question + gap + "Type yes: "); {
		case err != nil:
			return err
		case !strings.EqualFold(answer, "yes"):
			return errors.New("nothing was decided")
		case p.verdict == client.Deny:
			return nil
		}
		current, err := p.remote.Ticket(p.env.ctx, shown.ID)
		if err != nil {
			return withExitCode(err)
		}
		closed := !approvals.State(current.State).Open() // the decision gets the reason
		if closed || slices.Equal(current.Warnings, shown.Warnings) {
			return nil
		}
		shown = current
		warnings := cmp.Or(formatBriefing(styleFor(p.env, p.env.stderr), shown), "There are none now.\n")
		if _, err := io.WriteString(p.env.stderr, "\nThe warnings have changed, so nothing was decided yet.\n"+warnings); err != nil {
			return err
		}
	}
}

// read prints a question, and returns the next line.
func (p prompt) read(question string) (string, error) {
	if _, err := io.WriteString(p.env.stderr, question); err != nil {
		return "", err
	}
	got := make(chan string, 1)
	go func() { // a terminal read cannot be cancelled
		p.input.Scan()
		got <- p.input.Text()
	}()
	select {
	case text := <-got:
		return strings.TrimSpace(text), nil
	case <-p.env.ctx.Done():
		return "", withExitCode(p.env.ctx.Err())
	}
}

// formatCall formats a ticket as its card reads: the title, who asks and why, and the call exactly as it will be sent.
func formatCall(p term.Style, t client.Ticket) string {
	lines := []string{formatTitle(p, t)}
	if t.Summary != nil && t.Summary.Title != "" {
		lines = append(lines, term.Line(t.Target()))
	}
	if t.Summary != nil && t.Summary.Error != "" {
		lines = append(lines, "No summary: "+term.Line(t.Summary.Error))
	}
	for _, h := range t.Call.Headers {
		if !strings.EqualFold(h.Name, "Content-Type") || h.Value != "application/json" {
			lines = append(lines, term.Line(h.Name+": "+h.Value))
		}
	}
	text := strings.Join(lines, "\n") + "\n" + formatBody(p, t)
	if t.NotBefore != nil {
		text += "Not sent before " + formatLocal(*t.NotBefore) + "\n"
	}
	if !t.Call.Complete {
		text += p.Bad("The call cannot be shown in full here.") + " Do not approve it based on this output.\n"
	}
	return text
}

func formatTitle(p term.Style, t client.Ticket) string {
	title := t.Target()
	if t.Summary != nil {
		title = cmp.Or(t.Summary.Title, title)
	}
	line := p.Bold(term.Line(title)) + " · " + term.Line(askedBy(t))
	if t.Justification != "" {
		line += ` · "` + term.Line(t.Justification) + `"`
	}
	return line
}

// formatBody indents a body of several lines, so that none of them can pass for a warning or a question.
func formatBody(p term.Style, t client.Ticket) string {
	switch c := t.Call; {
	case t.Run != nil:
		return labelled(p, runRows(t)) + formatStatement(p, runStatement(t))
	case c.BodyBase64 != "":
		return fmt.Sprintf("%d bytes of binary data, in base64:\n%s", c.BodyBytes, term.Lines("  ", c.BodyBase64))
	case c.Body == "":
		return ""
	case strings.HasPrefix(c.Body, "{") && !strings.Contains(c.Body, "\n"):
		return term.Lines("", c.Body)
	default:
		return term.Lines("  ", c.Body)
	}
}
