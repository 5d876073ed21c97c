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
	"countersign/internal/account"
	"countersign/internal/mcp/toolcall"
)

const (
	// maxOpen bounds the open tickets that are read for one person. maxListed bounds each list, and maxOlder bounds the
	// lists of past tickets after "Show older".
	maxOpen   = 500
	maxListed = 25
	maxOlder  = 200
)

// inboxPage lists the tickets that concern the visitor.
type inboxPage struct {
	Waiting, Asked, Requests, Decided, Grants []item
	// Total counts the waiting tickets outside batches. From is the index of the first one that is listed.
	Total, From int
	// Batches are listed apart from Waiting. WithBatches is Total plus their tickets.
	Batches     []batchList
	WithBatches int
	Result      batchResult
	// Older is true if the visitor asked for longer Requests and Decided lists.
	Older bool
}

// More reports whether Requests or Decided may have been cut off.
func (p inboxPage) More(list []item) bool { return !p.Older && len(list) == maxListed }

// Cut reports whether Requests or Decided may have been cut off even after "Show older".
func (inboxPage) Cut(list []item) bool { return len(list) == maxOlder }

// item is a ticket in a list.
type item struct {
	ID, Method, Path, Upstream, Caller, Why string
	State                                   approvals.State
	Stage, Stages, Have, Needed             int
	// Requester names the person on whose behalf the call is made, or is "".
	Requester string
	// Agent is true if the call came over MCP.
	Agent bool
	// Title is that of the ticket's summary, or "".
	Title string
	// At is when the visitor decided on it, or else when it was created. Due is when it expires, or zero if it is
	// closed.
	At, Due time.Time
	// Truncated is [account.Truncated].
	Truncated bool
	// Note is a short hint, such as "a question is open".
	Note string
	// Verdict says what the visitor decided, or is "".
	Verdict string
}

// inbox lists the tickets that wait for the visitor, and those that they asked about, requested or decided on.
func (v *visit) inbox() error { return v.showInbox(http.StatusOK, batchResult{}) }

// showInbox shows the inbox, with the result of a decision on a batch if one was just made.
func (v *visit) showInbox(status int, result batchResult) error {
	var waiting, asked, requests, decided []approvals.Ticket
	var grants []item
	older, behind := v.r.URL.Query().Has("older"), maxListed
	if older {
		behind = maxOlder
	}
	err := concurrently(
		func() (err error) { grants, err = v.activeGrants(v.ctx()); return err },
		func() (err error) { waiting, err = v.waiting(v.ctx()); return err },
		func() (err error) {
			asked, err = v.c.Store.OpenAskedUnder(v.ctx(), v.storedNames(), maxListed)
			return err
		},
		func() (err error) { requests, err = v.requests(v.ctx(), behind); return err },
		func() (err error) {
			decided, err = v.c.Store.DecidedUnder(v.ctx(), v.storedNames(), behind)
			return err
		},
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
		from = 0 // the list has shrunk, or from is not a number
	}
	return v.render(status, "inbox", inboxPage{
		Batches: batches, Result: result, WithBatches: total,
		Waiting: v.items(waiting[from:min(len(waiting), from+maxListed)]), Total: len(waiting), From: from, Older: older,
		Asked: v.items(asked), Requests: v.items(requests), Decided: v.items(decided), Grants: grants,
	})
}

// Earlier returns the index at which the previous page begins, or -1.
func (p inboxPage) Earlier() int {
	if p.From == 0 {
		return -1
	}
	return max(p.From-maxListed, 0)
}

// Later returns the index at which the next page begins, or -1.
func (p inboxPage) Later() int {
	if p.From+len(p.Waiting) >= p.Total {
		return -1
	}
	return p.From + len(p.Waiting)
}

// First returns the number of the first listed ticket, counted from 1.
func (p inboxPage) First() int { return p.From + 1 }

// Last returns the number of the last listed ticket.
func (p inboxPage) Last() int { return p.From + len(p.Waiting) }

// concurrently runs a page's reads concurrently, and joins their errors.
func concurrently(reads ...func() error) error {
	errs := make([]error, len(reads))
	var all sync.WaitGroup
	for i, read := range reads {
		all.Go(func() { errs[i] = read() })
	}
	all.Wait()
	return errors.Join(errs...)
}

// waiting lists the tickets that wait for the visitor's decision, the soonest to expire first.
func (v *visit) waiting(ctx context.Context) ([]approvals.Ticket, error) {
	all, err := v.c.Store.OpenNaming(ctx, v.name, maxOpen)
	return slices.DeleteFunc(all, func(t approvals.Ticket) bool { return !slices.Contains(t.WaitingFor(v.dir()), v.name) }), err
}

func (v *visit) storedNames() []string { return v.config.Directory().StoredNames(v.name) }

// requests lists the newest tickets of which the visitor is a requester.
func (v *visit) requests(ctx context.Context, limit int) ([]approvals.Ticket, error) {
	dir, p := v.dir(), v.dir().People[v.name]
	var callers []string
	for caller, owners := range dir.Owners {
		if slices.Contains(owners, v.name) {
			callers = append(callers, caller)
		}
	}
	names := slices.Concat(v.storedNames(), []string{p.Slack, p.Email}, p.Accounts, callers)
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
		ID: t.ID, Method: t.Call.Method, Path: pathAndQuery(t), Upstream: t.Call.Upstream, Caller: t.Caller, Why: t.Justification,
		Agent: toolcall.ByAgent(t), State: t.State, At: t.CreatedAt, Title: v.withPreview(t).ShownSummary().Title,
	}
	i.Truncated = account.Truncated(t)
	i.Requester = v.config.DisplayName(t.OnBehalfOf)
	story := v.story(t)
	if stage, staged := story.Current(); staged && t.State.Open() {
		i.Stage, i.Stages, i.Have, i.Needed, i.Due = t.Stage+1, len(story.Stages), stage.Have, stage.Needed, t.ExpiresAt
	}
	for _, vote := range story.Votes {
		if v.dir().Same(vote.Person, v.name) {
			i.At, i.Verdict = vote.At, verdictNote(vote)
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
