package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"countersign/approvals/absence"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/concurrency/sleep"
)

// auditFlags filter audit events.
type auditFlags struct {
	Caller   string `help:"Only events of this caller's tickets." placeholder:"NAME"`
	Person   string `help:"Only this person's actions." placeholder:"NAME"`
	Upstream string `help:"Only events of calls to this upstream." placeholder:"NAME"`
	Type     string `help:"Only events of this type, such as ticket.denied or config.loaded." placeholder:"TYPE" completes:"$events,config.loaded,config.reloaded"`
	State    string `help:"Only events that left a ticket in this state." placeholder:"STATE" completes:"$states"`
	Ticket   string `help:"Only events of this ticket." placeholder:"ID"`
	Stream   string `help:"Only events of this service stream, such as config." placeholder:"NAME"`
	Text     string `help:"Only events of tickets whose justification contains this text." placeholder:"TEXT"`
}

func (f auditFlags) filter() client.AuditFilter {
	return client.AuditFilter{
		Caller: f.Caller, Person: f.Person, Upstream: f.Upstream, Type: f.Type, State: client.State(f.State),
		Ticket: f.Ticket, Stream: f.Stream, Text: f.Text,
	}
}

type auditQueryCmd struct {
	remoteFlags
	auditFlags
	Since string `help:"Start of the range: a time, a date, or an age (12h, 7d)." placeholder:"TIME"`
	Until string `help:"End of the range, in the same formats. A date means the start of that day, in UTC." placeholder:"TIME"`
	Limit int    `help:"Maximum number of events (default 50). CSV output has no limit." placeholder:"N"`
	CSV   bool   `help:"Print all matching events as CSV that is safe to open in a spreadsheet." name:"csv"`
}

// Help is shown below the flags.
func (auditQueryCmd) Help() string {
	return `Lists ticket and service events, newest first. It needs an auditor's or an operator's key.

  countersign audit query --since 7d --type ticket.glass_broken
  countersign audit query --person ana --since 2026-03-01 --until 2026-04-01 --csv > ana.csv

` + remoteHelp
}

// Run searches the audit log.
func (c auditQueryCmd) Run(env environment) error {
	filter, err := c.window(env.now())
	if err != nil {
		return usageError{err}
	}
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	if c.CSV {
		found, err := printCSV(env, func(w io.Writer) error { return remote.ExportAudit(env.ctx, filter, w) })
		if err == nil && !found {
			warnOfNames(env, "events", c.Caller, c.Upstream, c.Person)
		}
		return err
	}
	limit, found := cmp.Or(c.Limit, defaultLimit), false
	filter.PageSize = pageSizeFor(limit)
	rows := [][]string{{"TIME", "WHO", "WHAT", "OF"}}
	for e, err := range upTo(env, limit, remote.AuditEvents(env.ctx, filter)) {
		found = true
		switch {
		case err != nil:
			return withExitCode(err)
		case c.JSON:
			if err := printJSON(env, e.Raw); err != nil {
				return err
			}
		default:
			rows = append(rows, auditRow(e))
		}
	}
	if !found {
		warnOfNames(env, "events", c.Caller, c.Upstream, c.Person)
	}
	if c.JSON {
		return nil
	}
	return table(env, rows)
}

func (c auditQueryCmd) window(now time.Time) (client.AuditFilter, error) {
	f := c.filter()
	var errs [4]error
	if c.Since != "" {
		f.Since, errs[0] = parseTime("--since", c.Since, now)
	}
	if c.Until != "" {
		f.Until, errs[1] = parseTime("--until", c.Until, now)
	}
	switch {
	case c.Limit < 0 || c.Limit > maxLimit:
		errs[2] = fmt.Errorf("--limit must be between 1 and %d", maxLimit)
	case c.CSV && (c.JSON || c.Limit > 0):
		errs[2] = errors.New("--csv cannot be combined with --json or --limit")
	}
	if errs[0] == nil && errs[1] == nil && !f.Until.IsZero() && !f.Since.Before(f.Until) { // an empty result would suggest that nothing happened
		errs[3] = fmt.Errorf("--since %s is not before --until %s: a date means the start of that day", formatUTC(f.Since), formatUTC(f.Until))
	}
	return f, errors.Join(errs[:]...)
}

