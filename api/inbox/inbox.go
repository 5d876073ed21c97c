// Package inbox says what waits for a person, and what they asked for. The console, Slack's Home tab and /approvals only lay
// out its lists.
//
// The database selects the tickets that can concern a person, and the domain decides which do. A list is read page by page
// until it is full, so tickets that do not belong on it cannot push out one that does.
package inbox

import (
	"context"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
)

const (
	// MaxOpen bounds the lists of open tickets that are counted.
	MaxOpen = 500
	// pageSize is how many tickets a further page has. maxExamined bounds the tickets that are read for one list.
	pageSize    = 1000
	maxExamined = 20_000
)

// Store is the part of the database that an inbox reads.
type Store interface {
	OpenAskedUnder(ctx context.Context, names []string, limit int) ([]approvals.Ticket, error)
	OpenFor(ctx context.Context, names, userGroups []string, after approvals.Ticket, limit int) ([]approvals.Ticket, error)
	RequestsOf(ctx context.Context, names, callers []string, unfinished []approvals.State, before string, limit int) ([]approvals.Ticket, error)
}

// Inbox has the lists of one person.
type Inbox struct {
	Store Store
	// Directory is as of now; see [approvals.Directory.At].
	Directory approvals.Directory
	// Person can be a colleague whom only Slack knows.
	Person approvals.Person
}

// List has tickets with their decisions, but without the headers and bodies of their calls.
type List struct {
	Tickets []approvals.Ticket
	// Cut is true if there may be more.
	Cut bool
}

// First returns a list of at most limit tickets. tickets needs one more than that to show that the list is cut.
func First(tickets []approvals.Ticket, limit int) List {
	return List{Tickets: tickets[:min(len(tickets), limit)], Cut: len(tickets) > limit}
}

// Waiting lists up to [MaxOpen] tickets on which the person's approval would count now, the soonest to expire first.
func (in Inbox) Waiting(ctx context.Context) (List, error) {
	names, userGroups := in.places()
	var list List
	err := list.fill(MaxOpen, in.awaited, func(last approvals.Ticket, n int) ([]approvals.Ticket, error) {
		return in.Store.OpenFor(ctx, names, userGroups, last, n)
	})
	return list, err
}

// StalledBy lists up to [MaxOpen] tickets that could not be completed during an absence that the person enters.
func (in Inbox) StalledBy(ctx context.Context, away approvals.Absence) (List, error) {
	stalls := func(t approvals.Ticket, absence approvals.Absence) bool {
		dir := in.Directory
		dir.Entered = make(map[string]approvals.Absence)
		maps.Copy(dir.Entered, in.Directory.Entered)
		dir.Entered[in.Person.Name] = absence
		t.Stalled = nil
		tr, _ := t.Reassess(dir, away.From)
		return tr.Ticket.Stalled != nil
	}
	belongs := func(t approvals.Ticket) bool { return stalls(t, away) && !stalls(t, approvals.Absence{}) }
	names, userGroups := in.places()
	var list List
	err := list.fill(MaxOpen, belongs, func(last approvals.Ticket, n int) ([]approvals.Ticket, error) {
		return in.Store.OpenFor(ctx, names, userGroups, last, n)
	})
	return list, err
}

func (in Inbox) awaited(t approvals.Ticket) bool {
	return slices.Contains(t.WaitingFor(in.Directory), in.Person.Name)
}

// places returns the stored names and the Slack user groups of the person, and of those for whom they stand in.
func (in Inbox) places() (names, userGroups []string) {
	dir := in.Directory
	people := append(dir.StandsInFor(in.Person.Name), in.Person.Name)
	for _, person := range people {
		names = append(names, dir.StoredNames(person)...)
	}
	for group, id := range dir.Live {
		if slices.ContainsFunc(people, func(person string) bool { return slices.Contains(dir.Groups[group], person) }) {
			userGroups = append(userGroups, id)
		}
	}
	return names, userGroups
}

