package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"countersign/cmd/countersign/internal/term"
	"countersign/db/history"
	"countersign/db/reports"
)

// historyHelp ends the help of the commands that read the history.
const historyHelp = `The command reads the database, and writes nothing. With --database-url it needs no configuration,
and an auditor's login is enough.`

// openHistory connects to the database, and returns its history with at least one period. The caller must close in.
func (f databaseFlags) openHistory(env environment) (in *installation, from reports.ConfigHistory, timeline history.Timeline, err error) {
	in, err = f.openOptional(env)
	if url := cmp.Or(f.Database, env.getenv("DATABASE_URL")); err != nil && url != "" { // an auditor cannot read the secrets
		in, err = &installation{url: url}, nil
	}
	if err != nil {
		return nil, from, timeline, err
	}
	pool, _, err := openForExport(env, in.url)
	if err == nil {
		in.cleanups = append(in.cleanups, pool.Close)
		from = reports.NewConfigHistory(pool)
		timeline, err = history.Read(env.ctx, from)
	}
	if err == nil && len(timeline.Periods) == 0 {
		err = errors.New("there is no history: it begins when the service first starts with this release. A login in auditor_limits cannot read it")
	}
	if err != nil {
		in.close()
	}
	return in, from, timeline, err
}

type policyHistoryCmd struct {
	databaseFlags
}

// Help is shown below the flags.
func (policyHistoryCmd) Help() string {
	return `Lists each time that another version of the configuration came into force, newest first, with each
change from the version before. A changed secret or key shows only as changed.

` + historyHelp
}

// Run prints the history.
func (c policyHistoryCmd) Run(env environment) error {
	in, from, timeline, err := c.openHistory(env)
	if err != nil {
		return err
	}
	defer in.close()
	for entry, err := range history.Entries(env.ctx, from, timeline.Changes()) {
		if err != nil {
			return err
		}
		if _, err := io.WriteString(env.stdout, formatEntry(stdoutStyle(env), entry)); err != nil {
			return err
		}
	}
	return nil
}

func formatEntry(p term.Style, e history.Entry) string {
	if e.Lost() {
		return fmt.Sprintf("%s  not known: a restore lost the history %s\n\n", p.Bold(formatInstant(e.Since)), lostUntil(e.Period))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s  %s, by a %s on %s\n", p.Bold(formatInstant(e.Since)), versionName(e.Version, e.Revision), term.Line(e.Cause), term.Line(e.Host))
	if e.Note != "" {
		fmt.Fprintf(&b, "  %s\n", e.Note)
	}
	for _, change := range e.Changes {
		fmt.Fprintf(&b, "  %s: %s\n", term.Line(change.Setting()), term.Line(change.Describe()))
	}
	return b.String() + "\n"
}

// lostUntil says when a lost period ends.
func lostUntil(p history.Period) string {
	if p.Until.IsZero() {
		return "until the service starts again"
	}
	return "until " + formatInstant(p.Until)
}

func versionName(version, revision string) string {
	name := fmt.Sprintf("version %.12s", version)
	if revision != "" {
		name += ", revision " + revision
	}
	return term.Line(name)
}

// formatInstant formats a time so that --at finds the version that came into force then.
func formatInstant(at time.Time) string {
	return at.Add(time.Millisecond - 1).UTC().Format("2006-01-02T15:04:05.000Z")
}
