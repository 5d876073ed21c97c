//go:build linux

package cli

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/test/pty"
)

// tabbed gives the line that a shell has after a tab, in a directory whose only file is list.txt.
var tabbed = map[string]string{
	"tickets --state pe":                     "tickets --state pending",
	"tickets --state=ne":                     "tickets --state=needs_info",
	"tickets list --state pending,out":       "tickets list --state pending,outcome_unknown",
	"tickets --took-effect=no,y":             "tickets --took-effect=no,yes",
	"tickets --state pending sh":             "tickets --state pending show",
	"tickets --mine sh":                      "tickets --mine show",
	"tickets --caller li":                    "tickets --caller li",
	"tickets --caller=":                      "tickets --caller=",
	"tickets --key-file li":                  "tickets --key-file list.txt",
	"tickets --key-file=li":                  "tickets --key-file=list.txt",
	"callbacks ls --caller li":               "callbacks ls --caller li",
	"callbacks deliveries --state ex":        "callbacks deliveries --state exhausted",
	"audit verify --key ":                    "audit verify --key list.txt",
	"audit query --type ticket.gl":           "audit query --type ticket.glass_broken",
	"submit --callback-event ticket.ap":      "submit --callback-event ticket.approved",
	"submit --just":                          "submit --justification",
	"resolve tkt_1 -m su":                    "resolve tkt_1 -m su",
	"serve --log-level w":                    "serve --log-level warn",
	"init --preset stri":                     "init --preset stripe",
	"doctor --only slack,pa":                 "doctor --only slack,pagerduty",
	"policy backtest --config list.txt list": "policy backtest --config list.txt list.txt",
}

func TestE2EShellsCompleteValues(t *testing.T) {
	t.Parallel()
	for shell, start := range map[string]struct{ flag, setup string }{
		"bash": {"--norc", `source "$SCRIPT"; countersign() { echo "$*" >&3; }`},
		"zsh":  {"-f", `autoload compinit; compinit -D -u; source "$SCRIPT"; countersign() { echo "$*" >&3; }`},
	} {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			cmd := shellIn(t, shell, start.flag, "-i")
			keyboard, terminal := pty.Open(t)
			results, w, err := os.Pipe()
			require.NoError(t, err)
			cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = terminal, terminal, terminal, []*os.File{w}
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
			require.NoError(t, cmd.Start())
			t.Cleanup(func() { _, _, _ = cmd.Wait(), w.Close(), results.Close() })
			go func() { _, _ = io.Copy(io.Discard, keyboard) }()
			require.NoError(t, results.SetDeadline(time.Now().Add(commandLimit))) //nolint:forbidigo // a real shell
			lines := bufio.NewScanner(results)
			_, _ = keyboard.WriteString(start.setup + "\n")
			for typed, want := range tabbed {
				_, _ = keyboard.WriteString("countersign " + typed + "\t\n")
				require.True(t, lines.Scan(), typed)
				require.Equal(t, want, strings.TrimSpace(lines.Text()))
			}
		})
	}
	t.Run("fish", func(t *testing.T) {
		t.Parallel()
		for typed, want := range tabbed {
			out, err := shellIn(t, "fish", "-c", `function countersign; end; source $SCRIPT; complete -C "countersign $argv"`, "--", typed).Output()
			require.NoError(t, err)
			got := typed
			if word, _, _ := strings.Cut(strings.ReplaceAll(string(out), "\n", "\t"), "\t"); word != "" {
				got = typed[:strings.LastIndex(typed, " ")+1] + word
			}
			require.Equal(t, want, got)
		}
	})
}

// shellIn prepares a shell, with the path of its completion script in $SCRIPT.
func shellIn(t *testing.T, shell string, args ...string) *exec.Cmd {
	t.Helper()
	if _, err := exec.LookPath(shell); err != nil {
		t.Skipf("SKIPPED, NOT TESTED: no %s on this machine", shell)
	}
	cmd := exec.CommandContext(t.Context(), shell, args...) //nolint:gosec // a script of ours
	cmd.Dir = filepath.Dir(write(t, "list.txt", ""))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "TERM=xterm", "SCRIPT=" + write(t, "script", completionScript(t, shell))}
	return cmd
}
