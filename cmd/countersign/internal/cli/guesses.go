package cli

import (
	"fmt"
	"slices"
	"strings"

	"countersign/cmd/countersign/internal/term"
)

// guesses are the commands that users expect from other programs, and what to do instead.
var guesses = []struct {
	commands []string
	advice   string
}{
	{
		[]string{"validate", "lint", "config", "configtest", "check-config", "policy check", "policy validate", "policy lint"},
		"To check the configuration, run countersign check",
	},
	{[]string{"schema", "config schema"}, "To print the configuration's JSON Schema, run countersign check --schema"},
	{[]string{"test"}, "To check the configuration, run countersign check. To test its rules, run countersign policy test FILE"},
	{[]string{"verify"}, "To check the configuration, run countersign check. To verify the audit log, run countersign audit verify"},
	{[]string{"status", "health", "ping"}, "For the state of the service, run countersign doctor. For that of calls, run countersign tickets"},
	{[]string{"whoami", "keys whoami", "keys show"}, "To see whose a key is, run countersign keys check --key-file FILE"},
	{
		[]string{"reload", "config reload"},
		"The service reloads its configuration within seconds of a change, and on SIGHUP. countersign doctor shows whether it is in effect",
	},
	{
		[]string{"rotate", "keys rotate"},
		"To rotate an API key, run countersign keys new, and list both keys for a while (docs/reference/configuration.md#keys). " +
			"To rotate the keyset, run countersign keys encryption --rotate FILE",
	},
	{[]string{"keys create", "keys generate", "keys add"}, "To make an API key, run countersign keys new"},
	{[]string{"keys revoke", "keys delete", "keys remove"}, "To revoke a key, remove its hash from the configuration. countersign keys check shows whose it is"},
	{[]string{"keys list", "keys ls"}, "The configuration has the keys' hashes. To see whose a key is, run countersign keys check --key-file FILE"},
	{[]string{"slack test", "slack status"}, "To test the connection to Slack, run countersign slack check"},
	{[]string{"start", "server", "up"}, "To start the service, run countersign serve"},
	{[]string{"setup", "install"}, "To set up a directory, run countersign init"},
	{[]string{"list", "ls", "show", "pending"}, "To list tickets or show one, run countersign tickets"},
	{[]string{"reject"}, "To deny a call, run countersign deny"},
	{[]string{"logs", "log"}, "To follow the audit log, run countersign audit tail"},
}

// adviceOnGuess names the right command for a command line that does not parse, or returns "".
func adviceOnGuess(args []string) string {
	switch {
	case len(args) == 2 && (args[0] == "check" || args[0] == "serve") && !strings.HasPrefix(args[1], "-"):
		return fmt.Sprintf("%s takes no argument. Write --config %s.", args[0], term.Line(args[1]))
	case len(args) == 3 && args[0] == "keys" && (args[1] == "hash" || args[1] == "check") && !strings.HasPrefix(args[2], "-"):
		return "keys " + args[1] + " takes no argument. Write --key-file FILE, or pass the key on standard input." // the argument may be the key
	}
	for words := min(len(args), 2); words > 0; words-- {
		command := strings.Join(args[:words], " ")
		for _, guess := range guesses {
			if slices.Contains(guess.commands, command) {
				return fmt.Sprintf("there is no command %q. %s.", command, guess.advice)
			}
		}
	}
	return ""
}
