package cli

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/fileowner"
)

// follow prints the events after the cursor file's position, in the order of the log. It moves the cursor only after it
// has written the events, so a kill can repeat one page and loses nothing.
func (c auditTailCmd) follow(env environment, remote *client.Client) error {
	cursor, err := readSmall(env, c.Cursor)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return usageError{fmt.Errorf("--cursor: %w", err)}
	}
	cursor = strings.TrimSpace(cursor)
	filter := c.filter()
	filter.PageSize = 200
	var away outage
	for {
		events, next, err := remote.FollowAudit(env.ctx, filter, cursor)
		if !c.Once && away.waits(env, err) {
			continue
		}
		switch {
		case env.ctx.Err() != nil:
			return nil //nolint:nilerr // a signal is the normal end
		case cursorRefused(err):
			return fmt.Errorf("%w. Delete %s to print the log from its start", err, c.Cursor)
		case err != nil:
			return withExitCode(err)
		case next == cursor && c.Once:
			return nil
		case next == cursor:
			sleep.For(env.ctx, tailInterval)
			continue
		}
		if err := c.printPage(env, events); err != nil {
			return err
		}
		if err := saveCursor(c.Cursor, next); err != nil {
			return fmt.Errorf("save the cursor: %w", err)
		}
		cursor = next
	}
}

// outage is true while the service is away.
type outage bool

// waits reports whether a request must be tried again, because the service is away. It then pauses. It says when an outage
// begins and ends.
func (o *outage) waits(env environment, err error) bool {
	away := err != nil && env.ctx.Err() == nil && isOutage(err)
	switch {
	case away && !bool(*o):
		_, _ = fmt.Fprintf(env.stderr, "The service is not available, so this command waits for it: %s\n", term.Line(err.Error()))
	case err == nil && bool(*o):
		_, _ = fmt.Fprintln(env.stderr, "The service is back.")
	}
	*o = outage(away)
	if away {
		sleep.For(env.ctx, tailInterval)
	}
	return away
}

// isOutage reports whether a request can fail like this while the service restarts.
func isOutage(err error) bool {
	if problem, responded := errors.AsType[*client.ProblemError](err); responded {
		return problem.Status >= http.StatusInternalServerError || problem.Status == http.StatusTooManyRequests
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, ofNetwork := errors.AsType[net.Error](err)
	disconnected := ofNetwork || errors.Is(err, io.ErrUnexpectedEOF)
	return disconnected && !untrusted
}

// printPage writes the events at once, so that a kill leaves no half line. It syncs them if they go to a file.
func (c auditTailCmd) printPage(env environment, events []client.AuditEvent) error {
	var page bytes.Buffer
	buffered := env
	buffered.stdout = &page
	for _, e := range events {
		if err := printEvent(buffered, e, c.JSON); err != nil {
			return err
		}
	}
	if _, err := page.WriteTo(env.stdout); err != nil {
		return err
	}
	if file, ok := env.stdout.(*os.File); ok && len(events) > 0 {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return file.Sync()
		}
	}
	return nil
}

// saveCursor replaces the file atomically. After a power cut, it may have an earlier cursor, or none.
func saveCursor(path, cursor string) error {
	if err := os.WriteFile(path+".new", []byte(cursor+"\n"), 0o600); err != nil {
		return err
	}
	fileowner.Inherit(path + ".new")
	return os.Rename(path+".new", path)
}

// cursorRefused reports whether the server refused the parameter cursor.
func cursorRefused(err error) bool {
	problem, ok := errors.AsType[*client.ProblemError](err)
	if !ok {
		return false
	}
	return slices.ContainsFunc(problem.Errors, func(item client.ProblemItem) bool { return item.Parameter == "cursor" })
}
