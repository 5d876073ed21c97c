package model

import (
	"fmt"
	"slices"

	"countersign/approvals"
)

// Config bounds an exploration.
type Config struct {
	// Idempotent explores a call that may be sent again. Delayed explores one that must not be sent before the first
	// tick.
	Idempotent, Delayed bool
	// Ticks is how far the clock goes. Below 6 some deadlines never come, and a ticket may
	// seem to be stuck.
	Ticks int
	// Claims, Crashes and Faults bound how often the ticket is claimed, a process dies, and a process does not learn
	// the result of a commit. Zero means never.
	Claims, Crashes, Faults int
	// Cancels, Leaves and Reloads are how many times the caller cancels, ana leaves and the
	// policy becomes stricter: 0 or 1.
	Cancels, Leaves, Reloads int
	// Granted explores a call that a standing approval covers, and that may be revoked at any time.
	Granted bool
	// InRun is Granted for a call that a run covers. A reload then changes the scope of the run.
	InRun bool
	// Listed lets fay approve from the list of a batch.
	Listed bool
	// Views lets ana open the full view before the ticket is final.
	Views bool
	// Mutant is the bug to inject, or nil.
	Mutant *Mutant
}

// Report is what an exploration found.
type Report struct {
	// States, Tickets and Steps count the distinct states of the system, the distinct states of the ticket, and the
	// transitions. Depth is the greatest distance of a state from the start.
	States, Tickets, Steps, Depth int
	// Wrong describes the violation, or is "". Trace is a shortest path to it.
	Wrong string
	Trace []string
	// Ends counts the system states in which the ticket is final, by the ticket's state.
	Ends map[approvals.State]int
}

// edge is one step.
type edge struct {
	label string
	to    world
	// automatic marks a step that the service takes by itself, without a person or a fault.
	automatic bool
	violation string
}

// explorer holds the states that were visited.
type explorer struct {
	machine        *machine
	tickets        []approvals.Ticket
	numbers        map[string]int32
	results        map[call]result
	states         []world
	known          map[world]int32
	from           []int32
	labels         []string
	automaticSteps [][2]int32 // automatic steps
	steps          int
	out            []edge
}

// Explore visits every state within the bounds, and stops at the first violation. An error means that the model's
// ticket could not be submitted.
func Explore(c Config) (Report, error) {
	first, err := submitted(c)
	if err != nil {
		return Report{}, fmt.Errorf("submit the ticket of the model: %w", err)
	}
	e := &explorer{machine: newMachine(c), numbers: map[string]int32{}, results: map[call]result{}, known: map[world]int32{}}
	e.visit(world{
		ticket: e.intern(first), old: -1, claims: int8(c.Claims), crashes: int8(c.Crashes), faults: int8(c.Faults), //nolint:gosec // small
		cancels: int8(c.Cancels), leaves: int8(c.Leaves), reloads: int8(c.Reloads), //nolint:gosec // small
	}, -1, "submitted")
	depth, last := 0, 0
	for i := 0; i < len(e.states); i++ {
		if i > last {
			depth, last = depth+1, len(e.states)-1
		}
		for _, step := range e.next(e.states[i]) {
			e.steps++
			if step.violation != "" {
				return e.report(depth, step.violation, append(e.trace(i), step.label)), nil
			}
			to := e.visit(step.to, int32(i), step.label)
			if step.automatic {
				e.automaticSteps = append(e.automaticSteps, [2]int32{int32(i), to})
			}
		}
	}
	if i := e.stuck(); i >= 0 {
		return e.report(depth, "the service can no longer finish the ticket by itself", e.trace(i)), nil
	}
	return e.report(depth, "", nil), nil
}

// intern numbers each distinct [stateKey], and keeps the first ticket that has it.
func (e *explorer) intern(t approvals.Ticket) int32 {
	key := stateKey(t)
	n, known := e.numbers[key]
	if !known {
		n = int32(len(e.tickets)) //nolint:gosec // bounded by memory
		e.numbers[key] = n
		e.tickets = append(e.tickets, t)
	}
	return n
}

func (e *explorer) visit(w world, from int32, how string) int32 {
	if n, known := e.known[w]; known {
		return n
	}
	n := int32(len(e.states)) //nolint:gosec // bounded by memory
	e.known[w] = n
	e.states, e.from, e.labels = append(e.states, w), append(e.from, from), append(e.labels, how)
	return n
}

// trace returns a shortest path to a state.
func (e *explorer) trace(i int) (out []string) {
	for n := int32(i); n >= 0; n = e.from[n] { //nolint:gosec // bounded by memory
		out = append(out, e.labels[n])
	}
	slices.Reverse(out)
	return out
}

// stuck returns a state from which automatic steps cannot finish the ticket, or -1.
func (e *explorer) stuck() int {
	back := make([][]int32, len(e.states))
	for _, step := range e.automaticSteps {
		back[step[1]] = append(back[step[1]], step[0])
	}
	ends, todo := make([]bool, len(e.states)), []int32{}
	for i, w := range e.states {
		if ends[i] = e.tickets[w.ticket].Done(); ends[i] {
			todo = append(todo, int32(i))
		}
	}
	for len(todo) > 0 {
		n := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		for _, before := range back[n] {
			if !ends[before] {
				ends[before] = true
				todo = append(todo, before)
			}
		}
	}
	return slices.Index(ends, false)
}

func (e *explorer) report(depth int, violation string, trace []string) Report {
	r := Report{
		States: len(e.states), Tickets: len(e.tickets), Steps: e.steps, Depth: depth, Wrong: violation, Trace: trace,
		Ends: map[approvals.State]int{},
	}
	for _, w := range e.states {
		if t := e.tickets[w.ticket]; t.Done() {
			r.Ends[t.State]++
		}
	}
	return r
}
