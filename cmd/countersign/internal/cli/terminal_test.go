package cli

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lmittmann/tint"
	"github.com/stretchr/testify/require"
)

// hostileText has an escape sequence, its one-byte form, a carriage return and a bidirectional override.
const hostileText = "a\x1b[2J\u009b2J\rb\u202ec"

func requireNoControls(t *testing.T, output, what string) {
	t.Helper()
	require.False(t, strings.ContainsAny(strings.ReplaceAll(output, "\r\n", "\n"), "\x1b\u009b\r\u202e"), "%s: %q", what, output)
}

func TestE2ECommandsEscapeWhatCallersWrote(t *testing.T) {
	t.Parallel()
	raw, err := os.ReadFile("testdata/submit-escapes.json")
	require.NoError(t, err)
	var call struct{ Upstream, Method, Path, Justification string }
	require.NoError(t, json.Unmarshal(raw, &call))
	o := openOffice(t)
	r := o.run(t, "bot", "submit", call.Upstream, call.Method, call.Path, "--json", "--why", call.Justification)
	require.Equal(t, 0, r.code, r.stderr)
	r = o.run(t, "bot", "submit", "billing", "POST", "/a", "--json", "--why", hostileText)
	require.Equal(t, 0, r.code, r.stderr)
	id, _ := document(t, r.stdout.String())["id"].(string)
	r = o.run(t, "bo", "deny", id, "--comment", hostileText, "--yes", "--digest", o.digest(t, id))
	require.Equal(t, 0, r.code, r.stderr)

	for _, args := range [][]string{
		{"dora", "audit", "query"},
		{"dora", "audit", "query", "--json"},
		{"dora", "audit", "query", "--csv"},
		{"bot", "tickets"},
		{"bot", "tickets", "--json"},
		{"bot", "tickets", id},
		{"bot", "tickets", id, "--json"},
		{"bot", "wait", id},
	} {
		r = o.run(t, args[0], args[1:]...)
		require.NotEmpty(t, r.stdout.String(), "%v: %s", args, r.stderr)
		requireNoControls(t, r.stdout.String()+r.stderr.String(), strings.Join(args, " "))
	}
	r = o.run(t, "dora", "audit", "query", "--csv", "--type", "ticket.created")
	rows, err := csv.NewReader(strings.NewReader(r.stdout.String())).ReadAll()
	require.NoError(t, err)
	require.Contains(t, rows[1], `\u001b[31mred\u001b[0m`)
	r = o.run(t, "dora", "audit", "query", "--csv", "--type", "ticket.decided")
	rows, err = csv.NewReader(strings.NewReader(r.stdout.String())).ReadAll()
	require.NoError(t, err)
	var data any
	require.NoError(t, json.Unmarshal([]byte(rows[1][slices.Index(rows[0], "data")]), &data))
	require.Contains(t, fmt.Sprint(data), hostileText, "the data column keeps the exact text")
}

func TestErrorsAndLogsAreEscaped(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	exitCode(errors.New(hostileText), &out)
	require.Equal(t, 1, strings.Count(out.String(), `\u001b[2J`))
	requireNoControls(t, out.String(), "errors")

	out.Reset()
	slog.New(tint.NewTextHandler(&out, textLogOptions(slog.LevelInfo, true))).
		InfoContext(t.Context(), "failed", slog.String("text", hostileText), slog.Any("error", errors.New(hostileText)))
	require.Equal(t, 2, strings.Count(out.String(), "u001b[2J"), out.String())
	require.NotContains(t, out.String(), "\x1b[2J")
}

func TestBodyIsExactWhenNotOnATerminal(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	require.NoError(t, writeBody(&out, []byte(hostileText+"\xff")))
	require.Equal(t, hostileText+"\xff", out.String())
}
