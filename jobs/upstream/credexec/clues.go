package credexec

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// maxDiagnostics is how much of the end of a program's standard error is searched, in bytes.
const maxDiagnostics = 16 << 10

// knownCauses are the only phrases of a program's standard error that an error repeats. Any other text could be a
// secret: a script with set -x prints its tokens there.
var knownCauses = []string{
	"connection refused", "could not connect", "no such host", "could not resolve", "timed out", "deadline exceeded",
	"certificate", "HTTP response to HTTPS client",
	"permission denied", "access denied", "AccessDenied", "not authorized", "unauthorized", "forbidden", "expired",
	"invalid token", "token included in the request is invalid", "missing client token", "unable to locate credentials",
	"specify a region", "sealed", "rate exceeded", "parameter not set", "unbound variable",
	"no value found", "not present in secret", "can't find the specified secret", "not found", "no such file",
}

// clues returns what may explain a program's failure, without a secret: its path, the known causes that it printed, and
// the names of its variables.
func clues(cmd *exec.Cmd, diagnostics tail) string {
	if cmd.Process == nil {
		return ""
	}
	printed := strings.ToLower(string(diagnostics))
	causes := slices.DeleteFunc(slices.Clone(knownCauses), func(cause string) bool {
		return !strings.Contains(printed, strings.ToLower(cause))
	})
	said := "printed no error"
	if len(causes) > 0 {
		said = "reported: " + strings.Join(causes, ", ")
	} else if strings.TrimSpace(printed) != "" {
		said = "printed an error that is not shown, because it may contain a secret"
	}
	names := make([]string, len(cmd.Env))
	for i, pair := range cmd.Env {
		names[i], _, _ = strings.Cut(pair, "=")
	}
	return fmt.Sprintf(" (%s %s; its only variables were %s)", cmd.Path, said, strings.Join(names, ", "))
}

// tail keeps the last maxDiagnostics bytes that are written to it.
type tail []byte

// Write never fails, so a program may print any amount.
func (t *tail) Write(p []byte) (int, error) {
	all := append(*t, p...)
	*t = all[max(len(all)-maxDiagnostics, 0):]
	return len(p), nil
}
