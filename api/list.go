package api

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/text/lenient"
)

const (
	defaultPage = 50
	maxPage     = 200
)

// ListTickets lists a caller's tickets, or those that a person may see, newest first.
func (o operations) ListTickets(c echo.Context, p ListTicketsParams) error {
	ctx, x := requestOf(c)
	l, err := listingOf(x, p)
	if err != nil {
		return err
	}
	if !x.SeesAll() {
		l.EndedSince = o.gate.RetentionCutoff(x.Client)
	}
	if x.Export != "" && l.fields != nil {
		return problem.BadParameter("fields", "a spreadsheet has fixed columns; leave out fields")
	}
	if x.Export != "" {
		return o.exportTickets(c, l, p)
	}
	if p.PageToken != "" {
		if l.From, err = o.tokens.open(ctx, l, p.PageToken); err != nil {
			return err
		}
	}
	wait, err := exchange.ParseWait(p.Wait, p.Prefer, o.maxWait)
	if err != nil {
		return err
	}
	known, err := l.fields.known(p.IfNoneMatch)
	if err != nil {
		return err
	}
	fresh := known.given || wait.Length > 0 // a client that watches for changes must not read a lagging replica
	if l.MayLag = !fresh && !l.waitingForMe; !l.empty && fresh {
		tag, err := o.awaitList(ctx, x, l, wait, known)
		if err != nil {
			return fmt.Errorf("wait for the list: %w", err)
		}
		if err := o.checkStillRunning(ctx, x); err != nil {
			return err
		}
		if known.has(tag) {
			return listNotModified(l.fields.tag(tag), wait).write(c.Response())
		}
	}
	return o.respondList(c, l, wait)
}

// respondList responds with one page.
func (o operations) respondList(c echo.Context, l listing, wait exchange.Wait) error {
	ctx, x := requestOf(c)
	page, err := o.page(ctx, x, l)
	if err != nil {
		return fmt.Errorf("list tickets: %w", err)
	}
	out := TicketList{Items: make([]TicketSummary, 0, len(page.Tickets))}
	for _, t := range page.Tickets {
		s := o.summary(t)
		s.Waiting = o.renderWaiting(ctx, t)
		if x.Person.Name != "" {
			redact(&s, t)
		}
		out.Items = append(out.Items, s)
	}
	if page.Partial {
		out.SearchedBackTo = &Timestamp{page.Next.CreatedAt}
	}
	if page.Next != (tickets.Cursor{}) {
		if out.NextPageToken, err = o.tokens.seal(ctx, l, page.Next); err != nil {
			return err
		}
	}
	body, err := l.fields.ofList(out)
	if err != nil {
		return err
	}
	a := privateResponse(body)
	a.setETag(l.fields.tag(l.tag(x, versionsOf(page.Tickets), page.Next)))
	a.setWaitApplied(wait)
	return a.write(c.Response())
}

// listing is a request for a list of tickets.
type listing struct {
	ticketlist.Request
	// person is the client's name, or "" for a caller.
	person string
	// waitingForMe restricts the list to tickets that wait for the person.
	waitingForMe bool
	// empty means that no ticket can match.
	empty bool
	// fields limits each item.
	fields fields
}

// listFilters returns the filters of a list by their names.
func listFilters(p ListTicketsParams) url.Values {
	return url.Values{
		"q": {p.Q}, "state": p.State, "rule": {p.Rule}, "upstream": {p.Upstream}, "caller": {p.Caller}, "person": {p.Person}, "path": {p.Path},
		"report": {p.Report}, "metadata": {p.Metadata}, "took_effect": {p.TookEffect}, "created_after": {p.CreatedAfter}, "created_before": {p.CreatedBefore},
	}
}

func listingOf(x *exchange.Exchange, p ListTicketsParams) (listing, error) {
	q, err := ticketlist.Parse(listFilters(p))
	var invalid *ticketlist.Error
	if errors.As(err, &invalid) {
		return listing{}, problem.BadParameter(invalid.Parameter, "%s", invalid.Message)
	}
	l := listing{Request: ticketlist.Request{Query: q, Config: x.Config}, person: x.Person.Name}
	if l.person == "" {
		if l.Query.Caller, err = x.Owner(); err != nil {
			return listing{}, err
		}
		l.empty = q.Caller != "" && q.Caller != x.Caller.Name
	} else if !x.SeesAll() {
		l.Viewer = l.person
	}
	if l.Size, err = parsePage(p.PageSize); err != nil {
		return listing{}, err
	}
	l.fields, err = parseFields(p.Fields, listedFields)
	if err != nil {
		return listing{}, err
	}
	return l, l.filterWaitingFor(p.WaitingFor)
}

// filterWaitingFor applies the waiting_for parameter.
func (l *listing) filterWaitingFor(who string) error {
	switch {
	case who == "":
		return nil
	case who != "me":
		return problem.BadParameter("waiting_for", "waiting_for can only be me")
	case l.person == "":
		return problem.BadParameter("waiting_for", "waiting_for=me needs a personal key or token")
	}
	l.waitingForMe = true
	l.Size = min(l.Size, maxWaitingPage)
	open := slices.DeleteFunc(approvals.States(), func(s approvals.State) bool { return !s.Open() })
	if len(l.Query.States) > 0 {
		open = slices.DeleteFunc(open, func(s approvals.State) bool { return !slices.Contains(l.Query.States, s) })
	}
	slices.Sort(open)
	l.Query.States, l.empty = open, len(open) == 0
	return nil
}

const (
	// maxScan bounds the rows scanned for one page of endpoints or deliveries.
	maxScan = 1000
	// maxWaitingPage bounds a page of waiting_for=me.
	maxWaitingPage = 50
)

// page reads one page.
func (o operations) page(ctx context.Context, x *exchange.Exchange, l listing) (ticketlist.Page, error) {
	if l.empty {
		return ticketlist.Page{}, nil
	}
	if x.Run != nil {
		own, err := o.store.RunCalls(ctx, x.Run.ID, nil)
		if err != nil {
			return ticketlist.Page{}, err
		}
		own = append(own, x.Run.ID)
		slices.Sort(own)
		l.Also = func(t approvals.Ticket) (bool, error) {
			_, found := slices.BinarySearch(own, t.ID)
			return found, nil
		}
	}
	if l.waitingForMe {
		dir := x.Config.Directory().At(o.now())
		l.Also = func(t approvals.Ticket) (bool, error) {
			return slices.Contains(t.WaitingFor(dir), l.person), nil
		}
	}
	return ticketlist.Read(ctx, o.store, l.Request)
}

// unknownState returns the message for an invalid state, with the valid ones.
func unknownState[S ~string](given string, states []S) string {
	names := make([]string, len(states))
	for i, s := range states {
		names[i] = string(s)
	}
	return "there is no state " + problem.Quote(given) + "; use one of: " + strings.Join(names, ", ")
}

func parseTime(name, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	t, valid := lenient.Time(text)
	if !valid || t.Year() < 1970 {
		return time.Time{}, problem.BadParameter(name, "%s must be a time such as 2026-03-02T09:00:00Z", name)
	}
	return t.UTC(), nil
}

// parsePage parses a page size. Empty or 0 means the default, and larger values are capped at maxPage.
func parsePage(text string) (int, error) {
	n, err := parseCount("page_size", text)
	if err != nil {
		return 0, err
	}
	if n == 0 {
		return defaultPage, nil
	}
	return int(min(n, maxPage)), nil
}

// parseCount parses a non-negative integer. Empty means 0.
func parseCount(name, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return 0, problem.BadParameter(name, "%s must be a whole number, 0 or more", name)
	}
	return n, nil
}
