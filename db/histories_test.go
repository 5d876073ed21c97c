package db_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// asked is what a client asks of a ticket.
type asked struct {
	verb   string // submit, approve, deny, cancel or poll
	person string
}

// told is what it was told. Without an answer it is not known whether anything happened.
type told struct {
	unanswered bool
	code       approvals.Code // of a refusal
	version    int64
	state      approvals.State
}

func (a asked) decide(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
	verdict := approvals.Approve
	switch a.verb {
	case "cancel":
		return x.Cancel(caller(), "no longer needed", now)
	case "deny":
		verdict = approvals.Deny
	}
	return x.Decide(person(a.person), approvals.Decision{Person: a.person, Verdict: verdict, Stage: x.Stage, Digest: x.Digest}, directory, now)
}

// ask does what a client wants, with the store.
func ask(ctx context.Context, s *db.Store, req tickets.SubmitRequest, a asked) told {
	var x approvals.Ticket
	var err error
	ref := tickets.Ref{ID: req.Submission.ID}
	switch a.verb {
	case "submit":
		var res tickets.SubmitResult
		res, err = s.Submit(ctx, req)
		x = res.Ticket
	case "poll":
		x, err = s.Ticket(ctx, ref)
	default:
		x, err = s.Advance(ctx, ref, a.decide)
	}
	if errors.Is(err, pg.ErrUnavailable) {
		return told{unanswered: true}
	}
	if err != nil {
		return told{code: approvals.ErrorCode(err)}
	}
	return told{version: x.Version, state: x.State}
}

// domain is the ticket as the pure verbs make it, one after the other: what the store says has to be
// what they would have said in some order that agrees with who waited for whom.
func domain(req tickets.SubmitRequest, now time.Time) porcupine.Model {
	step := func(x approvals.Ticket, a asked) (told, approvals.Ticket) {
		var tr approvals.Transition
		var err error
		switch {
		case a.verb == "submit" && x.ID == "":
			tr, err = approvals.Submit(req.Submission, req.Plan, req.Directory, now)
		case x.ID == "":
			return told{code: approvals.CodeNotFound}, x
		case a.verb != "poll" && a.verb != "submit": // the same submit again finds the ticket as it is
			tr, err = a.decide(x, now)
		}
		if !tr.Empty() { // a refusal may be an event too
			x = tr.Ticket
		}
		if err != nil {
			return told{code: approvals.ErrorCode(err)}, x
		}
		return told{version: x.Version, state: x.State}, x
	}
	return porcupine.Model{
		Init: func() any { return approvals.Ticket{} },
		Step: func(state, input, output any) (bool, any) {
			got, x := step(state.(approvals.Ticket), input.(asked)) //nolint:forcetypeassert // what Init and the histories have
			heard := output.(told)                                  //nolint:forcetypeassert // likewise
			return heard.unanswered || heard == got, x
		},
		Equal: func(a, b any) bool { return summary(a) == summary(b) },
	}
}

// summary is all that later verbs and polls depend on.
func summary(state any) string {
	x := state.(approvals.Ticket) //nolint:forcetypeassert // what Init has
	votes := ""
	for _, d := range x.Decisions {
		votes += d.Person + string(d.Verdict) + " "
	}
	return fmt.Sprint(x.Version, x.State, x.Refusals, votes)
}

