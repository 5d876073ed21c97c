package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
)

type ticketsCmd struct {
	remoteFlags
	State      []string `help:"Only tickets in this state. May be repeated or comma-separated." placeholder:"STATE" completes:"$states"`
	Mine       bool     `help:"Only tickets that wait for your decision. Needs a person's key."`
	Caller     string   `help:"Only tickets of this caller." placeholder:"NAME"`
	Rule       string   `help:"Only tickets under this rule." placeholder:"NAME"`
	Upstream   string   `help:"Only calls to this upstream." placeholder:"NAME"`
	Person     string   `help:"Only tickets that this person decided, or requested as the caller's owner or in on_behalf_of." placeholder:"NAME"`
	Path       string   `help:"Only calls whose path contains this text." placeholder:"TEXT"`
	Search     string   `help:"Only tickets with all these words in their summary, justification, path, query or metadata." placeholder:"WORDS"`
	Report     *string  `help:"Only tickets whose report has exactly this value, such as the provider's ID." placeholder:"VALUE"`
	Metadata   []string `help:"Only tickets whose metadata has exactly this key and value, such as invoice:12." placeholder:"KEY:VALUE" sep:"none"`
	TookEffect []string `help:"Only finished tickets whose call took effect: yes, no or unknown. May be repeated or comma-separated." placeholder:"EFFECT" completes:"yes,no,unknown"`
	Since      string   `help:"Only tickets submitted since: a time, a date (in UTC), or an age (12h, 7d)." placeholder:"TIME"`
	Until      string   `help:"Only tickets submitted before: a time, a date (in UTC), or an age." placeholder:"TIME"`
	Limit      int      `help:"Maximum number of rows (default 50)." placeholder:"N"`
	Result     bool     `help:"Print only the ticket's upstream response body."`
	CSV        bool     `help:"Print all matching tickets as a spreadsheet, with their approvers. Needs a person's key." name:"csv"`

	List struct{} `cmd:"" aliases:"ls" help:"List tickets, newest first. This is the default."`
	Show struct {
		ID string `arg:"" type:"id" help:"The ticket."`
	} `cmd:"" aliases:"view,get" help:"Show one ticket in full. The word show is optional."`
	Bare struct {
		ID string `arg:"" type:"id" optional:"" help:"The ticket."`
	} `cmd:"" default:"withargs" hidden:""`
}

// isWord matches what cannot be a ticket's ID.
var isWord = regexp.MustCompile(`^[a-z]+$`)

// id returns the ticket to show, or "" for a list.
func (c ticketsCmd) id() string { return cmp.Or(c.Show.ID, c.Bare.ID) }

// Help is shown below the flags.
func (ticketsCmd) Help() string {
	return `Lists the tickets that the key may see, newest first, or shows one in full:

  countersign tickets --mine
  countersign tickets --search cus_42 --since 30d
  countersign tickets --report po_93on
  countersign tickets --metadata invoice:12
  countersign tickets --state pending,needs_info --json
  countersign tickets --csv --since 2026-03-01 --until 2026-04-01 > march.csv
  countersign tickets tkt_01jd8xk3r4f6v8w9y0z1a2b3c4

` + remoteHelp
}

// Run lists tickets, or shows one.
func (c ticketsCmd) Run(env environment) error {
	if c.Limit < 0 || c.Limit > maxLimit {
		return usageError{fmt.Errorf("--limit must be between 1 and %d", maxLimit)}
	}
	if word := c.Bare.ID; isWord.MatchString(word) {
		return usageError{fmt.Errorf("tickets has no subcommand %q. It has list and show; commands such as cancel stand alone. See countersign --help", word)}
	}
	if c.Result && c.id() == "" {
		return usageError{fmt.Errorf("--result needs a ticket id")}
	}
	if c.CSV && (c.JSON || c.Mine || c.Limit > 0 || c.id() != "") {
		return usageError{errors.New("--csv cannot be combined with --json, --mine, --limit or a ticket id")}
	}
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	switch {
	case c.Result:
		result, err := remote.Result(env.ctx, c.id())
		if err != nil {
			return withExitCode(err)
		}
		if err := printBody(env, result); err != nil || !result.Truncated {
			return err
		}
		return errTruncated
	case c.id() != "":
		return c.one(env, remote)
	}
	return c.list(env, remote)
}

func (c ticketsCmd) one(env environment, remote *client.Client) error {
	t, err := remote.Ticket(env.ctx, c.id())
	if err != nil {
		return withExitCode(err)
	}
	if c.JSON {
		return printJSON(env, t.Raw)
	}
	_, err = io.WriteString(env.stdout, formatTicket(stdoutStyle(env), t, callbackFailure(env, remote, t)...)+formatWarnings(stdoutStyle(env), t))
	return err
}

