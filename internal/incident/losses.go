package incident

import (
	"fmt"
	"time"

	"countersign/internal/text/plural"
)

// Losses counts the calls that an upstream has failed.
type Losses struct {
	// Lost and InDoubt count approved calls. Those that may have taken effect are in doubt, and not lost.
	Lost    int `json:"lost,omitempty"`
	InDoubt int `json:"in_doubt,omitempty"`
	// Allowed counts the calls that a rule allowed, and that do not wait for their upstream. AllowedInDoubt is a part of them.
	Allowed        int `json:"allowed,omitempty"`
	AllowedInDoubt int `json:"allowed_in_doubt,omitempty"`
}

// approved counts the approved calls.
func (l Losses) approved() int { return l.Lost + l.InDoubt }

func (l Losses) plus(more Losses) Losses {
	return Losses{l.Lost + more.Lost, l.InDoubt + more.InDoubt, l.Allowed + more.Allowed, l.AllowedInDoubt + more.AllowedInDoubt}
}

// losses returns the calls that have ended with an observation.
func (o Observation) losses() Losses {
	switch {
	case o.Allowed > 0 && o.InDoubt:
		return Losses{Allowed: o.Allowed, AllowedInDoubt: o.Allowed}
	case o.Allowed > 0:
		return Losses{Allowed: o.Allowed}
	case o.Ended && o.InDoubt:
		return Losses{InDoubt: 1}
	case o.Ended:
		return Losses{Lost: 1}
	}
	return Losses{}
}

// count adds the calls of a failure to its incident. Without one, they wait in Uncounted, because an incident begins only
// after some failures.
func (r Record) count(o Observation) Record {
	if o.losses() == (Losses{}) {
		return r
	}
	reportedLate := r.continues() && o.At.Before(r.Incident.RecoveredAt)
	if r.Open || reportedLate {
		r.Incident.Losses = r.Incident.Losses.plus(o.losses())
		return r
	}
	r = r.forgetIfOld(o.At)
	r.Uncounted = r.Uncounted.plus(o.losses())
	if o.At.After(r.UncountedAt) {
		r.UncountedAt = o.At
	}
	return r
}

func (r Record) forgetIfOld(now time.Time) Record {
	if now.Sub(r.UncountedAt) > closeAfter {
		return r.forgetUncounted()
	}
	return r
}

// forgetUncounted drops the failed calls that no incident can have caused. Approved calls in a row can still begin one.
func (r Record) forgetUncounted() Record {
	r.Uncounted = Losses{Lost: min(r.Uncounted.Lost, r.InARow.Lost), InDoubt: min(r.Uncounted.InDoubt, r.InARow.InDoubt)}
	if r.Uncounted == (Losses{}) {
		r.UncountedAt = time.Time{}
	}
	return r
}

// String says what an incident has cost.
func (l Losses) String() string {
	switch {
	case l.Allowed == 0:
		return l.approvedWords()
	case l.approved() == 0:
		return l.allowedWords()
	}
	return l.approvedWords() + ". " + l.allowedWords()
}

func (l Losses) approvedWords() string {
	lost := plural.Count(l.Lost, "approved call was", "approved calls were") + " lost"
	inDoubt := plural.Count(l.InDoubt, "approved call", "approved calls") + " ended in doubt"
	switch {
	case l.approved() == 0:
		return "No approved call was lost because of this"
	case l.InDoubt == 0:
		return lost
	case l.Lost > 0:
		return fmt.Sprintf("%s, and %d more ended in doubt", lost, l.InDoubt)
	case l.Allowed > 0:
		return inDoubt
	}
	return inDoubt + ", and no other was lost"
}

func (l Losses) allowedWords() string {
	failed := plural.Count(l.Allowed, "allowed call", "allowed calls") + " failed"
	if l.AllowedInDoubt == 0 {
		return failed
	}
	return fmt.Sprintf("%s, of which %d may have taken effect", failed, l.AllowedInDoubt)
}
