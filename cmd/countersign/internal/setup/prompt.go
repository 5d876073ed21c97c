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

	"countersign/internal/text/termtext"
)

// errInputEnded ends the questions: no later one could be answered.
var errInputEnded = errors.New("the input ended before the last answer. To run without questions, give --upstream NAME=URL")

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

// AskSecret reads one answer from a terminal, without echoing it. It returns "" if in is no terminal.
func AskSecret(ctx context.Context, in io.Reader, out io.Writer, question string) (string, error) {
	p := newPrompter(in, out)
	if p.terminal == nil {
		return "", nil
	}
	answer, err := p.askSecret(ctx, question)
	if errors.Is(err, errInputEnded) {
		return "", nil
	}
	return answer, err
}

// repeat runs step, which asks questions and checks the answers, until it succeeds. A nil prompter runs it once.
func (p *prompter) repeat(ctx context.Context, step func() error) error {
	for {
		err := step()
		if err == nil || p == nil || ctx.Err() != nil || errors.Is(err, errInputEnded) {
			return err
		}
		_, _ = fmt.Fprintf(p.out, "That did not work: %s.\n", termtext.Escape(err.Error()))
	}
}

// ask replaces value with the answer, and asks again until check accepts it. An empty answer keeps the value.
func (p *prompter) ask(ctx context.Context, question string, value *string, check func() error) error {
	if p == nil {
		return check()
	}
	initial := *value
	if initial != "" {
		question += " [" + initial + "]"
	}
	return p.repeat(ctx, func() error {
		answer, err := p.prompt(ctx, question, p.readLine)
		if *value = cmp.Or(answer, initial); err != nil {
			return err
		}
		return check()
	})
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
		return "", cmp.Or(p.lines.Err(), io.EOF)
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
		if errors.Is(err, io.EOF) {
			return "", errInputEnded
		} else if err != nil {
			return "", fmt.Errorf("%w (%w)", errInputEnded, err)
		}
		return strings.TrimSpace(answer), nil
	case <-ctx.Done():
		_, _ = fmt.Fprintln(p.out)
		return "", ctx.Err()
	}
}
