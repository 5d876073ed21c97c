package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"countersign/approvals"
)

const (
	// maxOpen bounds the open tickets that are looked at for one person, maxListed how many
	// of a kind are listed, maxOlder how many of what is behind somebody when they ask for more.
	maxOpen   = 500
	maxListed = 25
	maxOlder  = 200
)

// inboxPage is what a person has to do with, in lists.
type inboxPage struct {
	Waiting, Asked, Requests, Decided, Grants []item
	// Total counts all that wait; of them those from number From on are listed, at most as many as a page holds.
	Total, From int
	// Batches are listed apart from Waiting. WithBatches is Total plus their tickets.
	Batches     []batchList
	WithBatches int
	Result      batchResult
	// Older says that the last two lists reach further back, as was asked for.
	Older bool
}

// More reports whether one of the last two lists may go on; it was cut off there.
func (p inboxPage) More(list []item) bool { return !p.Older && len(list) == maxListed }

// item is a ticket in a list.
type item struct {
	ID, Method, Path, Upstream, Caller, Why, Fingerprint string
	State                                                approvals.State
	Stage, Stages, Have, Needed                          int
	// Title is that of the ticket's summary, or "".
	Title string
	// At is when it was decided on, or was made; Due when it expires, zero once that does
	// not matter.
	At, Due time.Time
	// Note is something to know before opening it.
	Note string
}

// inbox lists what waits for a person, what they asked, what was requested for them and what
// they decided.
func (v *visit) inbox() error { return v.showInbox(http.StatusOK, batchResult{}) }

// showInbox shows the inbox, with the result of a decision on a batch if one was just made.
func (v *visit) showInbox(status int, result batchResult) error {
	var waiting, asked, requests, decided []approvals.Ticket
	var grants []item
	older, behind := v.r.URL.Query().Has("older"), maxListed
	if older {
		behind = maxOlder
	}
	err := atOnce(
		func() (err error) { grants, err = v.activeGrants(v.ctx()); return err },
		func() (err error) { waiting, err = v.waiting(v.ctx()); return err },
		func() (err error) { asked, err = v.c.Store.OpenAskedBy(v.ctx(), v.name, maxListed); return err },
		func() (err error) { requests, err = v.requests(v.ctx(), behind); return err },
		func() (err error) { decided, err = v.c.Store.DecidedBy(v.ctx(), v.name, behind); return err },
	)
	if err != nil {
		return err
	}
	total := len(waiting)
	batches, waiting, err := v.splitBatches(v.ctx(), waiting)
	if err != nil {
		return err
	}
	from, err := strconv.Atoi(v.r.URL.Query().Get("from"))
	if err != nil || from < 0 || from >= len(waiting) {
		from = 0 // there are fewer by now, or it was never a number
	}
	return v.render(status, "inbox", inboxPage{
		Batches: batches, Result: result, WithBatches: total,
		Waiting: v.items(waiting[from:min(len(waiting), from+maxListed)]), Total: len(waiting), From: from, Older: older,
		Asked: v.items(asked), Requests: v.items(requests), Decided: v.items(decided), Grants: grants,
	})
}

// Earlier and Later are where the pages before and after this one of the list begin, -1 where there is none.
func (p inboxPage) Earlier() int {
	if p.From == 0 {
		return -1
	}
	return max(p.From-maxListed, 0)
}

// Later is the other way.
func (p inboxPage) Later() int {
	if p.From+len(p.Waiting) >= p.Total {
		return -1
	}
	return p.From + len(p.Waiting)
}

// First and Last are the numbers of those that are listed, as people count.
func (p inboxPage) First() int { return p.From + 1 }

// Last is the other end.
func (p inboxPage) Last() int { return p.From + len(p.Waiting) }

// atOnce reads several things at the same time, for a page that needs them all.
func atOnce(reads ...func() error) error {
	errs := make([]error, len(reads))
	var all sync.WaitGroup
	for i, read := range reads {
		all.Go(func() { errs[i] = read() })
	}
	all.Wait()
	return errors.Join(errs...)
}

// waiting lists the tickets that it is the visitor's move on, those that end first coming
// first.
func (v *visit) waiting(ctx context.Context) ([]approvals.Ticket, error) {
	all, err := v.c.Store.OpenNaming(ctx, v.name, maxOpen)
	return slices.DeleteFunc(all, func(t approvals.Ticket) bool { return !slices.Contains(t.WaitingFor(v.dir()), v.name) }), err
}

// requests lists the newest tickets that the visitor has to answer for.
func (v *visit) requests(ctx context.Context, limit int) ([]approvals.Ticket, error) {
	dir, p := v.dir(), v.dir().People[v.name]
	var callers []string
	for caller, owners := range dir.Owners {
		if slices.Contains(owners, v.name) {
			callers = append(callers, caller)
		}
	}
	names := slices.Concat([]string{p.Name, p.Slack, p.Email}, p.Accounts, callers)
	all, err := v.c.Store.RequestedBy(ctx, names, callers, limit)
	return slices.DeleteFunc(all, func(t approvals.Ticket) bool { return !t.MayAnswer(v.name, dir) }), err
}

func (v *visit) items(tickets []approvals.Ticket) []item {
	out := make([]item, 0, len(tickets))
	for _, t := range tickets {
		out = append(out, v.item(t))
	}
	return out
}

func (v *visit) item(t approvals.Ticket) item {
	i := item{
		ID: t.ID, Method: t.Call.Method, Path: t.Call.Path, Upstream: t.Call.Upstream, Caller: t.Caller, Why: t.Justification,
		Fingerprint: approvals.Fingerprint(v.c.FingerprintKey, t.Digest), State: t.State, At: t.CreatedAt, Title: v.withPreview(t).ShownSummary().Title,
	}
	if t.State.Open() && t.Stage < len(t.Plan.Stages) {
		tally := t.Tally(t.Stage, v.dir())
		i.Stage, i.Stages, i.Have, i.Needed, i.Due = t.Stage+1, len(t.Plan.Stages), tally.Have, tally.Needed, t.ExpiresAt
	}
	for _, d := range t.Decisions {
		if d.Person == v.name {
			i.At = d.At
		}
	}
	switch {
	case t.Question != nil && t.MayAnswer(v.name, v.dir()):
		i.Note = "waiting for your answer"
	case t.Question != nil:
		i.Note = "a question is open"
	case t.Stalled != nil:
		i.Note = "not enough approvers are available"
	}
	return i
}
