package setup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// prompter asks questions and reads one line for each. A nil prompter asks nothing.
type prompter struct {
	lines    *bufio.Scanner
	out      io.Writer
	terminal *os.File // nil if the input is not a terminal
}

func newPrompter(in io.Reader, out io.Writer) *prompter {
	p := &prompter{lines: bufio.NewScanner(in), out: out}
	if file, ok := in.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		p.terminal = file
	}
	return p
}

// ask replaces value with the answer. An empty answer keeps it.
func (p *prompter) ask(ctx context.Context, question string, value *string) error {
	if p == nil {
		return nil
	}
	if *value != "" {
		question += " [" + *value + "]"
	}
	answer, err := p.prompt(ctx, question, p.readLine)
	*value = cmp.Or(answer, *value)
	return err
}

// askSecret reads an answer without echoing it.
func (p *prompter) askSecret(ctx context.Context, question string) (string, error) {
	if p.terminal == nil {
		return p.prompt(ctx, question, p.readLine)
	}
	fd := int(p.terminal.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	defer term.Restore(fd, state) //nolint:errcheck // turns the echo back on after Ctrl-C
	return p.prompt(ctx, question, func() (string, error) {
		secret, err := term.ReadPassword(fd)
		_, _ = fmt.Fprintln(p.out)
		return string(secret), err
	})
}

func (p *prompter) readLine() (string, error) {
	if !p.lines.Scan() {
		return "", cmp.Or(p.lines.Err(), errors.New("the input ended before the last answer. To run without questions, give --upstream NAME=URL"))
	}
	return p.lines.Text(), nil
}

func (p *prompter) prompt(ctx context.Context, question string, read func() (string, error)) (string, error) {
	_, _ = fmt.Fprint(p.out, question+": ")
	var answer string
	done := make(chan error, 1)
	go func() { // a terminal read cannot be cancelled
		var err error
		answer, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return strings.TrimSpace(answer), err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
