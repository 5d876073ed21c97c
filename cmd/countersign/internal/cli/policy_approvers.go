package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/history"
	"countersign/db/reports"
	"countersign/internal/text/termtext"
)

type policyApproversCmd struct {
	databaseFlags
	At  string `help:"The time to ask about: a time, a date (its start, in UTC), or an age (12h, 7d). Default: now." placeholder:"TIME"`
	CSV bool   `help:"Print CSV that is safe to open in a spreadsheet." name:"csv"`
}

// Help is shown below the flags.
func (policyApproversCmd) Help() string {
	return `Lists who could approve or break the glass under each rule and stage, and through which group, as
far as the service knew at that time. For a schedule or a manager, it names that source.

  countersign policy approvers --at 2026-03-03T12:00:00Z --csv > approvers.csv

` + historyHelp
}

// Run prints the approvers.
func (c policyApproversCmd) Run(env environment) error {
	at, err := c.time(env.now())
	if err != nil {
		return usageError{err}
	}
	in, from, timeline, err := c.openHistory(env)
	if err != nil {
		return err
	}
	defer in.close()
	report, err := readApprovers(env, from, timeline, at)
	if err != nil {
		return err
	}
	text := report.table(stdoutStyle(env))
	if c.CSV {
		text = report.csv()
	}
	_, err = io.WriteString(env.stdout, text)
	return err
}

// time returns the time of --at, or zero for now.
func (c policyApproversCmd) time(now time.Time) (time.Time, error) {
	if c.At == "" {
		return time.Time{}, nil
	}
	at, err := parseTime("--at", c.At, now)
	if err == nil && at.After(now.Add(time.Minute)) { // clocks differ a little
		err = errors.New("--at is in the future. To try a later time, use countersign policy explain --at")
	}
	return at, err
}

// approversReport lists who could approve at a time.
type approversReport struct {
	at       time.Time
	period   history.Period
	revision string
	rows     []history.Approver
	// stopped is set if no process is running, so that at is the last time that one did.
	stopped bool
	// names shows the people who are not listed.
	names approvals.Directory
}

// findPeriod sets the period and the time of the report. If at is zero, that is now, or the last time that a process ran.
func (r *approversReport) findPeriod(timeline history.Timeline, at, now time.Time) error {
	found := true
	if at.IsZero() {
		r.at, r.period = now, timeline.Periods[len(timeline.Periods)-1]
	} else {
		r.at = at
		r.period, found = timeline.At(at)
	}
	switch began := timeline.Periods[0].Since; {
	case !found && at.Before(began):
		return fmt.Errorf("%s is before the history began, at %s. Who could approve then is not known", formatInstant(at), formatInstant(began))
	case !found:
		return fmt.Errorf("no process is known to have run at %s. Ask about a time at which the service ran", formatInstant(at))
	case r.period.Lost():
		return fmt.Errorf("who could approve at %s is not known: a restore lost the history from %s %s",
			formatInstant(r.at), formatInstant(r.period.Since), lostUntil(r.period))
	case at.IsZero() && !r.period.Until.IsZero():
		r.at, r.stopped = r.period.Until.Add(-time.Millisecond), true
	}
	return nil
}

func readApprovers(env environment, from reports.ConfigHistory, timeline history.Timeline, at time.Time) (r approversReport, err error) {
	if err := r.findPeriod(timeline, at, env.now()); err != nil {
		return r, err
	}
	settings, err := from.Settings(env.ctx, r.period.Version)
	if err != nil {
		return r, err
	}
	if settings == nil {
		return r, fmt.Errorf("version %.12s was in force at %s, but its settings were deleted", r.period.Version, formatInstant(r.at))
	}
	groups, err := from.GroupMembers(env.ctx, at)
	if err != nil {
		return r, err
	}
	if r.names.SlackNames, err = from.SlackNames(env.ctx); err != nil {
		return r, err
	}
	absences, err := from.Absences(env.ctx, at)
	if err != nil {
		return r, err
	}
	r.revision = history.Revision(settings)
	r.rows, err = history.Approvers(settings, groups, r.at, absences...)
	return r, err
}

func (r approversReport) cells(a history.Approver) []string {
	rule := a.Rule
	if a.Run {
		rule = "run " + rule
	}
	if a.Adds {
		a.Needs += ", besides the rule that decides"
	}
	return []string{rule, a.Stage, a.Needs, r.names.DisplayName(a.Person), a.Group, r.names.WithNames(a.Note)}
}

func (r approversReport) table(p term.Style) string {
	rows := [][]string{{"RULE", "STAGE", "NEEDS", "PERSON", "GROUP", "NOTE"}}
	for _, a := range r.rows {
		cells := r.cells(a)
		for i := range cells {
			cells[i] = term.Line(cells[i])
		}
		rows = append(rows, cells)
	}
	head := fmt.Sprintf("At %s, %s was in force, since %s.\n", formatInstant(r.at), versionName(r.period.Version, r.revision), formatInstant(r.period.Since))
	if r.stopped {
		head = "No process is known to be running. " + head
	}
	return head + "No one can approve their own request, or that of a caller they own.\n\n" + p.Columns("", rows, func(row, _ int, text string) string {
		if row == 0 {
			return p.Bold(text)
		}
		return text
	})
}

func (r approversReport) csv() string {
	var b strings.Builder
	b.WriteString("\ufeffrule,stage,needs,person,group,note,stored_name,at,version\r\n") // without the byte order mark, Excel does not read UTF-8
	for _, a := range r.rows {
		cells := append(r.cells(a), a.Person)
		for i := range cells {
			cells[i] = termtext.CSVText(termtext.Escape(cells[i]))
		}
		cells = append(cells, termtext.CSVField(formatInstant(r.at)), termtext.CSVField(r.period.Version))
		b.WriteString(strings.Join(cells, ",") + "\r\n")
	}
	return b.String()
}
