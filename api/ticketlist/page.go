package ticketlist

import (
	"context"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/policy"
)

const (
	// MaxScan bounds the tickets that are examined for one page, so its cost does not grow with the history.
	MaxScan = 20_000
	// maxChunk bounds the tickets that are examined at once.
	maxChunk = 2_000
)

// Store is the part of [db.Store] that a list reads.
type Store interface {
	People
	ScanTickets(ctx context.Context, f tickets.Filter, n tickets.Narrowing) (tickets.Scanned, error)
	SetBack() time.Time
}

// Request asks for one page.
type Request struct {
	Query  Query
	Config *policy.Config
	// Viewer limits the list to the tickets that this person may see. It must be "" for a caller, and for a person who
	// sees every ticket.
	Viewer string
	// PreviewsFor is the person who is shown previews, except for their own requests. If it is "", none are shown.
	PreviewsFor string
	// Also is a further filter. It may be nil.
	Also func(approvals.Ticket) (bool, error)
	// Size, From, EndedSince and MayLag are Limit, After, EndedSince and MayLag of [tickets.Filter].
	Size       int
	From       tickets.Cursor
	EndedSince time.Time
	MayLag     bool
}

// Filter returns the indexed filters of the request.
func (r Request) Filter() tickets.Filter {
	return tickets.Filter{
		Caller: r.Query.Caller, States: r.Query.States, CreatedAfter: r.Query.After, CreatedBefore: r.Query.Before,
		EndedSince: r.EndedSince, Limit: r.Size, After: r.From, MayLag: r.MayLag,
	}
}

// Page is a part of a list, newest first.
type Page struct {
	// Tickets have their decisions, but not the headers and bodies of their calls.
	Tickets []approvals.Ticket
	// Next is where the next page begins. It is zero at the end of the history.
	Next tickets.Cursor
	// Partial means that the page ended after [MaxScan] tickets. Those older than Next have not been examined.
	Partial bool
}

// Read reads one page. Where the page ends never depends on whether a hidden ticket matches an unindexed filter.
func Read(ctx context.Context, store Store, r Request) (page Page, err error) {
	if r.Query.aliases, err = StoredNames(ctx, store, r.Config, r.Query.Person); err != nil {
		return Page{}, err
	}
	f, narrowing := r.Filter(), r.narrowing()
	f.Limit++ // the extra ticket shows whether there is a next page
	for left := MaxScan; left > 0; f.Limit = min(4*f.Limit, maxChunk, left) {
		chunk, err := store.ScanTickets(ctx, f, narrowing)
		if err != nil {
			return Page{}, err
		}
		for _, t := range chunk.Tickets {
			t = r.shown(t)
			switch listed, err := r.lists(t); {
			case err != nil:
				return Page{}, err
			case !listed:
			case len(page.Tickets) < r.Size:
				page.Tickets = append(page.Tickets, t)
			default:
				last := page.Tickets[r.Size-1]
				page.Next = tickets.Cursor{CreatedAt: last.CreatedAt, ID: last.ID}
				return page, nil
			}
		}
		if chunk.Count < f.Limit {
			return page, nil
		}
		f.After, left = chunk.Last, left-chunk.Count
	}
	page.Next, page.Partial = f.After, true
	return page, nil
}

// shown returns a ticket as the reader is shown it.
func (r Request) shown(t approvals.Ticket) approvals.Ticket {
	if t.Preview == nil || r.PreviewsFor == "" {
		return t
	}
	return r.Config.ForApprovers(r.PreviewsFor, t)
}

// lists reports whether a ticket belongs on the list.
func (r Request) lists(t approvals.Ticket) (bool, error) {
	if r.Viewer != "" && !r.Config.Sees(r.Viewer, t) || !r.Query.matches(t, r.Config.Directory()) {
		return false, nil
	}
	if r.Also == nil {
		return true, nil
	}
	return r.Also(t)
}

// narrowing lets the store skip tickets that cannot match. It only saves time: [Read] checks every filter itself.
func (r Request) narrowing() tickets.Narrowing {
	q := r.Query
	n := tickets.Narrowing{Rule: q.Rule, Upstream: q.Upstream, Person: q.Person, Viewer: r.Viewer}
	n.PersonAliases = slices.Concat(q.aliases, r.Config.Directory().Register.FormerNames(q.aliases))
	n.Effects, n.Report, n.Metadata = strings.Fields(q.TookEffect), q.Report, q.Metadata
	n.ViewerAliases = r.Config.Directory().StoredNames(r.Viewer)
	for caller, owners := range r.Config.Directory().Owners {
		if slices.Contains(owners, r.Viewer) {
			n.Owned = append(n.Owned, caller)
		}
	}
	// With a Viewer, the time that this saves would tell them about the texts of tickets that they may not see.
	if r.Viewer == "" && (q.Path != "" || q.Text != "") {
		n.Keep = func(t approvals.Ticket) bool { return q.matchesTexts(r.shown(t)) }
	}
	return n
}
