package cli

import (
	"countersign/cmd/countersign/internal/doctor"
	"countersign/cmd/countersign/internal/setup"
)

type initCmd struct {
	Upstream     string   `help:"The API to gate." placeholder:"NAME=URL"`
	Preset       string   `help:"The API's preset. Default: chosen by its host, else generic." placeholder:"NAME" completes:"$presets"`
	OpenAPI      string   `help:"Draft a rule and a summary for each operation of this description that changes something." placeholder:"FILE" name:"openapi"`
	Operations   []string `help:"Draft rules only for these: IDs, \"METHOD /path\", patterns with *, or tag:NAME." placeholder:"LIST"`
	AWSService   string   `help:"The signing name of an AWS service. Default: chosen by its host." placeholder:"NAME" name:"aws-service"`
	AWSRegion    string   `help:"The region of an AWS service. Default: the one in its host." placeholder:"NAME" name:"aws-region"`
	Channel      string   `help:"Slack channel for approval requests." placeholder:"NAME"`
	Approvers    string   `help:"The Slack user group that approves, or people separated by commas: names, e-mail addresses or member IDs." placeholder:"GROUP"`
	Caller       string   `help:"Name of the program that will call. Default: the API's name with -bot." placeholder:"NAME"`
	Callback     string   `help:"Where that program receives callbacks. Default: nowhere." placeholder:"URL"`
	PublicURL    string   `help:"The https address at which Slack reaches the service. Default: Socket Mode, which needs none." placeholder:"URL"`
	Socket       bool     `help:"Use Socket Mode even with --public-url, for a service that Slack cannot reach."`
	Listen       string   `help:"Address for the service to listen on." default:"127.0.0.1:8080" placeholder:"HOST:PORT"`
	Dir          string   `help:"Directory to write. Default: the current one." default:"." placeholder:"DIR"`
	DataDir      string   `help:"Directory that the service writes to. Default: data, inside --dir, or /var/lib/countersign with the Debian package." placeholder:"DIR"`
	DatabaseName string   `help:"Name of the database to create. Default: countersign." default:"countersign" placeholder:"NAME"`
}

// Help is shown below the flags.
func (initCmd) Help() string {
	return `Writes a configuration with a starter policy, its keys, an env file, the Slack app's manifest and a
policy test. It never overwrites a file. It then runs doctor and prints a call to try.

Without --upstream or --preset, it asks questions. With one of them, it asks nothing and reads
these variables:

  NAME_TOKEN             the API's token, such as GITHUB_TOKEN for the upstream github
  SLACK_BOT_TOKEN        needed with --channel and --approvers; until it is set, init writes
                         only the manifest
  SLACK_APP_TOKEN        or SLACK_SIGNING_SECRET with --public-url and without --socket
  SLACK_API_URL          for GovSlack or the emulator
  MIGRATE_DATABASE_URL   a Postgres administrator; without it, the embedded Postgres is used`
}

// Run writes a working directory and checks it.
func (c initCmd) Run(env environment) error {
	return setup.Run(env.ctx, setup.Options{
		Upstream: c.Upstream, Preset: c.Preset, OpenAPI: c.OpenAPI, Channel: c.Channel, Approvers: c.Approvers,
		Operations: c.Operations, AWSService: c.AWSService, AWSRegion: c.AWSRegion,
		Caller: c.Caller, Callback: c.Callback, Socket: c.Socket, PublicURL: c.PublicURL, Listen: c.Listen, Dir: c.Dir, DataDir: c.DataDir, DatabaseName: c.DatabaseName,
		Getenv: env.getenv, Stdin: env.stdin, Stdout: env.stdout,
		Doctor: doctor.Options{Operator: operator(), Now: env.now, Style: stdoutStyle(env)},
	})
}
