package gate

import (
	"cmp"
	"context"
	"encoding/base32"
	"fmt"
	"slices"
	"strings"
	"time"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/tickets"
)

// FindTicket returns a reference to a ticket that the client may see. Any other ticket is a 404. A ticket past its
// retention period is a 410, except for auditors and operators.
func (g *Gate) FindTicket(ctx context.Context, c *Client, id string) (tickets.Ref, error) {
	if _, short := approvals.ParseShortID(id); short {
		return tickets.Ref{}, problem.New(problem.NotFound, "this needs the ticket's whole ID; show the ticket to get it")
	}
	if !approvals.ValidTicketID(id) {
		return tickets.Ref{}, problem.NoTicket()
	}
	c.Ticket = id
	if c.Person.Name == "" {
		owner, err := c.Owner()
		if err != nil {
			return tickets.Ref{}, err
		}
		if reaches, err := g.reaches(ctx, c, id); !reaches {
			return tickets.Ref{}, cmp.Or[error](err, problem.New(problem.NotFound, "this is %s", notOfRun))
		}
		ref := tickets.Ref{ID: id, Caller: owner}
		return ref, g.CheckRetention(ctx, c, ref)
	}
	t, err := g.Store.Ticket(ctx, tickets.Ref{ID: id})
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		return tickets.Ref{}, cmp.Or(g.CheckRetention(ctx, c, tickets.Ref{ID: id}), err)
	case err != nil:
		return tickets.Ref{}, fmt.Errorf("read ticket %s: %w", id, err)
	case !g.personSees(c, t):
		return tickets.Ref{}, hiddenTicket(c, t)
	case c.SeesAll():
		return tickets.Ref{ID: id}, nil
	}
	return tickets.Ref{ID: id}, g.CheckRetention(ctx, c, tickets.Ref{ID: id})
}

// notOfRun says why a run's key cannot reach a ticket.
const notOfRun = "not a ticket that this run has opened or joined"

// reaches is false for a run's key and a ticket of the caller's other jobs. It is true for any other client.
func (g *Gate) reaches(ctx context.Context, c *Client, id string) (bool, error) {
	if c.Run == nil || c.Run.ID == id || id == "" {
		return true, nil
	}
	own, err := g.Store.RunCalls(ctx, c.Run.ID, []string{id})
	if err != nil {
		return false, fmt.Errorf("read the calls of run %s: %w", c.Run.ID, err)
	}
	return len(own) > 0, nil
}

// hiddenTicket returns the error for a ticket that a person may not see.
func hiddenTicket(c *Client, t approvals.Ticket) error {
	if err := c.Config.Directory().Register.Check(c.Person.Name); err != nil {
		return err
	}
	if why := story.LostByRename(t, c.Config.Directory(), c.Person.Name); why != "" {
		return problem.New(problem.NotFound, "%s", why)
	}
	return problem.NoTicket()
}

// Advance changes a ticket that the client may see, with the errors of [Gate.FindTicket]. For a person and a ticket within its
// retention period, that check runs under the ticket's lock, which saves a read.
func (g *Gate) Advance(ctx context.Context, c *Client, id string, decide tickets.Decide) (approvals.Ticket, error) {
	if c.Person.Name == "" || !approvals.ValidTicketID(id) || CreatedAtOf(id).Before(g.RetentionCutoff(c)) {
		ref, err := g.FindTicket(ctx, c, id)
		if err != nil {
			return approvals.Ticket{}, err
		}
		return g.Store.Advance(ctx, ref, decide)
	}
	c.Ticket = id
	var sees bool
	t, err := g.Store.Advance(ctx, tickets.Ref{ID: id}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		sees = g.personSees(c, t)
		if !sees {
			return approvals.Transition{}, hiddenTicket(c, t)
		}
		return decide(t, now)
	})
	if !sees {
		return approvals.Ticket{}, err
	}
	return t, err
}

func (g *Gate) personSees(c *Client, t approvals.Ticket) bool {
	return c.Sees(t) || slices.Contains(t.WaitingFor(c.Config.Directory().At(g.Now())), c.Person.Name) // the plan may lack a new delegate
}