// history runs concurrent clients against one ticket on two replicas, and cuts some of their connections. A final
// client polls. With stale, it gets the first state, which is a seeded bug.
func history(t *testing.T, stores []*db.Store, r *rand.Rand, req tickets.SubmitRequest, stale bool) []porcupine.Operation {
	t.Helper()
	var clock atomic.Int64
	var mu sync.Mutex
	var out []porcupine.Operation
	one := func(client int, a asked, c *cut) {
		op := porcupine.Operation{ClientId: client, Input: a, Call: clock.Add(1)}
		heard := ask(context.WithValue(t.Context(), cutKey{}, c), stores[client%len(stores)], req, a)
		op.Output, op.Return = heard, clock.Add(1)
		if heard.unanswered {
			op.Return = math.MaxInt64 // it may still happen
		}
		mu.Lock()
		defer mu.Unlock()
		out = append(out, op)
	}
	people := []string{"ana", "bo", "chen", "dora"}
	var clients sync.WaitGroup
	for client := range 6 {
		var todo []asked
		var cuts []*cut
		if client < 2 {
			todo, cuts = append(todo, asked{verb: "submit"}), append(cuts, &cut{})
		}
		for range 4 {
			a := asked{verb: []string{"approve", "approve", "approve", "deny", "cancel", "poll", "poll"}[r.IntN(7)]}
			if a.verb == "approve" || a.verb == "deny" {
				a.person = people[r.IntN(len(people))]
			}
			c := &cut{}
			if r.IntN(6) == 0 {
				c.at, c.late = int64(1+r.IntN(6)), r.IntN(2) == 0
			}
			todo, cuts = append(todo, a), append(cuts, c)
		}
		clients.Go(func() {
			for i, a := range todo {
				one(client, a, cuts[i])
			}
		})
	}
	clients.Wait()
	one(6, asked{verb: "poll"}, &cut{})
	if stale {
		out[len(out)-1].Output = told{code: approvals.CodeNotFound}
	}
	return out
}

// TestE2EHistoriesAreLinearizable records HISTORIES (default 8) of them, and looks whether there is an
// order in which the domain would have given the same answers.
func TestE2EHistoriesAreLinearizable(t *testing.T) {
	t.Parallel()
	n, err := strconv.Atoi(os.Getenv("HISTORIES"))
	if err != nil {
		n = 8
	}
	url := dbtest.Database(t)
	stores := []*db.Store{dbtest.Store(t, sawedPool(t, url), &dbtest.Outbox{}), dbtest.Store(t, sawedPool(t, url), &dbtest.Outbox{})}
	operations, unanswered, now := 0, 0, time.Now() //nolint:forbidigo // any time before the deadlines will do
	for seed := range n {
		r := rand.New(rand.NewPCG(uint64(seed), 0)) //nolint:gosec // to be repeated, not to be secret
		req := request(t, plan(stage(2)))
		got := history(t, stores, r, req, false)
		operations += len(got)
		for _, op := range got {
			if op.Output.(told).unanswered { //nolint:forcetypeassert // what history writes
				unanswered++
			}
		}
		if result := porcupine.CheckOperationsTimeout(domain(req, now), got, time.Minute); result != porcupine.Ok {
			t.Errorf("history %d is %s: %+v", seed, result, got)
		}
	}
	require.Positive(t, operations)
	fmt.Printf("histories=%d operations=%d unanswered=%d\n", n, operations, unanswered)

	r := rand.New(rand.NewPCG(1, 1)) //nolint:gosec // likewise
	req := request(t, plan(stage(2)))
	bad := history(t, stores, r, req, true)
	require.Equal(t, porcupine.Illegal, porcupine.CheckOperationsTimeout(domain(req, now), bad, time.Minute), "an answer that is out of date is found")
	req = request(t, plan(stage(2)))
	twice := []porcupine.Operation{
		{Input: asked{verb: "submit"}, Output: told{version: 1, state: approvals.Pending}, Call: 1, Return: 2},
		{Input: asked{verb: "approve", person: "ana"}, Output: told{version: 2, state: approvals.Pending}, Call: 3, Return: 5},
		{Input: asked{verb: "approve", person: "ana"}, Output: told{version: 4, state: approvals.Approved}, Call: 4, Return: 6},
	}
	require.Equal(t, porcupine.Illegal, porcupine.CheckOperationsTimeout(domain(req, now), twice, time.Minute), "a vote that counts twice is found")
}
