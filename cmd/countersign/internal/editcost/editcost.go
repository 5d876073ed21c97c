// Package editcost says what an edit of the configuration costs people, callers and their waiting tickets. doctor uses it,
// and so does the log of a reload or a start.
package editcost

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/db"
	"countersign/db/tickets"
	"countersign/policy"
)

// Warning says what an edit costs a person or a caller, and what the operator can do.
type Warning struct{ What, Do string }

// Renames returns a warning for each name that an edit takes from its person or caller.
func Renames(c register.Changes) (out []Warning) {
	for _, name := range slices.Sorted(maps.Keys(c.Renamed)) {
		to := c.Renamed[name]
		what := fmt.Sprintf("the person %s is renamed to %s, and loses their results, passkeys, Slack link and approvals of unsent calls", name, to)
		if slices.Contains(c.Restored, to) {
			what = fmt.Sprintf("the person %s is renamed back to %s, so they regain what they had as %[2]s, and lose what they had as %[1]s", name, to)
		}
		out = append(out, Warning{what, "tell them, because they get no further message about their earlier requests"})
	}
	for _, name := range c.OtherSlack {
		out = append(out, Warning{
			fmt.Sprintf("%s gets another Slack account, but keeps a key or a login, so that account gets their earlier tickets and results", name),
			"if it is another human's, replace the keys and logins in the same edit",
		})
	}
	for _, name := range c.Afresh {
		out = append(out, Warning{
			fmt.Sprintf("the name %s passes to a new person, who gets none of its earlier tickets, results or passkeys", name),
			"if it is the same human, keep one of the entry's member IDs, logins or keys",
		})
	}
	const finishFirst = "let its requests and their retries finish first"
	for _, name := range slices.Sorted(maps.Keys(c.RenamedCallers)) {
		out = append(out, Warning{
			fmt.Sprintf("the caller %s is renamed to %s, and loses its tickets, so their idempotency keys get 422; its budgets start at zero", name, c.RenamedCallers[name]),
			finishFirst,
		})
	}
	for _, name := range c.RemovedCallers {
		out = append(out, Warning{fmt.Sprintf("the caller %s is removed; if a later edit adds it with another name and key, its retries are sent again", name), finishFirst})
	}
	return out
}

// Tickets counts what a configuration does to the waiting tickets. Each ticket counts once.
type Tickets struct {
	// Stranded end because of their upstream, and Ended because of a person.
	Stranded, Ended int
	// Orphaned lack their caller or their requester. They wait until their deadline.
	Orphaned int
	// Stalled have too few approvers left. Lapsed lose an approval that another person can give.
	Stalled, Lapsed int
	// Denied go on waiting, but fail when they are due, because the rules deny their calls.
	Denied int
	// Grants are the standing approvals and runs that end.
	Grants int
}

const pageSize = 50

// counter is one run of [Count].
type counter struct {
	Tickets

	store    *db.Store
	config   *policy.Config
	now      time.Time
	stranded map[string]bool
}

// Count tries a configuration on each waiting ticket, and writes nothing. config needs Slack's data and the register. After
// an error, the result has the tickets that were counted so far.
func Count(ctx context.Context, store *db.Store, config *policy.Config) (_ Tickets, err error) {
	defer func() { // the domain may panic on rows that were edited outside the service, and a reload must survive that
		if p := recover(); p != nil {
			err = fmt.Errorf("a stored ticket is inconsistent: %v", p)
		}
	}()
	c := &counter{store: store, config: config, now: store.Now(), stranded: make(map[string]bool)}
	for _, part := range []func(context.Context) error{c.countStranded, c.countOpen, c.countApproved, c.countGrants} {
		if err := part(ctx); err != nil {
			return c.Tickets, err
		}
	}
	return c.Tickets, nil
}

func (c *counter) countStranded(ctx context.Context) error {
	for after := ""; ; {
		ids, err := c.store.Stranded(ctx, c.config.Upstreams, after, pageSize)
		if err != nil || len(ids) == 0 {
			return err
		}
		for _, after = range ids {
			c.stranded[after] = true
			c.Stranded++
		}
	}
}

func (c *counter) countOpen(ctx context.Context) error {
	for after := ""; ; {
		page, last, err := c.store.Open(ctx, after, pageSize)
		if err != nil || last == "" {
			return err
		}
		c.add(page)
		after = last
	}
}

func (c *counter) countApproved(ctx context.Context) error {
	for after := ""; ; {
		ids, err := c.store.AwaitingAttempt(ctx, after, pageSize)
		if err != nil || len(ids) == 0 {
			return err
		}
		page, err := c.store.TicketsByID(ctx, ids)
		if err != nil {
			return err
		}
		c.add(page)
		after = ids[len(ids)-1]
	}
}

func (c *counter) countGrants(ctx context.Context) error {
	owners, err := c.store.Grants(ctx, "")
	if err != nil {
		return err
	}
	for _, outline := range owners {
		t, err := c.store.Ticket(ctx, tickets.Ref{ID: outline.ID})
		if err != nil {
			return err
		}
		end := c.config.GrantOver(t, c.now)
		_, hasCaller := c.config.Caller(t.Caller)
		losesKey := t.Running(c.now) && !hasCaller // its command is then stopped
		if losesKey || end != nil && end.State == approvals.GrantInvalid {
			c.Grants++
		}
	}
	return nil
}

func (c *counter) add(tickets []approvals.Ticket) {
	for _, t := range tickets {
		tr, _ := c.config.Reassess(t, c.now) // a refusal changes nothing
		has := func(typ approvals.EventType) bool {
			return slices.ContainsFunc(tr.Events, func(e approvals.Event) bool { return e.Type == typ })
		}
		switch {
		case c.stranded[t.ID], has(approvals.EventExpired):
		case c.config.Missing(t) != "":
			c.Orphaned++
		case !tr.Empty() && tr.Ticket.Done():
			c.Ended++
		case t.AwaitsRetry() && !t.ApprovalsHold(c.config.Directory(), c.config.Today(t), c.now): // it cannot ask approvers again
			c.Ended++
		case c.config.Today(t).Action == approvals.ActionDeny:
			c.Denied++
		case has(approvals.EventStalled):
			c.Stalled++
		case has(approvals.EventApprovalLapsed):
			c.Lapsed++
		}
	}
}
