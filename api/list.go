package api

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/lenient"
	"countersign/internal/problem"
)

const (
	defaultPage = 50
	maxPage     = 200
)

// ListTickets lists a caller's tickets, or those that a person may see, newest first.
func (o operations) ListTickets(ctx context.Context, r ListTicketsRequestObject) (ListTicketsResponseObject, error) {
	x := exchange.Of(ctx)
	l, err := listingOf(x, r.Params)
	if err != nil {
		return nil, err
	}
	if !x.SeesAll() {
		l.filter.EndedSince = o.gate.RetentionCutoff(x.Client)
	}
	if r.Params.PageToken != "" {
		if l.filter.After, err = o.tokens.open(ctx, l, r.Params.PageToken); err != nil {
			return nil, err
		}
	}
	wait, err := exchange.ParseWait(r.Params.Wait, r.Params.Prefer, o.maxWait)
	if err != nil {
		return nil, err
	}
	known, err := parseETags("If-None-Match", r.Params.IfNoneMatch)
	if err != nil {
		return nil, err
	}
	fresh := known.given || wait.Length > 0 // a client that watches for changes must not read a lagging replica
	if l.filter.MayLag = !fresh && !l.waitingForMe; !l.empty && fresh {
		tag, err := o.awaitList(ctx, x, l, wait, known)
		if err != nil {
			return nil, fmt.Errorf("wait for the list: %w", err)
		}
		if known.has(tag) {
			return listNotModified(tag, wait), nil
		}
	}
	return o.listResponse(ctx, x, l, wait)
}

// listResponse reads and renders one page.
func (o operations) listResponse(ctx context.Context, x *exchange.Exchange, l listing, wait exchange.Wait) (ListTicketsResponseObject, error) {
	var tickets []approvals.Ticket
	var next db.Cursor
	var err error
	if !l.empty {
		tickets, next, err = o.page(ctx, x, l)
	}
	if err != nil {
		return nil, fmt.Errorf("list tickets: %w", err)
	}
	out := TicketList{Items: make([]TicketSummary, 0, len(tickets))}
	for _, t := range tickets {
		s := o.summary(t)
		if x.Person.Name != "" {
			redact(&s, t)
		}
		out.Items = append(out.Items, s)
	}
	if next != (db.Cursor{}) {
		if out.NextPageToken, err = o.tokens.seal(ctx, l, next); err != nil {
			return nil, err
		}
	}
	a := privateResponse(out)
	a.setETag(l.tag(x, versionsOf(tickets), next))
	a.setWaitApplied(wait)
	return a, nil
}

// listing is a request for a list of tickets.
type listing struct {
	// filter is the database filter. Its Limit is the page size.
	filter db.Filter
	// person is the client's name, or "" for a caller.
	person string
	// waitingForMe restricts the list to tickets that wait for the person.
	waitingForMe bool
	// empty means that no ticket can match.
	empty bool
}

func listingOf(x *exchange.Exchange, p ListTicketsParams) (listing, error) {
	l := listing{person: x.Person.Name}
	var err error
	if l.person == "" {
		if l.filter.Caller, err = x.Owner(); err != nil {
			return listing{}, err
		}
		l.empty = p.Caller != "" && p.Caller != x.Caller.Name
	} else {
		l.filter.Caller = p.Caller
	}
	if l.filter.States, err = parseStates(p.State); err != nil {
		return listing{}, err
	}
	if l.filter.CreatedAfter, err = parseTime("created_after", p.CreatedAfter); err != nil {
		return listing{}, err
	}
	if l.filter.CreatedBefore, err = parseTime("created_before", p.CreatedBefore); err != nil {
		return listing{}, err
	}
	if l.filter.Limit, err = parsePage(p.PageSize); err != nil {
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
	l.filter.Limit = min(l.filter.Limit, maxWaitingPage)
	open := slices.DeleteFunc(approvals.States(), func(s approvals.State) bool { return !s.Open() })
	if len(l.filter.States) > 0 {
		open = slices.DeleteFunc(open, func(s approvals.State) bool { return !slices.Contains(l.filter.States, s) })
	}
	slices.Sort(open)
	l.filter.States, l.empty = open, len(open) == 0
	return nil
}

const (
	// maxScan bounds the rows scanned for one page of a person's list.
	maxScan = 1000
	// maxWaitingPage bounds a page of waiting_for=me, because each ticket is read in full.
	maxWaitingPage = 50
)

// page returns one page and the cursor of the next, which is zero at the end.
func (o operations) page(ctx context.Context, x *exchange.Exchange, l listing) (out []approvals.Ticket, next db.Cursor, err error) {
	f := l.filter
	for scanned := 0; scanned < maxScan; scanned += f.Limit {
		f.Limit = min(l.filter.Limit+1, maxScan-scanned) // the extra row shows whether there is a next page
		if l.person != "" && !x.SeesAll() || l.waitingForMe {
			f.Limit = min(maxPage, maxScan-scanned)
		}
		tickets, err := o.store.Tickets(ctx, f)
		if err != nil {
			return nil, db.Cursor{}, err
		}
		for _, t := range tickets {
			if len(out) == l.filter.Limit {
				return out, f.After, nil
			}
			t, ok, err := o.belongs(ctx, x, l, t)
			if err != nil {
				return nil, db.Cursor{}, err
			}
			if f.After = (db.Cursor{CreatedAt: t.CreatedAt, ID: t.ID}); ok {
				out = append(out, t)
			}
		}
		if len(tickets) < f.Limit {
			return out, db.Cursor{}, nil
		}
	}
	return out, f.After, nil
}

// belongs reports whether a ticket belongs on the list. For waiting_for=me it reads the full ticket, because the result
// depends on its decisions.
func (o operations) belongs(ctx context.Context, x *exchange.Exchange, l listing, t approvals.Ticket) (approvals.Ticket, bool, error) {
	if l.person == "" {
		return t, true, nil
	}
	if !x.Sees(t) {
		return t, false, nil
	}
	if !l.waitingForMe {
		return t, true, nil
	}
	dir := x.Config.Directory().At(o.now())
	if !slices.Contains(t.WaitingFor(dir), l.person) { // decisions can only remove people from this list
		return t, false, nil
	}
	whole, err := o.store.Ticket(ctx, db.Ref{ID: t.ID})
	if err != nil {
		return t, false, err
	}
	return t, slices.Contains(whole.WaitingFor(dir), l.person), nil
}

// unknownState returns the message for an invalid state, with the valid ones.
func unknownState[S ~string](given string, states []S) string {
	names := make([]string, len(states))
	for i, s := range states {
		names[i] = string(s)
	}
	return "there is no state " + problem.Quote(given) + "; use one of: " + strings.Join(names, ", ")
}

// parseStates parses repeated or comma-separated states into a sorted set.
func parseStates(values []string) ([]approvals.State, error) {
	var out []approvals.State
	for _, word := range strings.Split(strings.Join(values, ","), ",") {
		state := approvals.State(strings.TrimSpace(word))
		if state == "" {
			continue
		}
		if !slices.Contains(approvals.States(), state) {
			return nil, problem.BadParameter("state", "%s", unknownState(word, approvals.States()))
		}
		out = append(out, state)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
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
