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
	"reflect"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/lmittmann/tint"

	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/telemetry"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/pgadmin"
	"countersign/internal/text/termtext"
	"countersign/policy"
)

// Exit codes of all commands. remote.go has those of the commands that call a server.
const (
	exitFailed = 1
	exitUsage  = 2
)

// commands are in the order of the help. Each help text fits one line of 80 columns.
type commands struct {
	Dev    devCmd    `cmd:"" section:"start" help:"Try everything on this machine, with nothing to configure."`
	Init   initCmd   `cmd:"" section:"start" help:"Set up a directory for serve."`
	Serve  serveCmd  `cmd:"" section:"start" help:"Run the service."`
	Check  checkCmd  `cmd:"" section:"start" help:"Check the configuration, or print its JSON Schema."`
	Doctor doctorCmd `cmd:"" section:"start" help:"Check the database, configuration, Slack and upstreams."`

	Submit  submitCmd  `cmd:"" section:"call" help:"Submit a call for approval."`
	Tickets ticketsCmd `cmd:"" section:"call" help:"List tickets, or show one."`
	Wait    waitCmd    `cmd:"" section:"call" help:"Follow a ticket until it ends."`
	Answer  answerCmd  `cmd:"" section:"call" help:"Answer an approver's question."`
	Cancel  cancelCmd  `cmd:"" section:"call" help:"Cancel a call."`
	Run     runCmd     `cmd:"" section:"call" help:"Ask for approval once, then run a whole command."`
	MCP     mcpCmd     `cmd:"" section:"call" help:"Connect an MCP host, or expose a local MCP server." name:"mcp"`

	Approve approveCmd `cmd:"" section:"decide" help:"Approve a call."`
	Deny    denyCmd    `cmd:"" section:"decide" help:"Deny a call."`
	Ask     askCmd     `cmd:"" section:"decide" help:"Ask the requester for details."`
	Stop    stopCmd    `cmd:"" section:"decide" help:"Stop a run."`
	Grants  grantsCmd  `cmd:"" section:"decide" help:"List and revoke standing approvals."`
	Login   loginCmd   `cmd:"" section:"decide" help:"Print a single-use link that logs you in to the console."`

	Resolve   resolveCmd   `cmd:"" section:"operate" help:"Record what became of calls that are in doubt."`
	Halt      haltCmd      `cmd:"" section:"operate" help:"Halt all upstream calls."`
	Resume    resumeCmd    `cmd:"" section:"operate" help:"Resume upstream calls after a halt."`
	Callbacks callbacksCmd `cmd:"" section:"operate" help:"Manage callback endpoints and list their deliveries."`
	Redeliver redeliverCmd `cmd:"" section:"operate" help:"Send callbacks again."`
	Policy    policyCmd    `cmd:"" section:"operate" help:"Test, explain and backtest policies."`
	Audit     auditCmd     `cmd:"" section:"operate" help:"Search, export, verify and maintain the audit log."`
	Keys      keysCmd      `cmd:"" section:"operate" help:"Generate and check keys and secrets."`
	Slack     slackCmd     `cmd:"" section:"operate" help:"Set up and check the Slack app, or run a Slack emulator."`
	Backup    backupCmd    `cmd:"" section:"operate" help:"Write a checked backup of the database."`
	Restore   restoreCmd   `cmd:"" section:"operate" help:"Restore a backup, or move the data to another Postgres."`
	Migrate   migrateCmd   `cmd:"" section:"operate" help:"Migrate a database to the schema of this build."`

	Help       helpCmd       `cmd:"" section:"other" help:"Explain a command, as COMMAND --help does."`
	Completion completionCmd `cmd:"" section:"other" help:"Print a shell completion script."`
	Version    versionCmd    `cmd:"" section:"other" help:"Print the version, as --version does."`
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
	// sharesProcess is set by tests, which run many commands in one process. The command then leaves the default logger
	// and the garbage collector alone.
	sharesProcess bool
	// mostConnections is service.Config.MostConnections.
	mostConnections int
	// hangup, if set, takes the place of SIGHUP, which would reach every test's service.
	hangup chan os.Signal
}

