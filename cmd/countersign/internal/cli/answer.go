package cli

import "countersign/client"

type answerCmd struct {
	remoteFlags
	Question int    `help:"The number of the question. The answer is refused if another is open by now. Default: the open one." placeholder:"N"`
	ID       string `arg:"" type:"id" help:"The ticket."`
	Text     string `arg:"" help:"The answer."`
}

// Help is shown below the flags.
func (answerCmd) Help() string {
	return `Answers a ticket's open question. It needs the key of the caller, or of a person who counts as
the requester.

` + remoteHelp
}

// Run answers a question.
func (c answerCmd) Run(env environment) error {
	return c.act(env, func(remote *client.Client) (client.Ticket, error) {
		if c.Question == 0 {
			return remote.Answer(env.ctx, c.ID, c.Text)
		}
		return remote.AnswerQuestion(env.ctx, c.ID, c.Question, c.Text)
	})
}

type askCmd struct {
	remoteFlags
	ID   string `arg:"" type:"id" help:"The ticket."`
	Text string `arg:"" help:"The question."`
}

// Help is shown below the flags.
func (askCmd) Help() string {
	return `Asks the requester for details. It needs the key of a person who may decide.

` + remoteHelp
}

// Run asks a question.
func (c askCmd) Run(env environment) error {
	return c.act(env, func(remote *client.Client) (client.Ticket, error) { return remote.Ask(env.ctx, c.ID, c.Text) })
}

type cancelCmd struct {
	remoteFlags
	Reason string `help:"The reason." placeholder:"TEXT" short:"m"`
	ID     string `arg:"" type:"id" help:"The ticket."`
}

// Help is shown below the flags.
func (cancelCmd) Help() string {
	return `Cancels a call. A call that is already being sent is not stopped, and ends with its real outcome.
It needs the key of the caller, a requester or an operator. An approver's key works once they have approved the call, or once it is approved.

` + remoteHelp
}

// Run cancels a ticket.
func (c cancelCmd) Run(env environment) error {
	return c.act(env, func(remote *client.Client) (client.Ticket, error) { return remote.Cancel(env.ctx, c.ID, c.Reason) })
}

// act applies one operation to a ticket and prints its new state.
func (f remoteFlags) act(env environment, do func(*client.Client) (client.Ticket, error)) error {
	remote, err := f.connect(env)
	if err != nil {
		return err
	}
	t, err := do(remote)
	if err != nil {
		return withExitCode(err)
	}
	return f.printState(env, t)
}
