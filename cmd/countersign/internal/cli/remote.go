package cli

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/lenient"
)

// Exit codes of the commands that call a server, in addition to 0, 1 and 2. Scripts rely on them: see docs/reference/commands.md.
const (
	exitDenied     = 3  // the call was denied
	exitEnded      = 4  // it expired, or was cancelled
	exitUpstream   = 5  // the upstream returned a failure status, or was unreachable
	exitUnknown    = 6  // the call may have been sent, and no response was seen
	exitNotDone    = 7  // the wait ended before the ticket did
	exitNotAllowed = 8  // unknown key or ticket, or not permitted
	exitTruncated  = 10 // the response body that was printed is incomplete
	exitDuplicate  = 11 // a rule with unique refused the call
)

// remoteHelp is appended to the help of every command that calls a server.
const remoteHelp = `The server is --server or $COUNTERSIGN_URL. The key is $COUNTERSIGN_KEY or the contents of --key-file.
It is never part of the command line, which other users can read and the shell saves in its history.
In a directory that init wrote, both default to that installation's.

Exit codes: 0 done, 1 other error, 2 wrong usage, 3 denied, 4 expired or cancelled, 5 failed
upstream, 6 outcome unknown, 7 the wait ended first, 8 not allowed or not found, 10 the printed
response is truncated, 11 refused as a duplicate.`

// remoteFlags select the server and the key.
type remoteFlags struct {
	Server    string `help:"Address of the server, such as https://countersign.example.com (or $COUNTERSIGN_URL)." placeholder:"URL"`
	KeyFile   string `help:"File with the key, - for standard input (or the key itself in $COUNTERSIGN_KEY)." placeholder:"FILE" type:"path"`
	AllowHTTP bool   `help:"Allow sending the key over plain http to another host." name:"allow-http"`
	JSON      bool   `help:"Print the API's JSON, one object per line."`
	trustFlag
}

// connect builds the API client.
func (f remoteFlags) connect(env environment) (*client.Client, error) {
	key, err := f.key(env)
	if err != nil {
		return nil, usageError{err}
	}
	server := cmp.Or(f.Server, env.getenv("COUNTERSIGN_URL"))
	if server == "" {
		return nil, usageError{errors.New("give --server URL, or set COUNTERSIGN_URL")}
	}
	httpClient, err := f.httpClient(env)
	if err != nil {
		return nil, err
	}
	var renew func() (client.Secret, error)
	if info, err := os.Stat(f.KeyFile); f.KeyFile != "-" && err == nil && info.Mode().IsRegular() { // a pipe can be read only once
		// A token file may be rotated during a long wait.
		renew = func() (client.Secret, error) { return f.key(env) }
	}
	c, err := client.New(client.Config{
		BaseURL: server, Key: key, Renew: renew, HTTPClient: httpClient, AllowHTTP: f.AllowHTTP, UserAgent: "countersign/" + env.version, Now: env.now,
	})
	if err != nil {
		text := strings.NewReplacer("client: ", "", "Config.BaseURL", "--server", "Config.Key", "the key").Replace(err.Error())
		return nil, usageError{errors.New(text)}
	}
	return c, nil
}

// maxKeyFile bounds a key file, in bytes. It leaves room for OIDC tokens.
const maxKeyFile = 16 << 10

func (f remoteFlags) key(env environment) (client.Secret, error) {
	text := strings.TrimPrefix(env.getenv("COUNTERSIGN_KEY"), "\ufeff") // from $(cat FILE)
	if f.KeyFile != "" {
		var err error
		if text, err = readSmall(env, f.KeyFile); err != nil {
			return "", fmt.Errorf("--key-file: %w", err)
		}
	}
	if text = strings.TrimSpace(text); text == "" {
		return "", errors.New("set COUNTERSIGN_KEY to your key, or give --key-file FILE")
	}
	return client.Secret(text), nil
}

// readSmall reads a file, or standard input for "-".
func readSmall(env environment, name string) (string, error) { return readUpTo(env, name, maxKeyFile) }

// readUpTo reads text, also as PowerShell writes it: with a byte order mark, or in UTF-16.
func readUpTo(env environment, name string, most int64) (string, error) {
	from := env.stdin
	if name != "-" {
		file, err := os.Open(name) //nolint:gosec // the user names the file
		if err != nil {
			return "", err
		}
		defer func() { _ = file.Close() }() // nothing was written
		from = file
	}
	raw, err := io.ReadAll(io.LimitReader(from, most+1))
	if err == nil && int64(len(raw)) > most {
		err = fmt.Errorf("%s is larger than %d bytes", name, most)
	}
	return string(lenient.UTF8(raw)), err
}

// codedError carries a specific exit code.
type codedError struct {
	error
	code int
}

// Unwrap returns the error.
func (e codedError) Unwrap() error { return e.error }

// withExitCode escapes an error of the API client and attaches its exit code.
func withExitCode(err error) error {
	if err == nil {
		return nil
	}
	var problem *client.ProblemError
	if errors.As(err, &problem) && problem.Status == http.StatusUnauthorized {
		err = fmt.Errorf("the server rejected the key (from --key-file or $COUNTERSIGN_KEY, or by default from keys/ in init's folder): %w", err)
	}
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		err = fmt.Errorf("%w; name the server's CA with --ca-file", err)
	}
	return codedError{escapedError{err}, codeOf(err)}
}

// reportedError marks an error that the command has already printed.
type reportedError struct{ error }

// Unwrap returns the error.
func (e reportedError) Unwrap() error { return e.error }

// escapedError escapes an error's text, which may come from a server.
type escapedError struct{ error }

// Error returns the text as one escaped line.
func (e escapedError) Error() string { return term.Line(e.error.Error()) }

// Unwrap returns the error.
func (e escapedError) Unwrap() error { return e.error }

func codeOf(err error) int {
	var denied *client.DeniedError
	var expired *client.ExpiredError
	var cancelled *client.CancelledError
	var failed *client.FailedError
	var unknown *client.OutcomeUnknownError
	var notDone *client.NotDoneError
	var problem *client.ProblemError
	switch {
	case errors.Is(err, client.ErrDuplicateCall):
		return exitDuplicate
	case errors.As(err, &failed) && failed.Ticket.Error != nil && client.Code(failed.Ticket.Error.Code) == client.ErrDuplicateCall:
		return exitDuplicate // the duplicate was found just before the send
	case errors.As(err, &denied):
		return exitDenied
	case errors.As(err, &expired), errors.As(err, &cancelled):
		return exitEnded
	case errors.As(err, &failed):
		return exitUpstream
	case errors.As(err, &unknown):
		return exitUnknown
	case errors.As(err, &notDone), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return exitNotDone
	case errors.As(err, &problem) && problem.Code != "":
		switch problem.Status {
		case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusGone:
			return exitNotAllowed
		}
	}
	return exitFailed
}

// terminalInput lets a test supply input that acts as a terminal.
type terminalInput interface{ Terminal() bool }

// interactive reports whether stdin is a terminal.
func interactive(env environment) bool {
	switch in := env.stdin.(type) {
	case *os.File:
		return term.IsTerminal(in)
	case terminalInput:
		return in.Terminal()
	}
	return false
}

// printJSON prints a JSON document on one line, escaped for a terminal.
func printJSON(env environment, raw []byte) error {
	line := strings.ReplaceAll(strings.TrimSpace(string(raw)), "\n", " ")
	_, err := fmt.Fprintln(env.stdout, term.JSON(line))
	return err
}

// encodeJSON marshals v and prints it with printJSON.
func encodeJSON(env environment, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return printJSON(env, text)
}
