// Package doctor checks a configuration against the database, Slack, the identity providers and DNS.
package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/invariants"
	"countersign/internal/incident"
	"countersign/internal/text/plural"
	"countersign/internal/text/termtext"
	"countersign/policy"
)

// runTimeout bounds all checks except --deep. It is long because users are looked up one at a time, within Slack's rate
// limits.
const runTimeout = 10 * time.Minute

// Options selects what is checked and where the findings go.
type Options struct {
	ConfigPath     string
	DatabaseURL    string    // overrides the configuration and $DATABASE_URL
	Only           []string  // the areas to check; empty for all
	Strict         bool      // report configuration warnings as failures
	Deep           bool      // also check the invariants of every ticket
	Since          time.Time // with Deep: skip older tickets
	JSON           bool
	NotStarted     bool            // the service cannot be running yet, so it is not called
	OnlyProblems   bool            // print no finding that is ok
	Operator       approvals.Actor // recorded in the audit log
	Getenv         func(string) string
	Now            func() time.Time
	Stdout, Stderr io.Writer
	Style          term.Style
}

// Run prints one finding per check. It returns an error if any check failed.
func Run(ctx context.Context, o Options) error {
	limited, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	d, warnings := newDoctor(o)
	defer d.close()
	if d.config == nil {
		d.checkIncidentsWithoutConfig(limited)
		return d.result()
	}
	if o.Strict || d.checked("configuration") {
		d.reportWarnings(warnings, o.Strict)
	}
	for _, area := range []struct {
		name  string
		check func(context.Context)
	}{
		{"configuration", d.checkConfig},
		{"database", d.checkDatabase},
		{"incidents", d.checkIncidents},
		{"slack", d.checkSlack},
		{"pagerduty", d.checkPagerDuty},
		{"smtp", d.checkSMTP},
		{"logins", d.checkLogins},
		{"upstreams", d.checkUpstreams},
	} {
		if d.checked(area.name) {
			d.area = area.name
			d.progress("checking: " + area.name)
			area.check(limited)
		}
		if ctx.Err() != nil {
			return errors.New("doctor was interrupted, so its last findings may be wrong")
		}
	}
	if o.Deep {
		d.area = "promises"
		d.progress("checking: every ticket")
		d.checkInvariants(ctx, d.data.URL, o.Since) // no timeout
	}
	d.record(ctx, d.data.URL)
	return d.result()
}

// doctor holds the state of one run.
type doctor struct {
	source *service.ConfigSource // of config, if that is valid
	opts   Options
	config *policy.Config
	// data is the database, once checkDatabase has found it.
	data service.Database
	// usable is set once the database is reachable and its schema is recent enough.
	usable bool
	// grace is how long work may be overdue, or 0 for the default.
	grace time.Duration
	// slackFacts is what the Slack checks looked up. It is zero if they did not run.
	slackFacts policy.Facts
	// incidents is what checkIncidents has reported.
	incidents []incident.Incident
	reporter
}

// newDoctor loads the configuration, and returns its warnings. If that fails, it reports why and leaves config nil.
func newDoctor(o Options) (*doctor, policy.Problems) {
	d := &doctor{opts: o, reporter: reporter{out: o.Stdout, json: o.JSON, onlyProblems: o.OnlyProblems, style: o.Style}}
	from := service.ConfigSource{Path: o.ConfigPath, Getenv: o.Getenv}
	config, err := from.Load()
	if err != nil {
		d.reportLoadError(err)
		return d, nil
	}
	d.config, d.source = config, &from
	return d, from.Warnings(config)
}

// checked reports whether this run checks an area.
func (d *doctor) checked(area string) bool {
	return len(d.opts.Only) == 0 || slices.Contains(d.opts.Only, area)
}

func (d *doctor) close() {
	if d.data.Stop != nil {
		_ = d.data.Stop() // the next start recovers the embedded database
	}
}

// progress prints the current step on stderr.
func (d *doctor) progress(text string) { _, _ = fmt.Fprintln(d.opts.Stderr, text) }

