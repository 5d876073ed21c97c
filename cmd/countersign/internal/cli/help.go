package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

const overview = `Usage: countersign <command> [flags]

A gate in front of privileged APIs. People approve the exact call in Slack,
and Countersign sends it once.
`

// sectionTitles are the headings of the sections in commands.
var sectionTitles = map[string]string{
	"start": "Start with", "call": "Make calls", "decide": "Decide", "operate": "Operate", "other": "Other",
}

// helpCmd lists help among the commands. withConventions turns it into --help, so it never runs.
type helpCmd struct {
	Command []string `arg:"" optional:"" help:"The command to explain, such as submit or keys new."`
}

// withConventions translates the spellings that gh and git have taught into this program's own.
func withConventions(args []string) []string {
	switch {
	case len(args) == 0:
		return []string{"--help"}
	case args[0] == "help":
		return slices.Concat(args[1:], []string{"--help"})
	case args[0] == "--version", args[0] == "-v":
		return slices.Concat([]string{"version"}, args[1:])
	}
	return args
}

// printHelp explains the selected command. Without one, it gives each command and each family one line.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	if ctx.Selected() != nil {
		return kong.DefaultHelpPrinter(options, ctx)
	}
	var text strings.Builder
	text.WriteString(overview)
	section := ""
	for _, command := range ctx.Model.Children {
		if next := command.Tag.Get("section"); next != section {
			section = next
			fmt.Fprintf(&text, "\n%s:\n", sectionTitles[section])
		}
		fmt.Fprintf(&text, "  %-12s%s\n", command.Name, command.Help)
	}
	text.WriteString("\nRun \"countersign help <command>\" for its flags and subcommands.\n")
	_, err := io.WriteString(ctx.Stdout, text.String())
	return err
}
