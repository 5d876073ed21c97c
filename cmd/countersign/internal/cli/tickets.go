package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/account"
	"countersign/internal/call/describe"
	"countersign/internal/call/unique"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
)

type ticketsCmd struct {
	remoteFlags
	State    []string `help:"Only tickets in this state. May be repeated or comma-separated." placeholder:"STATE"`
	Mine     bool     `help:"Only tickets that wait for your decision. Needs a person's key."`
	Caller   string   `help:"Only tickets of this caller." placeholder:"NAME"`
	Rule     string   `help:"Only tickets under this rule." placeholder:"NAME"`
	Upstream string   `help:"Only calls to this upstream." placeholder:"NAME"`
	Person   string   `help:"Only tickets that this person decided, or requested as the caller's owner or in on_behalf_of." placeholder:"NAME"`
	Path     string   `help:"Only calls whose path contains this text." placeholder:"TEXT"`
	Search   string   `help:"Only tickets with all these words in their summary, justification, path, query or metadata." placeholder:"WORDS"`
	Since    string   `help:"Only tickets submitted since: a time, a date (in UTC), or an age (12h, 7d)." placeholder:"TIME"`
	Until    string   `help:"Only tickets submitted before: a time, a date (in UTC), or an age." placeholder:"TIME"`
	Limit    int      `help:"Maximum number of rows (default 50)." placeholder:"N"`
	Result   bool     `help:"Print only the ticket's upstream response body."`
	CSV      bool     `help:"Print all matching tickets as a spreadsheet, with their approvers. Needs a person's key." name:"csv"`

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
	_, err = io.WriteString(env.stdout, formatTicket(stdoutStyle(env), t)+formatWarnings(stdoutStyle(env), t))
	return err
}