// Asked lists up to limit tickets with an unanswered question from the person, the oldest first.
func (in Inbox) Asked(ctx context.Context, limit int) (List, error) {
	tickets, err := in.Store.OpenAskedUnder(ctx, in.Directory.StoredNames(in.Person.Name), limit+1)
	tickets = slices.DeleteFunc(tickets, func(t approvals.Ticket) bool {
		return !in.Directory.Register.Had(t.Question.Person, t.Question.AskedAt)
	})
	return First(tickets, limit), err
}

// Requests lists up to limit tickets of which the person is a requester. Those that have not ended come first. A busy
// caller that the person owns pushes out neither a question to them, nor the latest calls made on their behalf.
func (in Inbox) Requests(ctx context.Context, limit int) (List, error) {
	p := in.Person
	var callers []string
	for caller, owners := range in.Directory.Owners {
		if slices.Contains(owners, p.Name) {
			callers = append(callers, caller)
		}
	}
	// A call on behalf of a caller counts as made for that caller's owners.
	names := slices.Concat(in.Directory.StoredNames(p.Name), []string{p.Slack, p.Email}, p.Accounts, callers)
	parts := []struct {
		callers    []string
		unfinished []approvals.State
		limit      int
	}{
		{nil, approvals.States(), limit},
		{callers, []approvals.State{approvals.NeedsInfo}, limit},
		{nil, nil, limit / 2},
		{callers, approvals.States(), limit},
		{callers, nil, limit},
	}

	var list List
	belongs := func(t approvals.Ticket) bool { return !list.has(t.ID) && t.MayAnswer(p.Name, in.Directory) }
	for _, part := range parts {
		list.Cut = false // the last part has every ticket, so it decides
		err := list.fill(part.limit, belongs, func(last approvals.Ticket, n int) ([]approvals.Ticket, error) {
			return in.Store.RequestsOf(ctx, names, part.callers, part.unfinished, last.ID, n)
		})
		if err != nil {
			return List{}, err
		}
	}
	slices.SortStableFunc(list.Tickets, unfinishedFirst)
	return list, nil
}

// TakeUnanswered removes the tickets that wait for the person's answer from their requests, and returns them.
func (in Inbox) TakeUnanswered(requests *List) (unanswered []approvals.Ticket) {
	requests.Tickets = slices.DeleteFunc(requests.Tickets, func(t approvals.Ticket) bool {
		if t.State != approvals.NeedsInfo || in.awaited(t) {
			return false
		}
		unanswered = append(unanswered, t)
		return true
	})
	return unanswered
}

// unfinishedFirst keeps the order of the tickets that have not ended, and puts the others behind them, the newest first.
func unfinishedFirst(a, b approvals.Ticket) int {
	switch {
	case a.Done() && b.Done():
		return strings.Compare(b.ID, a.ID)
	case a.Done():
		return 1
	case b.Done():
		return -1
	}
	return 0
}

// Without returns the list without the tickets of another, so that a page has each ticket once.
func (l *List) Without(other List) List {
	rest := slices.DeleteFunc(slices.Clone(l.Tickets), func(t approvals.Ticket) bool { return other.has(t.ID) })
	return List{Tickets: rest, Cut: l.Cut}
}

func (l *List) has(id string) bool {
	return slices.ContainsFunc(l.Tickets, func(t approvals.Ticket) bool { return t.ID == id })
}

// fill adds the tickets that belong on the list, up to limit. read returns up to n tickets after the last one of the
// previous page, which is zero at first.
func (l *List) fill(limit int, belongs func(approvals.Ticket) bool, read func(last approvals.Ticket, n int) ([]approvals.Ticket, error)) error {
	var last approvals.Ticket
	n := limit + 1
	for examined := 0; examined < maxExamined; n = pageSize {
		page, err := read(last, n)
		if err != nil {
			return err
		}
		for _, t := range page {
			switch {
			case !belongs(t):
			case len(l.Tickets) < limit:
				l.Tickets = append(l.Tickets, t)
			default:
				l.Cut = true
				return nil
			}
		}
		if len(page) < n {
			return nil
		}
		last = page[n-1]
		examined += n
	}
	l.Cut = true
	return nil
}
