package envfile

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func open(t *testing.T, text string, process map[string]string) *Env {
	t.Helper()
	path := filepath.Join(t.TempDir(), Name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	env, err := Open(path, func(name string) string { return process[name] })
	require.NoError(t, err)
	return env
}

// requireShellsAgree sources the file in each installed shell, and compares the variables.
func requireShellsAgree(t *testing.T, env *Env, names ...string) {
	t.Helper()
	script, want := `. "$0"; printf '%s\0'`, []string{}
	for _, name := range names {
		script += ` "$` + name + `"`
		want = append(want, env.Getenv(name))
	}
	for _, shell := range []string{"sh", "bash", "dash"} {
		if _, err := exec.LookPath(shell); err != nil && shell != "sh" {
			continue
		}
		cmd := exec.CommandContext(t.Context(), shell, "-ec", script, env.path) //nolint:gosec // the test's file
		cmd.Dir, cmd.Env = t.TempDir(), []string{"HOME=/nonexistent", "PATH=/nonexistent"}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s: %s", shell, out)
		require.Equal(t, append(want, ""), strings.Split(string(out), "\x00"), shell)
	}
}

// The values also follow the rules of EnvironmentFile= in systemd.exec(5).
func TestSharedSyntaxGetsNoMessage(t *testing.T) {
	t.Parallel()
	const odd = "a b'c\"d$HOME`id`\\n#%\\ é"
	for text, want := range map[string]string{
		"# A=no\n\n" + Line("A", odd): odd,
		"  A=plain \t\n":              "plain",
		"A=postgres://u:p@h/d?x=1#y":  "postgres://u:p@h/d?x=1#y",
		"A=#x\n":                      "#x",
		"A=\n":                        "",
		"A=1\nA=2\n":                  "2",
		"A='two\n$lines\\'\n":         "two\n$lines\\",
		"A=\"two\nlines\"\n":          "two\nlines",
		"A=\"con\\\ntinued\"\n":       "continued",
		"A=con\\\ntinued\n":           "continued",
		`A=a\ b\\c\$\'`:               `a b\c$'`,
		`A="a"'b'c`:                   "abc",
		`A="Bearer tok # not a note"`: "Bearer tok # not a note",
	} {
		env := open(t, text, nil)
		require.Empty(t, env.Problems, text)
		require.Equal(t, want, env.Getenv("A"), text)
		requireShellsAgree(t, env, "A")
	}
}

func TestLineThatIsReadDifferentlyGetsAMessage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text, value string
		want        difference
	}{
		{"A=s3cret # prod token", "s3cret", trailingNote},
		{`A="s3cret" # it's "new" \`, "s3cret", trailingNote},
		{"A= # s3cret", "", trailingNote},
		{"A = s3cret", "s3cret", spacedEquals},
		{`A= "s3cret"`, "s3cret", spacedEquals},
		{`A="${s3cret}"`, "${s3cret}", expansion},
		{"A=s3cret$x", "s3cret$x", expansion},
		{"A=`s3cret`", "`s3cret`", expansion},
		{`A="s3cret`, "", unclosedQuote},
		{`A='s3cret`, "", unclosedQuote},
		{"A=Bearer s3cret", "Bearer s3cret", unquoted},
		{"A=s3cret?a=1&b=2", "s3cret?a=1&b=2", unquoted},
		{`A=s3cret"x"`, `s3cret"x"`, unquoted},
		{"A=~/s3cret", "~/s3cret", unquoted},
		{"export A=s3cret", "s3cret", exported},
		{"A=s3cret\r", "s3cret", windowsFormat},
		{"A=s3cret\xff", "", notText},
		{"A: s3cret", "", notAssignment},
		{"s3cret", "", notAssignment},
		{"; s3cret", "", notAssignment},
		{`# s3cret \`, "", continuedNote},
	} {
		env := open(t, "BEFORE='two\nlines'\n"+c.text+"\nAFTER=\"x y\"\n", nil)
		require.Len(t, env.Problems, 1, c.text)
		require.Contains(t, env.Problems.Error(), Name+":3:", c.text)
		require.Contains(t, env.Problems.Error(), c.want.message, c.text)
		require.NotContains(t, env.Problems.Error(), "s3cret")
		require.Equal(t, []string{c.value, "x y"}, []string{env.Getenv("A"), env.Getenv("AFTER")}, c.text)
	}
}

func TestRandomLinesWithoutAMessageMeanTheSameToShells(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(35, 3)) //nolint:gosec // a repeatable sequence
	pieces := append(strings.Split("ab1 \t\n\"'\\$#=~:;&*?[]{}!é", ""), `"`, `'`, `\`)
	var text strings.Builder
	var names []string
	for len(names) < 1000 {
		name := fmt.Sprint("V", len(names))
		line := name + "="
		for range random.IntN(9) {
			line += pieces[random.IntN(len(pieces))]
		}
		line += "\n\n"
		clean := true
		parse(line, func(int, difference) { clean = false })
		if clean {
			text.WriteString(line)
			names = append(names, name)
		}
	}
	env := open(t, text.String(), nil)
	require.Empty(t, env.Problems)
	requireShellsAgree(t, env, names...)
}

func TestVariablesThatCameFromTheFileFollowIt(t *testing.T) {
	t.Parallel()
	// The process has what systemd reads from the file, and one variable of its own.
	first := open(t, "SAME=old\nNOTE=old # note\nGONE=old\nOWN=old\nKEPT=1\n", map[string]string{"SAME": "old", "NOTE": "old # note", "GONE": "old", "OWN": "mine"})
	require.Equal(t, "old", first.Getenv("NOTE"))
	require.NoError(t, os.WriteFile(first.path, []byte("SAME=new\nNOTE=new\nOWN=new\nADDED=new\nKEPT=1\n"), 0o600))
	next, err := first.Reread()
	require.NoError(t, err)
	for name, want := range map[string]string{"SAME": "new", "NOTE": "new", "GONE": "", "OWN": "mine", "ADDED": "new"} {
		require.Equal(t, want, next.Getenv(name), name)
	}
	require.Equal(t, []string{"ADDED", "GONE", "NOTE", "SAME"}, next.ChangedSince(first))
	require.Len(t, next.Notes, 1)
	require.Contains(t, next.Notes.Error(), Name+":3:1: OWN: the process's environment has another value")
}

func TestRepeatedAndJoinedAssignmentsGetAMessage(t *testing.T) {
	t.Parallel()
	env := open(t, "A=1\nB=1\nA=2\nB=1\n", nil)
	require.Len(t, env.Notes, 1)
	require.Contains(t, env.Notes[0].Message, "A: this line replaces the value of line 1")
	for _, text := range []string{`A="x"BILLING_TOKEN="Bearer y"`, `A=xBILLING_TOKEN="Bearer y"`, `A='x'TOKEN=y`} {
		env := open(t, text+"\nB=2\n", nil)
		require.Empty(t, env.Getenv("A"), text)
		require.Equal(t, "2", env.Getenv("B"), text)
		require.ErrorContains(t, env.Problems, "second assignment", text)
	}
}
