package console

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"countersign/api/inbox"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/internal/mcp/toolcall"
)

// maxListed bounds each list, and maxOlder bounds the lists of past tickets after "Show older".
const (
	maxListed = 25
	maxOlder  = 200
)

// inboxPage lists the tickets that concern the visitor.
type inboxPage struct {
	Waiting, Asked, Requests, Decided itemList
	Grants                            []item
	// Total counts the waiting tickets outside batches. From is the index of the first one that is listed.
	Total, From int
	// Batches are listed apart from Waiting. WithBatches is Total plus their tickets.
	Batches     []batchList
	WithBatches int
	Result      batchResult
	// Older is true if the visitor asked for longer Requests and Decided lists.
	Older bool
}

// itemList is a list that says whether it is cut.
type itemList struct {
	Items []item
	Cut   bool
}

// item is a ticket in a list.
type item struct {
	ID, Method, Path, Upstream, Caller, Why string
	Status                                  story.Status
	// Word is the status in a word or two. Deciders says who approved or denied the call, in the list of all tickets.
	Word, Deciders string
	Have, Needed   int
	// Requester names the person on whose behalf the call is made, or is "".
	Requester string
	// Agent is true if the call came over MCP.
	Agent bool
	// Title and Fields are the start of the ticket's summary, if it has one.
	Title  string
	Fields []approvals.SummaryField
	// At is when the visitor decided on it, or else when it was created. Due is when it expires, or zero if it is
	// closed.
	At, Due time.Time
	// Note is a short hint, such as that of [inbox.Inbox.Note].
	Note string
	// Verdict says what the visitor decided, or is "".
	Verdict string
}

// setStatus uses the words of the list's filters where the status is too long for a row.
func (i *item) setStatus(t approvals.Ticket, status story.Status) {
	i.Status, i.Word = status, status.Text
	switch {
	case story.AwaitsFinding(t):
		i.Word = "in doubt"
	case t.State == approvals.Pending && !status.Caveat:
		i.Word = "waiting"
	case t.State == approvals.Approved && t.AwaitsRequest():
		i.Word = "awaits a repeat"
	case t.Finding != nil && story.FinalEffect(t) == story.TookEffect:
		i.Word = "took effect"
	case t.Finding != nil:
		i.Word = "no effect"
	}
}

// inbox lists the tickets that wait for the visitor, and those that they asked about, requested or decided on.
func (v *visit) inbox() error { return v.showInbox(http.StatusOK, batchResult{}) }

// showInbox shows the inbox, with the result of a decision on a batch if one was just made.
func (v *visit) showInbox(status int, result batchResult) error {
	var waiting, asked, requests, decided inbox.List
	var grants []item
	older, behind := v.r.URL.Query().Has("older"), maxListed
	if older {
		behind = maxOlder
	}
	err := concurrently(
		func() (err error) { grants, err = v.activeGrants(v.ctx()); return err },
		func() (err error) { waiting, err = v.lists().Waiting(v.ctx()); return err },
		func() (err error) { asked, err = v.lists().Asked(v.ctx(), maxOlder); return err },
		func() (err error) { requests, err = v.lists().Requests(v.ctx(), behind); return err },
		func() error {
			tickets, err := v.store.DecidedUnder(v.ctx(), v.storedNames(), behind+1)
			tickets = slices.DeleteFunc(tickets, func(t approvals.Ticket) bool { return !t.DecidedBy(v.name, v.dir()) })
			decided = inbox.First(tickets, behind)
			return err
		},
	)
	if err != nil {
		return err
	}
	waiting = waiting.Without(asked)
	unanswered := v.lists().TakeUnanswered(&requests)
	total := len(unanswered) + len(waiting.Tickets)
	batches, single, err := v.splitBatches(v.ctx(), waiting.Tickets)
	if err != nil {
		return err
	}
	single = append(unanswered, single...)
	from, err := strconv.Atoi(v.r.URL.Query().Get("from"))
	if err != nil || from < 0 || from >= len(single) {
		from = 0 // the list has shrunk, or from is not a number
	}
	waiting.Tickets = single[from:min(len(single), from+maxListed)]
	page := inboxPage{
		Batches: batches, Result: result, WithBatches: total,
		Waiting: v.itemList(waiting), Total: len(single), From: from, Older: older,
		Asked: v.itemList(asked), Grants: grants,
	}
	if page.Requests, err = v.pastList(requests); err != nil {
		return err
	}
	if page.Decided, err = v.pastList(decided); err != nil {
		return err
	}
	return v.render(status, "inbox", page)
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
	if p.From+len(p.Waiting.Items) >= p.Total {
		return -1
	}
	return p.From + len(p.Waiting.Items)
}

// First returns the number of the first listed ticket, counted from 1.
func (p inboxPage) First() int { return p.From + 1 }

// Last returns the number of the last listed ticket.
func (p inboxPage) Last() int { return p.From + len(p.Waiting.Items) }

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

// lists returns the visitor's inbox.
func (v *visit) lists() inbox.Inbox {
	dir := v.dir()
	return inbox.Inbox{Store: v.store, Directory: dir, Person: dir.People[v.name]}
}

func (v *visit) storedNames() []string { return v.config.Directory().StoredNames(v.name) }

func (v *visit) itemList(l inbox.List) itemList {
	return itemList{Items: v.items(l.Tickets), Cut: l.Cut}
}

// pastList is itemList for tickets that may have ended.
func (v *visit) pastList(l inbox.List) (list itemList, err error) {
	list = v.itemList(l)
	for i, t := range l.Tickets {
		status, err := v.status(t)
		if err != nil {
			return list, err
		}
		list.Items[i].setStatus(t, status)
	}
	return list, nil
}

func (v *visit) items(tickets []approvals.Ticket) []item {
	out := make([]item, 0, len(tickets))
	for _, t := range tickets {
		out = append(out, v.item(t))
	}
	return out
}

func (v *visit) item(t approvals.Ticket) item {
	shown := v.withPreview(t)
	i := item{
		ID: t.ID, Method: t.Call.Method, Path: pathAndQuery(t), Upstream: t.Call.Upstream, Caller: t.Caller, Why: t.Justification,
		Agent: toolcall.ByAgent(t), At: t.CreatedAt, Note: v.lists().Note(t),
		Title: shown.ShownSummary().Title, Fields: describe.LeadFields(shown),
	}
	i.setStatus(t, story.StatusOf(t, v.now, v.store.SetBack()))
	i.Requester = story.NameOn(t, v.dir(), t.OnBehalfOf)
	a := v.story(t)
	if stage, staged := a.Current(); staged && t.State.Open() {
		i.Have, i.Needed, i.Due = stage.Have, stage.Needed, t.ExpiresAt
	}
	for _, vote := range a.Votes {
		if v.dir().Was(v.name, vote.Person, vote.At) {
			i.At, i.Verdict = vote.At, verdictNote(vote)
		}
	}
	return i
}
