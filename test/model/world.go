package model

import "fmt"

// phase is how far a worker has come with the ticket's job. As in package jobs, it claims, commits the send intent,
// sends and records.
type phase int8

const (
	idle phase = iota
	claimed
	begun // the send intent is committed, and nothing is sent yet
	responded
	noResponse
	unsent // provably
	dead
)

func (p phase) String() string {
	return [...]string{"idle", "claimed", "begun", "responded", "without a response", "unsent", "dead"}[p]
}

// process is one worker process. It gets a new name after a crash.
type process struct {
	at       phase
	restarts int8 // the number of restarts
	epoch    int8
	// tried means that it tried to commit the send intent, and does not know the result.
	tried bool
	// committed means that its send intent is in the database. The process cannot read this field.
	committed bool
	// sent means that it has sent the call under this claim. Other processes cannot read this field.
	sent bool
}

func (p process) name(i int) string { return fmt.Sprintf("worker-%d.%d", i+1, p.restarts) }

// world is one state of the whole system. Equal worlds behave alike.
type world struct {
	ticket  int32 // the number of its stateKey
	old     int32 // the ticket that a mutant read, and will overwrite without a check
	clock   int8
	policy  int8
	gone    bool
	revoked bool // the grant
	listed  int8 // 1 + the stage that an open list shows, or 0
	workers [2]process
	seen    int8 // the epoch of a claim that the sweeper is about to take away
	sends   int8
	// The remaining bounds.
	claims, crashes, faults, cancels, leaves, reloads int8
}
