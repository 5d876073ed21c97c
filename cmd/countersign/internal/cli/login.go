package cli

import (
	"fmt"

	"countersign/cmd/countersign/internal/term"
)

type loginCmd struct{ remoteFlags }

// Help is shown below the flags.
func (loginCmd) Help() string {
	return `It needs a personal key, and neither Slack nor an identity provider. The link works once, for five
minutes. The session has your roles, but cannot change passkeys or Slack accounts.

` + remoteHelp
}

// Run prints a login link.
func (c loginCmd) Run(env environment) error {
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	link, err := remote.LoginLink(env.ctx)
	if err != nil {
		return withExitCode(err)
	}
	if c.JSON {
		return encodeJSON(env, link)
	}
	_, _ = fmt.Fprintln(env.stderr, "Open this link within five minutes. It works once.")
	_, err = fmt.Fprintln(env.stdout, term.Line(link.URL))
	return err
}