// auditRow formats an event as a table row, with untrusted text escaped.
func auditRow(e client.AuditEvent) []string {
	what := strings.ReplaceAll(e.Type, "_", " ")
	if e.State != "" {
		of := client.Event{Type: e.Type, State: e.State, Actor: e.Actor}
		if json.Unmarshal(e.Data, &of.Data) == nil {
			what = cmp.Or(describeEvent(of), what)
		}
	} else if days := absence.Describe(e.Type, e.Data); days != "" {
		what += " " + days
	} else if data := string(e.Data); data != "" && data != "{}" {
		what += " " + data
	}
	about := e.Stream
	if e.Upstream != "" {
		about += fmt.Sprintf("  %s %s %s", e.Method, e.Upstream, e.Path)
	}
	if e.Query != "" {
		about += "?" + e.Query
	}
	return []string{e.At.UTC().Format("2006-01-02 15:04:05"), term.Line(cmp.Or(e.Actor.Name, e.Actor.Kind)), term.Line(what), term.Line(about)}
}

type auditTailCmd struct {
	remoteFlags
	auditFlags
	Lines  int    `help:"Begin with the latest N events. Not with --cursor." default:"10" placeholder:"N"`
	Cursor string `help:"Continue after the position in this file, and keep it up to date. Without the file, begin at the start of the log." placeholder:"FILE" type:"path"`
	Once   bool   `help:"With --cursor, exit at the end of the log."`
}

// Help is shown below the flags.
func (auditTailCmd) Help() string {
	return `Prints ticket and service events as they happen, until Ctrl-C. It needs an auditor's or an
operator's key. While the service restarts, it waits.

For a log shipper, add --cursor. It misses no event, however it is stopped. After a kill, it can
print up to 200 events again; their stream and sequence identify them.

  countersign audit tail --json --cursor audit.cursor >> audit.jsonl

` + remoteHelp
}

const (
	// tailInterval is the time between two polls.
	tailInterval = time.Second
	// tailOverlap is how far each poll looks back. An event appears when its transaction commits, which may be after a
	// later event.
	tailOverlap = 30 * time.Second
)

// Run polls for new events until it is stopped.
func (c auditTailCmd) Run(env environment) error {
	if c.Lines < 0 || c.Lines > 200 {
		return usageError{errors.New("--lines must be between 0 and 200")}
	}
	if c.Once && c.Cursor == "" {
		return usageError{errors.New("--once needs --cursor FILE")}
	}
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	if c.Cursor != "" {
		return c.follow(env, remote)
	}
	t := &tail{env: env, json: c.JSON, shown: make(map[eventKey]time.Time)}
	var latest []client.AuditEvent
	filter := c.filter()
	filter.PageSize = max(c.Lines, 1)
	for e, err := range remote.AuditEvents(env.ctx, filter) {
		if err != nil {
			return t.exitError(err)
		}
		if latest = append(latest, e); len(latest) >= filter.PageSize {
			break
		}
	}
	for i := len(latest) - 1; i >= 0; i-- {
		if err := t.printOnce(latest[i], i < c.Lines); err != nil {
			return err
		}
	}
	filter.OldestFirst, filter.PageSize = true, 200
	for range sleep.Ticks(env.ctx, tailInterval) {
		if filter.Since = t.last.Add(-tailOverlap); t.last.IsZero() {
			filter.Since = time.Time{}
		}
		for e, err := range remote.AuditEvents(env.ctx, filter) {
			if t.away.waits(env, err) {
				break
			}
			if err == nil {
				err = t.printOnce(e, true)
			}
			if err != nil {
				return t.exitError(err)
			}
		}
		t.prune()
	}
	return nil
}

type eventKey struct {
	stream   string
	sequence int64
	at       time.Time
}

// tail prints each event once.
type tail struct {
	env   environment
	json  bool
	shown map[eventKey]time.Time
	// first and last are the times of the oldest and newest event seen. Older events are ignored.
	first, last time.Time
	away        outage
}

func (t *tail) printOnce(e client.AuditEvent, show bool) error {
	name := eventKey{e.Stream, e.Sequence, e.At}
	if _, again := t.shown[name]; again || e.At.Before(t.first) {
		return nil
	}
	if t.first.IsZero() {
		t.first = e.At
	}
	t.shown[name] = e.At
	if e.At.After(t.last) {
		t.last = e.At
	}
	if !show {
		return nil
	}
	return printEvent(t.env, e, t.json)
}

func printEvent(env environment, e client.AuditEvent, asJSON bool) error {
	if asJSON {
		return printJSON(env, e.Raw)
	}
	_, err := io.WriteString(env.stdout, strings.Join(auditRow(e), "  ")+"\n")
	return err
}

// prune drops events that are too old for a poll to return again.
func (t *tail) prune() {
	for name, at := range t.shown {
		if at.Before(t.last.Add(-2 * tailOverlap)) {
			delete(t.shown, name)
		}
	}
}

// exitError returns err with its exit code, or nil after Ctrl-C.
func (t *tail) exitError(err error) error {
	if t.env.ctx.Err() == nil {
		return withExitCode(err)
	}
	return nil
}
