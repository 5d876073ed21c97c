package model

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// budgetFault is a mistake in the handling of budgets that [exploreBudget] must find.
type budgetFault string

// The faults. The zero value is the correct behaviour.
const (
	budgetNoLock         budgetFault = "the budget is read without a lock"
	budgetCountsReplays  budgetFault = "a replay is counted again"
	budgetCountsLater    budgetFault = "the use is written after the ticket's commit"
	budgetRecheckAllows  budgetFault = "the recheck lets a budget cover a ticket that it did not count"
	budgetRecheckIgnores budgetFault = "the recheck ignores budgets"
)

// The budget allows budgetMax within budgetTicks. Any two of the calls fit, but not all three.
const (
	budgetMax   = 5
	budgetTicks = 2
)

var budgetAmounts = [3]int{3, 2, 2}

// budgetCall is the state of one call, which has its own idempotency key.
type budgetCall struct {
	// reading is set between reading the budget and the commit. read is what was used then.
	reading bool
	read    int
	// opened is set once the ticket is committed, at openedAt. allowed means that the budget's rule approved it.
	opened, allowed bool
	openedAt        int8
	// counted is how many uses of the budget it has.
	counted        int
	replayed, sent bool
}

// budgetState is one state of all calls. Each call is submitted through another process.
type budgetState struct {
	calls [len(budgetAmounts)]budgetCall
	clock int8
}

type budgetStep struct {
	label, wrong string
	to           budgetState
}

// exploreBudget visits every interleaving of three submits against one budget, with crashes, replays and a moving
// window. It checks that the calls sent without approval stay within the budget, that each is counted once, and that
// the recheck before the send neither stops a covered call nor passes another one.
func exploreBudget(fault budgetFault) Report {
	traces := map[budgetState][]string{{}: nil}
	report := Report{}
	for queue := []budgetState{{}}; len(queue) > 0; queue = queue[1:] {
		for _, step := range queue[0].next(fault) {
			trace := append(slices.Clone(traces[queue[0]]), step.label)
			report.Steps++
			if step.wrong == "" {
				step.wrong = step.to.check()
			}
			if step.wrong != "" {
				report.Wrong, report.Trace = step.wrong, trace
				return report
			}
			if _, seen := traces[step.to]; !seen {
				traces[step.to], queue = trace, append(queue, step.to)
				report.States, report.Depth = len(traces), len(trace)
			}
		}
	}
	return report
}

func (s budgetState) next(fault budgetFault) (out []budgetStep) {
	if s.clock < budgetTicks+1 {
		later := s
		later.clock++
		out = append(out, budgetStep{label: "the clock ticks", to: later})
	}
	for i := range s.calls {
		out = append(out, s.stepsOf(i, fault)...)
	}
	return out
}

// stepsOf returns what can happen next to call i.
func (s budgetState) stepsOf(i int, fault budgetFault) (out []budgetStep) {
	c := s.calls[i]
	add := func(label, violation string, change func(*budgetCall)) {
		to := s
		change(&to.calls[i])
		out = append(out, budgetStep{label: fmt.Sprintf("call %d: %s", i+1, label), wrong: violation, to: to})
	}
	locked := fault != budgetNoLock && slices.ContainsFunc(s.calls[:], func(c budgetCall) bool { return c.reading })
	switch {
	case c.reading:
		add("its process dies", "", func(c *budgetCall) { *c = budgetCall{} })
		add("commits", "", func(c *budgetCall) { c.commit(i, fault) })
	case !c.opened && !locked:
		add("reads the budget", "", func(c *budgetCall) { c.reading, c.read, c.openedAt = true, s.used(), s.clock })
	case c.opened && !c.sent:
		sent, violation := c.recheck(i, fault)
		add("is rechecked", violation, func(c *budgetCall) { c.sent = sent })
	}
	if c.allowed && c.counted == 0 {
		add("is counted", "", func(c *budgetCall) { c.counted++ })
	}
	if c.allowed && !c.replayed {
		add("is replayed", "", func(c *budgetCall) {
			if c.replayed = true; fault == budgetCountsReplays {
				c.counted++
			}
		})
	}
	return out
}