// filter returns the filter that the flags describe.
func (c ticketsCmd) filter(now time.Time) (filter client.Filter, err error) {
	filter = client.Filter{Caller: c.Caller, Mine: c.Mine, Rule: c.Rule, Upstream: c.Upstream, Person: c.Person, Path: c.Path, Search: c.Search}
	if c.Report != nil {
		if filter.Report = strings.TrimSpace(*c.Report); filter.Report == "" { // a script would take the first of all tickets for its match
			return filter, errors.New("--report is empty")
		}
	}
	if len(c.Metadata) > 1 {
		return filter, errors.New("give --metadata only once")
	}
	for _, pair := range c.Metadata {
		at := strings.IndexAny(pair, ":=") // submit takes name=value
		if at < 0 {
			return filter, errors.New("--metadata must be a key, a colon and a value, such as invoice:12")
		}
		filter.Metadata = pair[:at] + ":" + pair[at+1:]
	}
	for _, e := range c.TookEffect {
		filter.TookEffect = append(filter.TookEffect, client.Effect(e))
	}
	for _, s := range c.State {
		filter.States = append(filter.States, client.State(s))
	}
	if c.Since != "" {
		if filter.CreatedAfter, err = parseTime("--since", c.Since, now); err != nil {
			return filter, err
		}
	}
	if c.Until != "" {
		if filter.CreatedBefore, err = parseTime("--until", c.Until, now); err != nil {
			return filter, err
		}
	}
	if c.Until != "" && !filter.CreatedAfter.Before(filter.CreatedBefore) {
		return filter, errors.New("--until must be later than --since. For one day, set --until to the next day")
	}
	return filter, nil
}

func (c ticketsCmd) list(env environment, remote *client.Client) error {
	filter, err := c.filter(env.now())
	if err != nil {
		return usageError{err}
	}
	if c.CSV {
		found, err := printCSV(env, func(w io.Writer) error { return remote.ExportTickets(env.ctx, filter, w) })
		if err == nil && !found {
			warnOfNames(env, "tickets", c.Caller, c.Rule, c.Upstream, c.Person)
		}
		return err
	}
	limit := cmp.Or(c.Limit, defaultLimit)
	filter.PageSize = pageSizeFor(limit)
	p := stdoutStyle(env)
	rows := [][]string{{"ID", "STATE", "AGE", "CALLER", "CALL", "WHY", "SENT", "REQUESTERS", "APPROVERS", "REASON"}}
	var states []client.State
	found := false
	for t, err := range upTo(env, limit, remote.Tickets(env.ctx, filter)) {
		if err != nil {
			return withExitCode(err)
		}
		if found = true; c.JSON {
			if err := printJSON(env, t.Raw); err != nil {
				return err
			}
		} else {
			rows = append(rows, ticketRow(t, env.now()))
			states = append(states, t.State)
		}
	}
	if !found {
		warnOfNames(env, "tickets", c.Caller, c.Rule, c.Upstream, c.Person)
	}
	if c.JSON {
		return nil
	}
	if p.Width > 0 { // a narrow terminal loses the last columns, and the call matters more than its caller
		for _, row := range rows {
			row[3], row[4] = row[4], row[3]
		}
		shortenIDs(p, rows)
	}
	_, err = io.WriteString(env.stdout, p.List(rows, func(row, column int, text string) string {
		switch {
		case row == 0:
			return p.Bold(text)
		case column == 1:
			return stateMark(p, states[row-1], text)
		}
		return text
	}))
	return err
}

// shortenIDs shortens the IDs of a list as a card does, if the terminal would otherwise cut the titles.
func shortenIDs(p term.Style, rows [][]string) {
	const throughTitle = 4
	if p.Fits(rows, throughTitle) {
		return
	}
	for _, row := range rows {
		row[0] = approvals.ShortenID(row[0])
	}
}

// stateMark colours the state inside a table cell.
func stateMark(p term.Style, s client.State, text string) string {
	return strings.Replace(text, term.Line(string(s)), styledState(p, s), 1)
}

func ticketRow(t client.Ticket, now time.Time) []string {
	call := t.Target()
	if t.Summary != nil {
		call = cmp.Or(t.Summary.Title, call)
	}
	reason := t.Reason
	switch {
	case t.Finding != nil: // the ticket's own reason would advise a check
		reason = t.Finding.Reason
	case t.Waiting != nil:
		reason = t.Waiting.Detail
	case t.Stalled != nil && !t.Done:
		reason = t.Stalled.Reason
	}
	return []string{
		term.Line(t.ID), stateText(term.Style{}, t), duration.OneUnit(now.Sub(t.CreatedAt)), term.Line(askedBy(t)), term.Line(call), term.Line(t.Justification),
		sendWord(t), term.Line(listPeople(t.Requesters, t.Names)), term.Line(listPeople(t.Approvers, t.Names)), term.Line(reason),
	}
}

// askedBy names the caller, and the person whom it acts for.
func askedBy(t client.Ticket) string {
	if t.OnBehalfOf == "" {
		return t.Caller
	}
	return t.Caller + ", for " + t.Name(t.OnBehalfOf)
}

// listPeople lists people by the names that the server gave for them.
func listPeople(people []string, names map[string]string) string {
	var shown []string
	for _, person := range people {
		shown = append(shown, cmp.Or(names[person], person))
	}
	return plural.People(shown)
}