// FindShown is [Gate.FindTicket] for an operation that only reads. It also takes an id as screens shorten it.
func (g *Gate) FindShown(ctx context.Context, c *Client, text string) (tickets.Ref, error) {
	id, err := g.WholeID(ctx, c, text)
	if err != nil {
		return tickets.Ref{}, err
	}
	return g.FindTicket(ctx, c, id)
}

// WholeID returns the id of the one ticket that a short id names, among those that the client may see. It returns any other
// text as it is.
func (g *Gate) WholeID(ctx context.Context, c *Client, text string) (string, error) {
	_, short := approvals.ParseShortID(text)
	if !short {
		return text, nil
	}
	id, err := g.Store.WholeID(ctx, text, func(t approvals.Ticket) bool {
		if c.Person.Name == "" {
			return t.Caller == c.Caller.Name
		}
		return g.personSees(c, t)
	})
	if err == nil && id == text {
		err = problem.NoTicket()
	}
	return id, err
}

// firstTryWithin is how long after a change of a ticket no worker is assumed to have found a delay yet. The response to a
// submit or an approval thus needs no further query.
const firstTryWithin = 250 * time.Millisecond

// WaitOf returns why an approved call waits, or nil. If the store fails, it returns what the ticket shows by itself.
func (g *Gate) WaitOf(ctx context.Context, t approvals.Ticket) *story.Wait {
	now, delay := g.Now(), approvals.Delay(t.OnHold(g.Store.Hold()))
	if t.AwaitsSend() && now.Sub(t.UpdatedAt).Abs() > firstTryWithin {
		ctx, cancel := context.WithTimeout(ctx, g.Timeout/3)
		defer cancel()
		delay, _ = g.Store.Delay(ctx, t)
	}
	return story.WaitOf(t, delay, now)
}

// RetentionCutoff returns the earliest finish time of a readable ticket, or the zero time if tickets are kept forever.
func (g *Gate) RetentionCutoff(c *Client) time.Time {
	keep := c.Config.Server.KeepTickets
	if keep <= 0 {
		return time.Time{}
	}
	return g.Now().Add(-keep)
}

// CheckRetention returns a 410 for a ticket that is past its retention period. It returns nil for a missing ticket or
// another caller's, so it reveals nothing about them.
func (g *Gate) CheckRetention(ctx context.Context, c *Client, ref tickets.Ref) error {
	since := g.RetentionCutoff(c)
	if !CreatedAtOf(ref.ID).Before(since) { // a ticket created after the cutoff needs no query
		return nil
	}
	stone, gone, err := g.Store.Tombstone(ctx, ref, since)
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	if !gone {
		return nil
	}
	if stone.State == "" {
		return problem.New(problem.Gone, "tickets from before %s are past their retention period", stone.FinishedAt.Format(time.DateOnly))
	}
	f := problem.New(problem.Gone, "the ticket ended on %s and is past its retention period", stone.FinishedAt.Format(time.DateOnly))
	f.State, f.TookEffect = stone.State, stone.TookEffect
	return f
}

var idEncoding = base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz").WithPadding(base32.NoPadding)

// CreatedAtOf extracts the creation time from a valid ticket id (UUIDv7, RFC 9562). That lets a 304 be sent without
// reading the ticket.
func CreatedAtOf(id string) time.Time {
	raw, err := idEncoding.DecodeString(strings.TrimPrefix(id, "tkt_"))
	if err != nil || len(raw) < 6 {
		return time.Time{}
	}
	var ms int64
	for _, b := range raw[:6] {
		ms = ms<<8 | int64(b)
	}
	return time.UnixMilli(ms)
}

// TicketPath returns the path of a ticket in the REST API.
func TicketPath(id string) string { return "/v1/tickets/" + id }

// TicketLink returns the address at which a person can follow a ticket.
func (g *Gate) TicketLink(id string) string { return g.PublicURL + "/console/t/" + id }

// Redacted replaces a value that people may not see.
const Redacted = "[redacted]"