// filter returns the filter that the flags describe.
func (c ticketsCmd) filter(now time.Time) (filter client.Filter, err error) {
	filter = client.Filter{Caller: c.Caller, Mine: c.Mine, Rule: c.Rule, Upstream: c.Upstream, Person: c.Person, Path: c.Path, Search: c.Search}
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
	_, err = io.WriteString(env.stdout, term.Columns("", rows, func(row, column int, text string) string {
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
	if t.Finding != nil { // the ticket's own reason would advise a check
		reason = t.Finding.Reason
	}
	return []string{
		term.Line(t.ID), term.Line(string(t.State)) + stateRemark(t), duration.OneUnit(now.Sub(t.CreatedAt)), term.Truncate(askedBy(t), 48), term.Truncate(call, 60), term.Truncate(t.Justification, 50),
		sendWord(t), term.Truncate(listPeople(t.Requesters, t.Names), 40), term.Truncate(listPeople(t.Approvers, t.Names), 40), term.Truncate(reason, 60),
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

// formatTicket formats all fields of a ticket.
func formatTicket(p term.Style, t client.Ticket) string {
	rows := [][]string{{"Ticket", term.Line(t.ID)}, {"State", stateLine(t)}, {"Call", term.Line(t.Target())}}
	add := func(name, text string) {
		if text != "" {
			rows = append(rows, []string{name, term.Line(text)})
		}
	}
	rows = append(rows, runRows(t)...)
	if s := t.Summary; s != nil {
		add("Summary", s.Title)
		for _, f := range s.Fields {
			add("", f.Label+": "+f.Value)
		}
		add("No summary", s.Error)
	}
	add("Sent", sendLine(t))
	add("Own key", t.UpstreamKey)
	add("Took effect", string(t.TookEffect))
	add("Finding", findingLine(t))
	add("Duplicate", duplicateLine(t))
	warned := slices.ContainsFunc(t.Warnings, func(w string) bool { return strings.HasPrefix(w, "This call may already have been sent") })
	if t.MayHaveBeenMade && !t.Done && !warned { // a final ticket's error has the cause
		add("Warning", "the database was restored to an earlier state, so this call may already have been sent. Check the upstream first.")
	}
	add("On hold", approvals.Hold(t.OnHold).Why())
	if w := t.Waiting; w != nil {
		add("Waiting", w.Detail)
		if w.NextAttemptAt != nil {
			add("Next attempt", formatLocal(*w.NextAttemptAt))
		}
		add("Waits until", formatLocal(w.Until))
	}
	by := askedBy(t)
	if t.RequesterProved {
		by += " (proved)"
	}
	add("By", by)
	add("Requesters", listPeople(t.Requesters, t.Names))
	add("Why", t.Justification)
	add("Rule", t.Rule)
	if s := t.Stage; s != nil {
		add("Stage", fmt.Sprintf("%s (%d of %d): %d of %d approvals", s.Name, s.Index, s.Of, s.Have, s.Needed))
	}
	add("Waits for", listPeople(t.WaitingFor, t.Names))
	add("Approvers", listPeople(t.Approvers, t.Names))
	for _, d := range t.Decisions {
		counts := d.LapsedAt.IsZero()
		if d.Counts != nil {
			counts = *d.Counts
		}
		who := t.Name(d.Person)
		if d.For != "" {
			who += " for " + t.Name(d.For)
		}
		add("Decision", fmt.Sprintf("%s: %s at stage %d, %s", who, withReason(d.Verdict, d.Comment), d.Stage, formatLocal(d.At))+lapseMark(counts))
	}
	if g := t.BreakGlass; g != nil && g.OwnCall {
		add("Break glass", t.Name(g.Person)+", on their own call")
	}
	if t.Grant != nil && t.Run == nil && t.InRun == nil {
		add("Grant", formatGrant(*t.Grant))
	}
	if q := t.Question; q != nil {
		add(questionLabel(*q), t.Name(q.Person)+": "+q.Text)
		add("Answer", q.Answer)
	}
	if t.Stalled != nil {
		add("Stalled", t.Stalled.Reason)
	}
	if t.Error != nil && (t.Error.Code != "resolved_as_failed" || t.TookEffect != client.EffectYes) { // a correction replaces it
		add("Error", withReason(t.Error.Code, t.Error.Detail))
	}
	if t.Error == nil || !strings.Contains(t.Error.Detail, t.Reason) {
		add("Reason", t.Reason)
	}
	add("Submitted", formatLocal(t.CreatedAt))
	if !t.Done && t.Waiting == nil {
		add("Expires", formatLocal(t.ExpiresAt))
	}
	for _, at := range []struct {
		name string
		at   *time.Time
	}{{"Not before", t.NotBefore}, {"Approved", t.ApprovedAt}, {"Attempted", t.ExecutionStartedAt}, {"Ended", t.FinishedAt}} {
		if at.at != nil {
			add(at.name, formatLocal(*at.at))
		}
	}
	if t.Callback.URL != "" {
		add("Callback", t.Callback.URL+" ("+t.Callback.State+")")
	}
	for _, name := range slices.Sorted(maps.Keys(t.Metadata)) {
		add("Metadata", name+"="+t.Metadata[name])
	}
	add("Supersedes", t.Supersedes)
	add("Superseded", t.SupersededBy)
	add("Fingerprint", t.Fingerprint)
	add("Digest", t.Digest)
	return labelled(p, rows)
}

func stateLine(t client.Ticket) string {
	out := term.Line(string(t.State)) + stateRemark(t)
	if t.CancelRequestedAt != nil && !t.Done {
		out += ", cancel requested"
	}
	return out
}

// stateRemark returns what the state alone would hide: a finding that says the opposite, or a cut response. It can be "".
func stateRemark(t client.Ticket) string {
	switch {
	case t.State == client.Succeeded && t.TookEffect == client.EffectNo:
		return ", but had no effect"
	case t.State != client.Succeeded && t.TookEffect == client.EffectYes && t.Finding != nil:
		return ", but took effect"
	case t.ResultTruncated:
		return ", " + describe.TruncatedMark
	}
	return ""
}

func formatLocal(at time.Time) string { return at.Local().Format("2006-01-02 15:04:05 MST") }

// sendLine says whether the call was sent. It returns "" for a run, and for a server that does not say.
func sendLine(t client.Ticket) string {
	switch {
	case t.Run != nil:
		return ""
	case t.State == client.Executing && t.Waiting != nil:
		return "attempted; it waits for another attempt"
	case t.SendState == client.SendStateUnknown && t.Finding == nil:
		return "unknown; check the upstream before you submit the call again"
	}
	return sendWord(t)
}

// sendWord is the short form of [sendLine].
func sendWord(t client.Ticket) string {
	switch {
	case t.Finding != nil && t.Finding.Outcome == client.Succeeded:
		return "yes; it took effect"
	case t.Finding != nil && t.SendState == client.SendStateSent:
		return "yes; it had no effect"
	case t.Finding != nil:
		return "unknown; it had no effect"
	case t.SendState == client.SendStateSent && t.MayHaveBeenMade:
		return "yes; it may have taken effect"
	case t.SendState == client.SendStateSent:
		return "yes"
	case t.SendState == client.SendStateUnknown:
		return "unknown"
	case t.SendState == client.SendStateNotSent && t.Done:
		return "no"
	case t.SendState == client.SendStateNotSent:
		return "not yet"
	}
	return ""
}

// findingLine says what an operator found at the upstream, or returns "".
func findingLine(t client.Ticket) string {
	f := t.Finding
	if f == nil {
		return ""
	}
	return withReason(t.Name(f.Person)+" "+account.Found(approvals.Finding{Outcome: approvals.State(f.Outcome)}), f.Reason)
}

func questionLabel(q client.Question) string {
	if q.Number == 0 {
		return "Question"
	}
	return fmt.Sprintf("Question %d", q.Number)
}

// lapseMark returns the remark after a decision that does not count, or "".
func lapseMark(counts bool) string {
	if counts {
		return ""
	}
	return " (lapsed: it does not count)"
}

// duplicateLine describes the ticket with which t collides, or returns "".
func duplicateLine(t client.Ticket) string {
	if d := t.Duplicate; d != nil {
		return unique.Reservation{Kind: d.Kind, Status: unique.Status(d.Status), Ticket: d.Ticket}.Fact()
	}
	return ""
}
