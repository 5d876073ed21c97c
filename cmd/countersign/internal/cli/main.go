// Package cli is the countersign command line: its flags, its help and its commands. The serve,
// dev and doctor commands hand over to the packages service, dev and doctor.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/lmittmann/tint"

	"countersign/cmd/countersign/internal/lograte"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/postgres/pgurl"
	"countersign/internal/text/termtext"
	"countersign/policy"
	"countersign/telemetry"
)

// Exit codes of all commands. remote.go has those of the commands that call a server.
const (
	exitFailed = 1
	exitUsage  = 2
)

type commands struct {
	Init    initCmd    `cmd:"" help:"Set up a directory for serve: configuration, keys, database and Slack."`
	Dev     devCmd     `cmd:"" help:"Try everything on this machine: database, Slack emulator, demo upstream and receiver, demo policy. Nothing to configure."`
	Serve   serveCmd   `cmd:"" help:"Run the service with a configuration file and a real Slack."`
	Migrate migrateCmd `cmd:"" help:"Migrate a database to the schema of this build."`
	Backup  backupCmd  `cmd:"" help:"Write a checked backup of the database."`
	Restore restoreCmd `cmd:"" help:"Restore a backup, or move the data to another Postgres."`
	Policy  policyCmd  `cmd:"" help:"Test, explain and backtest policies."`
	Slack   slackCmd   `cmd:"" help:"Print the Slack app's manifest, or run a local Slack emulator."`
	Doctor  doctorCmd  `cmd:"" help:"Check what the service needs: database, configuration, Slack, upstreams."`
	Keys    keysCmd    `cmd:"" help:"Generate and check keys and secrets."`
	Audit   auditCmd   `cmd:"" help:"Search, export, verify and maintain the audit log."`

	Submit  submitCmd  `cmd:"" help:"Submit a call for approval." group:"Tickets"`
	Run     runCmd     `cmd:"" help:"Ask for approval once, then run a whole command." group:"Tickets"`
	Wait    waitCmd    `cmd:"" help:"Follow a ticket until it ends." group:"Tickets"`
	Tickets ticketsCmd `cmd:"" help:"List tickets, or show one." group:"Tickets"`
	Answer  answerCmd  `cmd:"" help:"Answer an approver's question." group:"Tickets"`
	Cancel  cancelCmd  `cmd:"" help:"Cancel a call." group:"Tickets"`
	MCP     mcpCmd     `cmd:"" name:"mcp" help:"Connect an MCP host to the server over standard input and output, or expose a local MCP server." group:"Tickets"`
	Approve approveCmd `cmd:"" help:"Approve a call." group:"People"`
	Deny    denyCmd    `cmd:"" help:"Deny a call." group:"People"`
	Ask     askCmd     `cmd:"" help:"Ask the requester for details." group:"People"`
	Grants  grantsCmd  `cmd:"" help:"List and revoke standing approvals." group:"People"`
	Stop    stopCmd    `cmd:"" help:"Stop a run." group:"People"`
	Resolve resolveCmd `cmd:"" help:"Record what became of a call that is in doubt." group:"People"`
	Login   loginCmd   `cmd:"" help:"Print a single-use link that logs you in to the console." group:"People"`
	Halt    haltCmd    `cmd:"" help:"Halt all upstream calls." group:"People"`
	Resume  resumeCmd  `cmd:"" help:"Resume upstream calls after a halt." group:"People"`

	Callbacks callbacksCmd `cmd:"" help:"Manage callback endpoints and list their deliveries." group:"Callbacks"`
	Redeliver redeliverCmd `cmd:"" help:"Send callbacks again." group:"Callbacks"`

	Completion completionCmd `cmd:"" help:"Print a shell completion script."`
	Version    versionCmd    `cmd:"" help:"Print the version."`
}

// environment holds the process's inputs and outputs, so that tests can replace them.
type environment struct {
	ctx     context.Context
	version string
	getenv  func(string) string
	stdin   io.Reader
	stdout  io.Writer
	stderr  io.Writer
	now     func() time.Time
}

// usageError is a mistake in the command line or the configuration.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

const description = `A gate in front of privileged APIs. A caller submits an HTTP call and gets a ticket at once;
people approve it in Slack; Countersign makes the call itself, once, and posts the signed
result to the caller's callback.

Start with:  countersign init   (or countersign dev, for a local demo)`

