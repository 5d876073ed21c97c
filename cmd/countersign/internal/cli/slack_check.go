package cli

import (
	"errors"
	"time"

	"countersign/cmd/countersign/internal/doctor"
)

type slackCheckCmd struct {
	databaseFlags
	Channel string        `help:"Channel for the test card, by name or ID. Default: the first one in the configuration." placeholder:"NAME"`
	Timeout time.Duration `help:"How long to wait for each of your steps. Default: 2m." default:"2m" placeholder:"DURATION"`
	Full    bool          `help:"Also test a large acknowledgement, a form, a private reply, the Home tab and the slash command."`
}

// Help is shown below the flags.
func (slackCheckCmd) Help() string {
	return `Posts a test card, and waits while you press its button and submit its dialog. The running service
receives both, as it would an approval. The command then updates the card, replies in its thread,
and sends you a direct message. It opens no ticket, and sends no call. It warns if your click on a
real card would be refused.

With --full, you also fill in a form, open the Home tab and type the slash command. That takes about
two minutes. It does not start while a process of an older version runs.

It prints one line for each step. A failed step names the likely cause, and the exit code is then 1.
The output has no secret, so you can paste it into a bug report.`
}

// Run runs the check.
func (c slackCheckCmd) Run(env environment) error {
	path, err := c.path(env)
	if err != nil {
		return err
	}
	if c.Timeout <= 0 {
		return usageError{errors.New("--timeout must be positive, such as 2m")}
	}
	return doctor.CheckSlack(env.ctx, doctor.Options{
		ConfigPath: path, DatabaseURL: c.Database, Getenv: env.getenv, Now: env.now, Stdout: env.stdout, Stderr: env.stderr, Style: stdoutStyle(env),
	}, doctor.SlackCheck{Channel: c.Channel, Timeout: c.Timeout, Full: c.Full})
}
