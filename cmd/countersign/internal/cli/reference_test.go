package cli

import (
	"strconv"
	"strings"
	"testing"

	"countersign/test/manual"
)

func TestReferencePageOfCommands(t *testing.T) {
	t.Parallel()
	var page strings.Builder
	page.WriteString("# Commands\n\n`countersign --help` lists the commands. `countersign help COMMAND` explains one, with its flags.\n")
	page.WriteString("\n## Exit codes\n\n" + manual.Header("code", "meaning"))
	for code, meaning := range []string{
		0:              "Done. After a wait, the call succeeded.",
		exitFailed:     "The server is unreachable, or another error.",
		exitUsage:      "The command line or a file is invalid.",
		exitDenied:     "The call was denied.",
		exitEnded:      "The ticket expired or was cancelled.",
		exitUpstream:   "The upstream failed or was unreachable, or a finding has disproved a success. Read took_effect before you repeat the call.",
		exitUnknown:    "The outcome is unknown. Check before you repeat the call.",
		exitNotDone:    "`--timeout` or a signal ended the wait. The ticket continues. If the command tried to cancel it, the cancel failed, or the call is still being sent.",
		exitNotAllowed: "Not allowed, or not found.",
		exitTampered:   "`audit verify` found a problem.",
		exitTruncated:  "The printed body of a successful read, or of `--result`, is truncated. `submit --wait` of a write only warns, and exits with 0.",
		exitDuplicate:  "A rule with `unique` refused the call as a duplicate.",
	} {
		page.WriteString(manual.Row(strconv.Itoa(code), meaning))
	}
	page.WriteString("\n`countersign run` has [its own](runs.md#exit-status-and-signals).\n")
	manual.RequireGenerated(t, "commands.md", page.String())
}
