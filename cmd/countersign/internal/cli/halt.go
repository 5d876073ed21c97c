package cli

import (
	"fmt"

	"countersign/client"
)

type haltCmd struct {
	remoteFlags
	Reason string `help:"The reason, for the audit log." required:"" placeholder:"TEXT" short:"m" aliases:"why"`
}

// Help is shown below the flags.
func (haltCmd) Help() string {
	return `Once this command succeeds, no process starts an upstream call until countersign resume. Calls in
flight finish. Approved calls wait until their deadline. It needs an operator's key.

` + remoteHelp
}

// Run halts all calls.
func (c haltCmd) Run(env environment) error {
	return c.switchCalls(env, true, func(remote *client.Client) error { return remote.Halt(env.ctx, c.Reason) })
}

type resumeCmd struct {
	remoteFlags
	Reason string `help:"The reason, for the audit log." placeholder:"TEXT" short:"m" aliases:"why"`
}

// Help is shown below the flags.
func (resumeCmd) Help() string {
	return "The approved calls that waited are sent. It needs an operator's key.\n\n" + remoteHelp
}

// Run ends a halt.
func (c resumeCmd) Run(env environment) error {
	return c.switchCalls(env, false, func(remote *client.Client) error { return remote.Resume(env.ctx, c.Reason) })
}

// switchCalls changes the kill switch and prints its new state.
func (f remoteFlags) switchCalls(env environment, halted bool, change func(*client.Client) error) error {
	remote, err := f.connect(env)
	if err != nil {
		return err
	}
	if err := change(remote); err != nil {
		return withExitCode(err)
	}
	if f.JSON {
		return encodeJSON(env, map[string]bool{"halted": halted})
	}
	text := "Calls are resumed."
	if halted {
		text = "Calls are halted. Those in flight finish, and approved ones wait for countersign resume."
	}
	_, err = fmt.Fprintln(env.stdout, text)
	return err
}