// Run executes one command line and returns the code for child.Exit. It prints errors to stderr, one line per problem.
func Run(ctx context.Context, version string, args []string, getenv func(string) string, stdin io.Reader, stdout, stderr io.Writer) int {
	code := -1
	parser, err := newParser(stdout, stderr, func(n int) { code = n })
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "countersign:", err)
		return exitFailed
	}
	if len(args) == 0 {
		args = []string{"--help"}
	}
	command, err := parser.Parse(args)
	if code >= 0 { // help was asked for and printed
		return code
	}
	if err != nil {
		_, _ = fmt.Fprintf(stderr, "countersign: %v\nSee %s --help.\n", err, parsedCommand(err))
		return exitUsage
	}
	if getenv, err = withEnvFile(command, getenv); err != nil {
		return exitCode(err, stderr)
	}
	env := environment{ctx: ctx, version: version, getenv: getenv, stdin: stdin, stdout: stdout, stderr: stderr, now: time.Now} //nolint:forbidigo // the one real clock
	return exitCode(command.Run(env), stderr)
}

// parsedCommand returns as much of the command as was parsed before an error.
func parsedCommand(err error) string {
	var mistake *kong.ParseError
	if errors.As(err, &mistake) && mistake.Context != nil {
		if command := mistake.Context.Selected(); command != nil {
			return command.FullPath()
		}
	}
	return "countersign"
}

// newParser builds the parser. exit is called after help is printed.
func newParser(stdout, stderr io.Writer, exit func(int)) (*kong.Kong, error) {
	var c commands
	return kong.New(&c, kong.Name("countersign"), kong.Description(description), kong.UsageOnError(),
		kong.Writers(stdout, stderr), kong.ConfigureHelp(kong.HelpOptions{Compact: true, WrapUpperBound: 100}),
		kong.Exit(exit))
}

func exitCode(err error, stderr io.Writer) int {
	if err == nil {
		return 0
	}
	text := pgurl.Explain(err)
	if errors.Is(err, context.Canceled) {
		text = strings.ReplaceAll(text, context.Canceled.Error(), "interrupted")
	}
	var reported reportedError
	if !errors.As(err, &reported) {
		_, _ = fmt.Fprintln(stderr, "countersign:", termtext.Escape(text))
	}
	var problems policy.Problems
	var usage usageError
	var config service.ConfigError
	var other codedError
	switch {
	case errors.As(err, &problems), errors.As(err, &usage), errors.As(err, &config):
		return exitUsage
	case errors.As(err, &other):
		return other.code
	}
	return exitFailed
}

type versionCmd struct{}

func (versionCmd) Run(env environment) error {
	_, err := fmt.Fprintln(env.stdout, "countersign", env.version)
	return err
}

// logFlags are shared by the commands that log.
type logFlags struct {
	LogLevel  string `help:"Minimum log level: debug, info (default), warn or error (or $LOG_LEVEL)." placeholder:"LEVEL"`
	LogFormat string `help:"text or json. Default: text on a terminal, otherwise json (or $LOG_FORMAT)." placeholder:"FORMAT"`
}

func (f logFlags) logger(env environment) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cmp.Or(f.LogLevel, env.getenv("LOG_LEVEL"), "info"))); err != nil {
		return nil, usageError{fmt.Errorf("--log-level: %w; use debug, info, warn or error", err)}
	}
	file, ok := env.stderr.(*os.File)
	terminal := ok && term.IsTerminal(file)
	var handler slog.Handler
	switch format := cmp.Or(f.LogFormat, env.getenv("LOG_FORMAT")); {
	case format == "json" || (format == "" && !terminal):
		handler = slog.NewJSONHandler(env.stderr, &slog.HandlerOptions{Level: level})
	case format == "text" || format == "":
		handler = tint.NewTextHandler(env.stderr, textLogOptions(level, terminal))
	default:
		return nil, usageError{fmt.Errorf("--log-format: %q is neither text nor json", format)}
	}
	if level > slog.LevelDebug {
		handler = lograte.Limit(handler)
	}
	return slog.New(telemetry.Traced(handler)), nil
}
