package cli

import (
	"errors"

	"countersign/cmd/countersign/internal/slackapp"
	"countersign/slack/emulator"
)

type slackEmulatorCmd struct {
	Listen       string `help:"Loopback address to listen on. Default: 127.0.0.1:7400." default:"127.0.0.1:7400" placeholder:"HOST:PORT"`
	Interactions string `help:"URL of the app under test that receives clicks and modals." placeholder:"URL"`
	Events       string `help:"URL that receives events." placeholder:"URL"`
	Commands     string `help:"URL that receives slash commands." placeholder:"URL"`
	Socket       bool   `help:"Use Socket Mode instead of the URLs."`
	Enterprise   string `help:"Make the workspace part of the Enterprise Grid organisation with this id." placeholder:"ID"`
	OrgInstall   bool   `help:"Install the app for the whole organisation. Needs --enterprise."`
}

// Help is shown below the flags.
func (slackEmulatorCmd) Help() string {
	return `Runs a small local workspace with people, channels and user groups. It prints the address of its
page, and the token and signing secret for an app. Ctrl-C stops it. Nothing is saved.`
}

// Run serves the emulator until the process is stopped.
func (c slackEmulatorCmd) Run(env environment) error {
	if c.OrgInstall && c.Enterprise == "" {
		return usageError{errors.New("--org-install needs an organisation. Add --enterprise E0123ABCD")}
	}
	return emulator.RunStandalone(env.ctx, c.Listen, env.stdout, emulator.Config{
		InteractionsURL: c.Interactions, EventsURL: c.Events, CommandsURL: c.Commands, SocketMode: c.Socket,
		EnterpriseID: c.Enterprise, OrgInstall: c.OrgInstall, Scopes: slackapp.Starter().ScopeNames(),
	})
}