// reportWarnings lists the warnings of the configuration, as failures when strict is set. Advice is never a failure.
func (d *doctor) reportWarnings(warnings policy.Problems, strict bool) {
	d.area = "configuration"
	advice := d.config.Advice()
	for _, w := range warnings {
		level := LevelWarn
		if strict && !slices.Contains(advice, w) {
			level = LevelFail
		}
		d.add(level, w.String(), "")
	}
}

func (d *doctor) reportLoadError(err error) {
	d.area = "configuration"
	var problems policy.Problems
	if !errors.As(err, &problems) {
		d.fail(err.Error(), "")
		return
	}
	for _, p := range problems {
		d.fail(p.String(), "")
	}
}

// Level is the severity of a finding.
type Level string

// The levels. Only LevelFail makes the command fail.
const (
	LevelOK   Level = "ok"
	LevelWarn Level = "warn"
	LevelFail Level = "fail"
)

// Finding is the result of one check. It is also the format of a --json line.
type Finding struct {
	Level Level  `json:"level"`
	Area  string `json:"area"`
	What  string `json:"what"`
	Do    string `json:"do,omitempty"`
	// Incident is the kind of an incident, and Since its beginning.
	Incident incident.Kind `json:"incident,omitempty"`
	Since    time.Time     `json:"since,omitzero"`
	// Promise is the invariant that --deep has found broken. Ticket breaks it, or is the oldest of an incident.
	Promise invariants.Promise `json:"promise,omitempty"`
	Ticket  string             `json:"ticket,omitempty"`
}

// reporter counts and prints findings.
type reporter struct {
	out    io.Writer
	json   bool
	style  term.Style
	area   string
	counts map[Level]int
	// onlyProblems is [Options.OnlyProblems].
	onlyProblems bool
}

func (r *reporter) ok(what string)       { r.add(LevelOK, what, "") }
func (r *reporter) warn(what, do string) { r.add(LevelWarn, what, do) }
func (r *reporter) fail(what, do string) { r.add(LevelFail, what, do) }

func (r *reporter) add(level Level, what, do string) {
	r.put(Finding{Level: level, What: what, Do: do})
}

func (r *reporter) put(f Finding) {
	if r.counts == nil {
		r.counts = map[Level]int{}
	}
	r.counts[f.Level]++
	if r.onlyProblems && f.Level == LevelOK {
		return
	}
	f.Area = r.area
	if r.json {
		_ = json.NewEncoder(termtext.NewWriter(r.out)).Encode(f) // a closed pipe cannot be reported
		return
	}
	what := f.What
	if f.Do != "" {
		what += "; " + f.Do
	}
	what, excerpt := termtext.Escape(what), ""
	if first, rest, found := strings.Cut(what, "\n"); found && r.style.Width > 0 { // a wrapped excerpt would move its caret
		what, excerpt = first, rest+"\n"
	}
	mark := map[Level]func(string) string{LevelOK: r.style.Good, LevelWarn: r.style.Alert, LevelFail: r.style.Bad}[f.Level]
	row := []string{fmt.Sprintf("%-4s", f.Level), fmt.Sprintf("%-13s", r.area), what}
	_, _ = fmt.Fprint(r.out, r.style.Columns("", [][]string{row}, func(_, column int, text string) string {
		if column == 0 {
			return mark(text)
		}
		return text
	})+excerpt)
}

// errChecksFailed gives exit code 1. The findings have already been printed.
var errChecksFailed = errors.New("some checks failed")

// result returns an error if any check failed.
func (r *reporter) result() error {
	if n := r.counts[LevelFail]; n > 0 {
		return fmt.Errorf("%w: %s, %s", errChecksFailed, plural.Count(n, "failure", "failures"), plural.Count(r.counts[LevelWarn], "warning", "warnings"))
	}
	return nil
}

// reportSkew reports the difference between a remote clock and the local one. whose names the remote clock, and harm
// says what a large difference breaks.
func (d *doctor) reportSkew(whose string, by time.Duration, harm string) {
	const warnAbove, failAbove = 30 * time.Second, 120 * time.Second
	text := fmt.Sprintf("%s clock and the local clock are %s apart", whose, by.Abs().Round(time.Second))
	switch do := "set this machine's clock (NTP): " + harm; {
	case by.Abs() > failAbove:
		d.fail(text, do)
	case by.Abs() > warnAbove:
		d.warn(text, do)
	default:
		d.ok(text)
	}
}