// used is the total of the uses in the current window.
func (s budgetState) used() (total int) {
	for i, c := range s.calls {
		if c.openedAt > s.clock-budgetTicks {
			total += c.counted * budgetAmounts[i]
		}
	}
	return total
}

func budgetPlans(i int) []approvals.Plan {
	return []approvals.Plan{{
		Rule: "small", Action: approvals.ActionAllow, PolicyDigest: "then", UpstreamDigest: "upstream", ExpiresIn: tick, ExecuteWithin: tick,
		Budget: &approvals.Budget{
			Rule: "small", Sum: "body.amount", Max: strconv.Itoa(budgetMax), Per: budgetTicks * tick, Amount: strconv.Itoa(budgetAmounts[i]),
		},
	}}
}

func (c budgetCall) plan(i int) approvals.Plan {
	return approvals.ChooseBudget(budgetPlans(i), plan(Config{}), func(approvals.Budget) string { return strconv.Itoa(c.read) })
}

func (c *budgetCall) commit(i int, fault budgetFault) {
	c.reading, c.opened, c.allowed = false, true, c.plan(i).Budget != nil
	if c.allowed && fault != budgetCountsLater {
		c.counted++
	}
}

// recheck reports whether a worker may send the call without any approval. A ticket beyond the budget stays pending,
// so for it only the current policy's plan is checked.
func (c budgetCall) recheck(i int, fault budgetFault) (sent bool, violation string) {
	now, dir := at(c.openedAt), people(false)
	s := approvals.Submission{ID: "tkt_01kmkc3e8q2h5v7n4c6d0x1r7q", Caller: "bot", Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds"}}
	tr, err := approvals.Submit(s, c.plan(i), dir, now)
	if err != nil {
		return false, "the ticket cannot be opened: " + err.Error()
	}
	today := tr.Ticket.RecheckBudget(budgetPlans(i), plan(Config{}))
	switch fault { //nolint:exhaustive // the other faults are in the submit
	case budgetRecheckAllows:
		today = budgetPlans(i)[0]
	case budgetRecheckIgnores:
		today = plan(Config{})
	}
	if !c.allowed && today.Action == approvals.ActionAllow {
		return false, "the recheck needs no approval for a call beyond the budget"
	}
	if tr, err = tr.Ticket.Claim("worker", dir, today, now); err == nil {
		_, err = tr.Ticket.BeginExecution(tr.Ticket.Epoch, "worker", tr.Ticket.Digest, dir, today, now)
	}
	if c.allowed && err != nil {
		return false, "the recheck stops a call that the budget covered"
	}
	return err == nil, ""
}

// check returns what is wrong with a state, or "".
func (s budgetState) check() string {
	for _, last := range s.calls {
		if last.counted > 1 {
			return "a call is counted twice"
		}
		total := 0
		for i, c := range s.calls {
			if c.sent && c.openedAt <= last.openedAt && c.openedAt > last.openedAt-budgetTicks {
				total += budgetAmounts[i]
			}
		}
		if total > budgetMax {
			return fmt.Sprintf("a total of %d was sent in one window, and the budget is %d", total, budgetMax)
		}
	}
	return ""
}

func TestE2ENoInterleavingExceedsABudget(t *testing.T) {
	t.Parallel()
	r := exploreBudget("")
	require.Empty(t, r.Wrong, "after %q", r.Trace)
	t.Logf("%d states, %d steps, depth %d", r.States, r.Steps, r.Depth)
}

func TestE2EEveryBudgetFaultIsCaught(t *testing.T) {
	t.Parallel()
	for fault, want := range map[budgetFault]string{
		budgetNoLock:         "was sent in one window",
		budgetCountsReplays:  "counted twice",
		budgetCountsLater:    "was sent in one window",
		budgetRecheckAllows:  "beyond the budget",
		budgetRecheckIgnores: "stops a call",
	} {
		require.Contains(t, exploreBudget(fault).Wrong, want, fault)
	}
}
