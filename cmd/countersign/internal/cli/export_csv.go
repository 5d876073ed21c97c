package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/termtext"
)

// printCSV prints a spreadsheet from the server, and reports whether it has a row below its heading.
func printCSV(env environment, export func(io.Writer) error) (found bool, err error) {
	out := termtext.NewWriter(env.stdout) // the terminal must not depend on the server to escape
	var lines lineCounter
	err = export(io.MultiWriter(out, &lines))
	return lines > 1, cmp.Or(withExitCode(err), out.Flush())
}

type lineCounter int

func (c *lineCounter) Write(p []byte) (int, error) {
	*c += lineCounter(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

// warnOfNames follows a search that found nothing. A misspelt name must not look like an empty history.
func warnOfNames(env environment, what string, names ...string) {
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	if len(names) > 0 {
		_, _ = fmt.Fprintf(env.stderr, "No %s match. Check the spelling: an unknown name also matches nothing. You gave: %s\n", what, term.Line(strings.Join(names, ", ")))
	}
}