// usageError is a mistake in the command line or the configuration.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// Run executes one command line and returns the code for child.Exit. It prints errors to stderr, one line per problem.
func Run(ctx context.Context, version string, args []string, getenv func(string) string, stdin io.Reader, stdout, stderr io.Writer) int {
	env := environment{ctx: ctx, version: version, getenv: getenv, stdin: stdin, stdout: stdout, stderr: stderr}
	return env.run(args)
}

func (env environment) run(args []string) int {
	code := -1
	parser, err := newParser(env.stdout, env.stderr, func(n int) { code = n })
	if err != nil {
		_, _ = fmt.Fprintln(env.stderr, "countersign:", err)
		return exitFailed
	}
	command, err := parser.Parse(withConventions(args))
	if code >= 0 { // help was asked for and printed
		return code
	}
	if isBareGroup(err, args) {
		return env.run([]string{args[0], "--help"})
	}
	if err != nil {
		_, _ = fmt.Fprintf(env.stderr, "countersign: %s\nSee %s --help.\n", cmp.Or(adviceOnGuess(args), err.Error()), parsedCommand(err))
		return exitUsage
	}
	extended, keys, err := withEnvFile(command, env.getenv)
	if err != nil {
		return exitCode(err, env.stderr)
	}
	env.getenv = extended
	env.now = time.Now //nolint:forbidigo // the one real clock
	err = command.Run(env)
	if advice := keys.adviceOn(err); advice != "" {
		err = fmt.Errorf("%w. %s", err, advice)
	}
	return exitCode(err, env.stderr)
}

// isBareGroup reports whether parsing failed only because a group such as callbacks has no subcommand after it.
func isBareGroup(err error, args []string) bool {
	mistake, ok := errors.AsType[*kong.ParseError](err)
	if !ok || len(args) != 1 || mistake.Context == nil {
		return false
	}
	group := mistake.Context.Selected()
	return group != nil && len(group.Children) > 0
}

// parsedCommand returns as much of the command as was parsed before an error.
func parsedCommand(err error) string {
	mistake, ok := errors.AsType[*kong.ParseError](err)
	if !ok || mistake.Context == nil || mistake.Context.Selected() == nil {
		return "countersign"
	}
	command := mistake.Context.Selected()
	if command.Hidden {
		command = command.Parent
	}
	path := ""
	for ; command != nil; command = command.Parent { // FullPath would add the aliases
		path = command.Name + " " + path
	}
	return strings.TrimSpace(path)
}

// newParser builds the parser. exit is called after help is printed.
func newParser(stdout, stderr io.Writer, exit func(int)) (*kong.Kong, error) {
	var c commands
	return kong.New(&c, kong.Name("countersign"), kong.UsageOnError(), kong.Help(printHelp),
		kong.Writers(stdout, stderr), kong.ConfigureHelp(kong.HelpOptions{Compact: true, WrapUpperBound: 100}),
		kong.NamedMapper("id", kong.MapperFunc(decodeID)), kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(decodeDuration)),
		kong.Exit(exit))
}

func exitCode(err error, stderr io.Writer) int {
	if err == nil {
		return 0
	}
	text := pgadmin.ExplainError(err)
	if errors.Is(err, context.Canceled) {
		text = strings.ReplaceAll(text, context.Canceled.Error(), "interrupted")
	}
	var reported reportedError
	if !errors.As(err, &reported) {
		_, _ = fmt.Fprintln(stderr, "countersign:", termtext.Escape(forReader(stderr, err, text)))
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
	LogLevel  string `help:"Minimum log level: debug, info (default), warn or error (or $LOG_LEVEL)." placeholder:"LEVEL" completes:"debug,info,warn,error"`
	LogFormat string `help:"text or json. Default: text on a terminal, otherwise json (or $LOG_FORMAT)." placeholder:"FORMAT" completes:"text,json"`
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
		handler = limitRepeats(handler)
	}
	return slog.New(telemetry.Traced(handler)), nil
}
