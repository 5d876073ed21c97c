package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2EEveryCommandHasHelp(t *testing.T) {
	t.Parallel()
	for args, words := range map[string][]string{
		"":                   {"Usage: countersign", "dev", "serve", "migrate", "keys", "Start with"},
		"--help":             {"Usage: countersign", "dev", "serve", "migrate", "keys"},
		"dev --help":         {"--port", "--dir", "--fresh", "--json", "Ctrl-C"},
		"serve --help":       {"--config", "--listen", "--check", "DATABASE_URL", "SIGTERM", "rules:"},
		"migrate --help":     {"--database-url", "countersign_app"},
		"keys --help":        {"keys new"},
		"keys new --help":    {"--json"},
		"version --help":     {"version"},
		"serve -h":           {"--config"},
		"dev --port=1 -h":    {"--port"},
		"keys new --json -h": {"--json"},
		"submit --help":      {"--wait", "--why", "COUNTERSIGN_KEY", "never part of the command line", "Exit codes"},
		"wait --help":        {"--timeout", "Ctrl-C", "Exit codes"},
		"tickets --help":     {"--mine", "--state", "Exit codes"},
		"approve --help":     {"--digest", "--yes", "--break-glass", "Exit codes"},
		"deny --help":        {"--digest", "Exit codes"},
		"ask --help":         {"Exit codes"},
		"answer --help":      {"Exit codes"},
		"cancel --help":      {"--reason", "Exit codes"},
		"resolve --help":     {"--reason", "Exit codes"},
		"redeliver --help":   {"--endpoint", "--since", "Exit codes"},
		"callbacks --help":   {"verify", "enable", "disable", "test", "deliveries"},
		"completion --help":  {"bash", "zsh", "fish"},
		"audit --help":       {"export", "verify"},
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			r := command(t, nil, strings.Fields(args)...)
			require.Equal(t, 0, r.code, "exit code; stderr:\n%s", r.stderr)
			require.Empty(t, r.stderr.String(), "help is no complaint")
			for _, w := range words {
				require.Contains(t, r.stdout.String(), w)
			}
		})
	}
}

func TestE2EEveryFlagIsExplained(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"dev", "serve", "migrate", "keys new", "keys hash", "keys check", "keys signing", "keys encryption", "submit", "wait", "tickets",
		"approve", "deny", "ask", "answer", "cancel", "resolve", "redeliver", "callbacks list", "callbacks test", "callbacks disable",
		"callbacks deliveries", "audit export", "audit verify", "audit query", "audit tail",
	} {
		r := command(t, nil, append(strings.Fields(name), "--help")...)
		help := strings.ReplaceAll(r.stdout.String(), "\n"+strings.Repeat(" ", 20), " ") // a long flag is explained on the next line
		for line := range strings.Lines(help) {
			if f := strings.Fields(line); len(f) > 0 && strings.HasPrefix(strings.TrimLeft(line, " "), "-") {
				require.Greater(t, len(f), 2, "%s explains its flag: %q", name, line)
			}
		}
	}
}

func TestE2EAMistypedCommandLineIsOneLineAndExitCode2(t *testing.T) {
	t.Parallel()
	for args, words := range map[string]string{
		"frobnicate":             "frobnicate",
		"serve --confg x":        "--confg",
		"serve":                  "--config",
		"tickets lst":            "no subcommand",
		"dev extra":              "extra",
		"dev --port many":        "--port",
		"keys old":               "old",
		"serve --log-level loud": "--log-level",
		"serve --log-format xml": "--log-format",
		"migrate":                "--database-url",
		"version --short":        "--short",
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			r := command(t, nil, strings.Fields(args)...)
			r.requireRefused(t, exitUsage, words)
			require.Empty(t, r.stdout.String(), "nothing on stdout")
		})
	}
}

func TestVersionIsPrinted(t *testing.T) {
	t.Parallel()
	for _, word := range []string{"version", "--version"} {
		r := command(t, nil, word)
		require.Equal(t, 0, r.code)
		require.Equal(t, "countersign "+testVersion+"\n", r.stdout.String())
	}
}

func TestHelpFitsAScreen(t *testing.T) {
	t.Parallel()
	text := command(t, nil, "help").stdout.String()
	require.LessOrEqual(t, strings.Count(text, "\n"), 50)
	require.NotRegexp(t, `.{81}`, text)
	require.Less(t, strings.Index(text, "\n  submit "), strings.Index(text, "\n  keys "))
	require.Equal(t, 1, strings.Count(text, "\n  audit "))
}

func TestHelpExplainsACommand(t *testing.T) {
	t.Parallel()
	for _, words := range [][]string{{"submit"}, {"audit"}, {"keys", "new"}, {"tickets"}} {
		r := command(t, nil, append([]string{"help"}, words...)...)
		require.Equal(t, 0, r.code)
		require.Contains(t, r.stdout.String(), "Usage: countersign "+strings.Join(words, " "))
		require.Equal(t, command(t, nil, append(words, "--help")...).stdout.String(), r.stdout.String())
	}
	command(t, nil, "help", "frobnicate").requireRefused(t, exitUsage, "frobnicate")
}

func TestAMistypedCommandLineNamesTheHelpOfItsCommand(t *testing.T) {
	t.Parallel()
	for args, command := range map[string]string{
		"frobnicate":                             "countersign",
		"callbacks disable end_1 --comment x":    "countersign callbacks disable",
		"callbacks disable end_1":                "countersign callbacks disable",
		"callbacks old":                          "countersign callbacks",
		"submit billing GET /x --weight 3":       "countersign submit",
		"tickets a b":                            "countersign tickets",
		"tickets view":                           "countersign tickets show",
		"keys new --jsn":                         "countersign keys new",
		"resolve tkt_1 perhaps --reason because": "countersign resolve",
	} {
		require.Contains(t, lineOf(t, args), "\nSee "+command+" --help.\n", args)
	}
}

// lineOf is what a command line is answered with on stderr.
func lineOf(t *testing.T, args string) string {
	t.Helper()
	return command(t, nil, strings.Fields(args)...).stderr.String()
}

// One flag says where the database is, whatever the command.
func TestE2EEveryCommandTakesTheDatabaseByOneName(t *testing.T) {
	t.Parallel()
	for _, args := range []string{
		"migrate", "doctor", "policy backtest x", "keys reencrypt", "audit export --out x", "audit sign --file x", "audit continue --reason x", "audit acknowledge --reason x ticket/x 1",
		"audit shred --reason x tkt_x", "audit retain --before 2025-01-01",
	} {
		parser, err := newParser(io.Discard, io.Discard, func(int) {})
		require.NoError(t, err)
		_, err = parser.Parse(append(strings.Fields(args), "--database-url", "postgres://db/x"))
		require.NoError(t, err, args)
	}
}
