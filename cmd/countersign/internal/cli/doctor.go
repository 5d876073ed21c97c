package cli

import (
	"errors"
	"time"

	"countersign/cmd/countersign/internal/doctor"
)

type doctorCmd struct {
	policyFlags
	strictFlag
	DatabaseURL string   `help:"Postgres to check, with the service's login (or $DATABASE_URL, or database.url in the configuration)." placeholder:"URL"`
	Only        []string `help:"Check only this area: configuration, database, incidents, slack, smtp, pagerduty, logins or upstreams. May be repeated." placeholder:"AREA" enum:"configuration,database,incidents,slack,smtp,pagerduty,logins,upstreams"`
	Deep        bool     `help:"Also check every invariant on every ticket."`
	Since       string   `help:"With --deep, check only tickets created since: a time, a date, or an age (12h, 7d)." placeholder:"TIME"`
	JSON        bool     `help:"Print one JSON object per line."`
}

// Help is shown below the flags.
func (doctorCmd) Help() string {
	return `Loads the configuration and its secrets, as serve does, and checks the database, Slack and the
identity providers. It lists the incidents that need an operator. It resolves the upstreams' host
names and lists the tools of MCP servers, but makes no call. It posts nothing and changes nothing,
except that the run is recorded in the audit log. Each line has the form

  ok | warn | fail   area   what was found; what to do about it

--deep also reads all tickets, events and log entries and checks every invariant. For example: no
ticket is lost, no call was sent twice or without approval, and every row matches its signed
events. It reads in pages, in read-only transactions, and is safe to run next to the service.

  countersign doctor --deep --only database --since 7d

The exit code is 1 if anything failed, 2 for a mistake in the command line, and otherwise 0.`
}

func (c doctorCmd) since(now time.Time) (time.Time, error) {
	switch {
	case c.Since == "":
		return time.Time{}, nil
	case !c.Deep:
		return time.Time{}, errors.New("--since needs --deep")
	}
	return parseTime("--since", c.Since, now)
}

// Run checks all areas, or those selected with --only.
func (c doctorCmd) Run(env environment) error {
	path, err := c.path(env)
	if err != nil {
		return err
	}
	since, err := c.since(env.now())
	if err != nil {
		return usageError{err}
	}
	return doctor.Run(env.ctx, doctor.Options{
		ConfigPath: path, DatabaseURL: c.DatabaseURL, Only: c.Only, Strict: c.Strict, Deep: c.Deep, Since: since, JSON: c.JSON,
		Operator: operator(), Getenv: env.getenv, Now: env.now, Stdout: env.stdout, Stderr: env.stderr, Style: stdoutStyle(env),
	})
}
