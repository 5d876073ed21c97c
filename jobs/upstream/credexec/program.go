package credexec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

const (
	// maxOutput bounds what a program may print, in bytes.
	maxOutput = 64 << 10
	// graceAfterKill is how long to wait for a killed program's pipes. A child that left the process group may hold
	// them open.
	graceAfterKill = time.Second
)

// ErrUnavailable is wrapped by every error of this package. No error contains a program's output.
var ErrUnavailable = errors.New("the credential is not available")

// environment returns the variables that every program inherits.
func environment() []string {
	var out []string
	for _, name := range []string{"PATH", "HOME", "LANG"} {
		if value, ok := os.LookupEnv(name); ok {
			out = append(out, name+"="+value)
		}
	}
	return out
}

// Print runs a program once and returns its trimmed output, which may have several lines, such as a key. argv is as in
// a [Command]. It returns within [DefaultTimeout]. Every error wraps ErrUnavailable.
func Print(ctx context.Context, argv []string) (string, error) {
	return run(ctx, Command{Argv: argv}, DefaultTimeout)
}

// run runs a program once and returns its trimmed output.
func run(ctx context.Context, c Command, timeout time.Duration) (string, error) {
	argv := c.Argv
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if len(argv) == 0 || argv[0] == "" {
		return "", fmt.Errorf("%w: no program is named", ErrUnavailable)
	}
	var out bounded
	var diagnostics tail
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...) //nolint:gosec // the operator names the program
	cmd.Env = append(environment(), c.env...)
	cmd.Stdout, cmd.Stderr = &out, &diagnostics // stdin is /dev/null
	inGroup(cmd)
	cmd.WaitDelay = graceAfterKill
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) && out.closed { // it left a daemon running, which holds only its stderr
		err = nil
	}
	switch {
	case out.over: // the broken pipe has killed the program
		return "", fmt.Errorf("%w: %w", ErrUnavailable, errTooMuch)
	case err != nil:
		return "", fmt.Errorf("%w: %s%s", ErrUnavailable, reason(ctx, err, timeout), clues(cmd, diagnostics))
	}
	if text := strings.TrimSpace(out.buffer.String()); text != "" {
		return text, nil
	}
	return "", fmt.Errorf("%w: the program printed nothing%s", ErrUnavailable, clues(cmd, diagnostics))
}

// reason describes a failure without quoting the program's output.
func reason(ctx context.Context, err error, timeout time.Duration) string {
	var exit *exec.ExitError
	var start *exec.Error
	var path *os.PathError
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Sprintf("the program did not end within %s", timeout)
	case ctx.Err() != nil:
		return "the request was cancelled before the program finished"
	case errors.As(err, &exit):
		return "the program ended with " + exit.String()
	case errors.As(err, &start):
		return "the program cannot be run: " + start.Err.Error()
	case errors.As(err, &path):
		return "the program cannot be run: " + path.Err.Error()
	}
	return "the program did not run to completion"
}

var errTooMuch = fmt.Errorf("the program printed more than %d KiB", maxOutput>>10)

// bounded collects output up to a limit.
type bounded struct {
	buffer bytes.Buffer
	over   bool
	closed bool // the output is complete
}

// Write fails beyond the limit, which breaks the program's pipe.
func (b *bounded) Write(p []byte) (int, error) {
	if b.buffer.Len()+len(p) > maxOutput {
		b.over = true
		return 0, errTooMuch
	}
	return b.buffer.Write(p)
}

// ReadFrom copies the program's pipe, and notes whether it reached the end.
func (b *bounded) ReadFrom(pipe io.Reader) (int64, error) {
	n, err := io.Copy(struct{ io.Writer }{b}, pipe) // the wrapper hides this method
	b.closed = err == nil
	return n, err
}

// runForHeader runs a program once and returns its output, which must be a valid header value.
func runForHeader(ctx context.Context, c Command, timeout time.Duration) (string, error) {
	value, err := run(ctx, c, timeout)
	if err != nil {
		return "", err
	}
	if !httpguts.ValidHeaderFieldValue(value) || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", fmt.Errorf("%w: what the program printed is not a header value", ErrUnavailable)
	}
	return value, nil
}
