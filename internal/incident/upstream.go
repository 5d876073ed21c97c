package incident

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// failuresInARow is how many approved calls must end with a failure to begin an incident.
	failuresInARow = 3
	// StuckAfter is how long an approved call may wait for an upstream that fails.
	StuckAfter = 5 * time.Minute
	// closeAfter is how long an incident stays open without failures or waiting calls.
	closeAfter = time.Hour
	// confirmAfter is how long the 401s of allowed calls wait for another response, which each process reports every second.
	confirmAfter = 2 * time.Second
	// announceAfter lets another call show that a 401 concerns only one call.
	announceAfter = 5 * time.Second
	// MaxPaths is how many failed paths a record has at most.
	MaxPaths = 16
)

// Record is what is known about the failures of one upstream. Its methods change nothing, and return the next value.
type Record struct {
	Upstream string `json:"-"`
	// Failures are those since the last recovery. SucceededAt is when the call that showed it began.
	Failures    Failures  `json:"failures,omitzero"`
	SucceededAt time.Time `json:"succeeded_at,omitzero"`
	// InARow counts the latest approved calls that have ended with a failure.
	InARow Losses `json:"in_a_row,omitzero"`
	// Uncounted are the calls that have failed while no incident was open. UncountedAt is when the last of them did.
	Uncounted   Losses    `json:"uncounted,omitzero"`
	UncountedAt time.Time `json:"uncounted_at,omitzero"`
	// Suspects has the first 401 of allowed calls since the last other response, by path.
	Suspects map[string]time.Time `json:"suspects,omitempty"`
	// Waiting counts the approved calls that wait after a failure. WaitedUntil is when the last of them stopped.
	Waiting     int       `json:"waiting,omitempty"`
	WaitedUntil time.Time `json:"waited_until,omitzero"`

	// Incident is the latest one. It began at OpenedAt, and lasts while Open.
	Incident Incident  `json:"incident,omitzero"`
	OpenedAt time.Time `json:"opened_at,omitzero"`
	Open     bool      `json:"open,omitempty"`
	// Severe means that the incident is announced, however short it is.
	Severe bool `json:"severe,omitempty"`

	// Announced means that an incident was announced, and its end was not. LastEnd is when an end was last announced.
	Announced bool      `json:"-"`
	LastEnd   time.Time `json:"-"`
}

// Failures are the failures of an upstream that no success has followed.
type Failures struct {
	FirstAt time.Time `json:"first_at"`
	LastAt  time.Time `json:"last_at"`
	// Cause and Status are those of the last failure. RejectedAt is when the credential was first rejected, or zero.
	Cause      Cause     `json:"cause"`
	Status     int       `json:"status,omitempty"`
	RejectedAt time.Time `json:"rejected_at,omitzero"`
	// Paths have failed in the way that [Failures.class] names.
	Paths []string `json:"paths,omitempty"`
}

// class says in which way the upstream fails. A later failure does not show that a rejected credential works again.
func (f Failures) class() Cause {
	if !f.RejectedAt.IsZero() {
		return Rejected
	}
	return f.Cause.class()
}

func (f Failures) with(o Observation) Failures {
	before := f.class()
	f.FirstAt = earlier(f.FirstAt, o.At)
	if o.Cause == Rejected {
		f.RejectedAt = earlier(f.RejectedAt, o.At)
	}
	if !o.At.Before(f.LastAt) {
		f.LastAt, f.Cause, f.Status = o.At, o.Cause, o.Status
	}
	if f.class() != before {
		f.Paths = nil
	}
	// An allowed call on the path of an approved one does something else, such as a GraphQL query beside a mutation. It
	// shares only the credential.
	provable := o.Path != "" && (!o.Approved || o.Cause == Rejected)
	if provable && !slices.Contains(f.Paths, o.Path) {
		kept := f.Paths[max(len(f.Paths)-MaxPaths+1, 0):]
		f.Paths = append(slices.Clone(kept), o.Path)
	}
	return f
}

// Failing reports whether no recovery has followed the last failure.
func (r Record) Failing() bool { return !r.Failures.LastAt.IsZero() }

// Active reports whether a success would change the record.
func (r Record) Active() bool {
	return r.Failing() || r.InARow != (Losses{}) || r.Uncounted != (Losses{}) || len(r.Suspects) > 0
}

// After returns the record after an observation.
func (r Record) After(o Observation) Record {
	switch {
	case o.Allowed > 0:
		return r.count(o)
	case o.Cause == "":
		return r.afterResponse(o)
	case o.At.Before(r.SucceededAt) && !o.Ended: // its process has reported it late
		return r
	case o.Cause == BreakerOpen && r.Failing(): // the breaker only repeats earlier failures
		return r
	case o.Approved, o.Conclusive, r.Open && o.Cause.class() == r.Failures.class():
		return r.afterFailure(o)
	case o.Cause == Rejected:
		return r.suspect(o)
	}
	return r
}

func (r Record) afterResponse(o Observation) Record {
	r.Suspects = maps.Clone(r.Suspects)
	maps.DeleteFunc(r.Suspects, func(_ string, at time.Time) bool { return at.Before(o.Began) })
	if o.Approved {
		r.InARow = Losses{}
	}
	relevant := o.Approved || slices.Contains(r.Failures.Paths, o.Path)
	recovered := o.Success && relevant && r.Failing() && o.Began.After(r.Failures.LastAt)
	if recovered {
		r = r.recover(o)
	}
	failsLately := o.At.Sub(r.Failures.LastAt) <= closeAfter
	if !failsLately && o.Began.After(r.UncountedAt) {
		r = r.forgetUncounted()
	}
	return r
}

func (r Record) recover(o Observation) Record {
	r.Failures, r.SucceededAt = Failures{}, o.Began
	if r.Open {
		r.Open = false
		r.Incident.RecoveredAt = o.At
		r.Severe = r.Severe || r.Incident.Losses.approved() > 0 // the success does not bring those calls back
	}
	return r
}

func (r Record) afterFailure(o Observation) Record {
	if !r.Open && o.At.Sub(r.Failures.LastAt) > closeAfter { // an old, lone failure does not date the incident
		r.Failures.FirstAt = time.Time{}
	}
	r.Failures = r.Failures.with(o)
	r.InARow = r.InARow.plus(o.losses())
	r = r.count(o)
	waitedInVain := o.WaitedSince.After(r.SucceededAt)
	severe := o.Ended && (o.Unsent || waitedInVain || r.InARow.approved() >= failuresInARow)
	if !r.continues() && !severe && o.Cause != Rejected {
		return r
	}
	r = r.open(r.Failures.FirstAt, o.At)
	r.Severe = r.Severe || severe
	r.Incident.Detail = cmp.Or(r.Incident.Detail, o.Ticket)
	return r
}

// suspect notes the 401 of an allowed call, which may concern only its path.
func (r Record) suspect(o Observation) Record {
	if _, known := r.Suspects[o.Path]; known || len(r.Suspects) >= MaxPaths {
		return r
	}
	suspects := map[string]time.Time{o.Path: o.At}
	maps.Copy(suspects, r.Suspects)
	r.Suspects = suspects
	return r
}

// At returns the record at a later time. The 401s on two paths show that the credential is at fault, if no other response
// follows them soon.
func (r Record) At(now time.Time) Record {
	times := slices.SortedFunc(maps.Values(r.Suspects), time.Time.Compare)
	if len(times) < 2 || now.Sub(times[1]) < confirmAfter {
		return r
	}
	const unauthorized = 401
	for _, path := range slices.Sorted(maps.Keys(r.Suspects)) {
		r = r.afterFailure(Observation{At: r.Suspects[path], Path: path, Cause: Rejected, Status: unauthorized})
	}
	r.Suspects = nil
	return r
}

// Waits describes the approved calls that wait after a failure of their upstream.
type Waits struct {
	Count int
	// Oldest is the first of their tickets. StuckSince is set if they have met failures for [StuckAfter].
	Oldest     string
	StuckSince time.Time
}

// With returns the record while some calls wait. It opens the incident if they are stuck, and closes one that is quiet.
func (r Record) With(w Waits, now time.Time) Record {
	if r.Waiting > 0 && w.Count == 0 {
		r.WaitedUntil = now
	}
	r.Waiting = w.Count
	if r.Failing() && !w.StuckSince.IsZero() {
		r = r.open(w.StuckSince, now)
	}
	if !r.Open {
		return r
	}
	r.Incident.Count = w.Count
	r.Incident.Detail = cmp.Or(w.Oldest, r.Incident.Detail)
	quiet := w.Count == 0 && now.Sub(r.Failures.LastAt) >= closeAfter && now.Sub(r.WaitedUntil) >= closeAfter
	if quiet {
		r.Incident.Closed = true
		return Record{Upstream: r.Upstream, Incident: r.Incident, OpenedAt: r.OpenedAt}
	}
	return r
}

// Lose returns the record after a call has ended while it waited for the upstream. The observation has its ticket, its last
// failure's time, and whether it is allowed or in doubt.
func (r Record) Lose(o Observation) Record {
	o.Ended, o.Unsent = true, true
	switch {
	case o.Allowed > 0:
		return r.count(o)
	case r.Failing() && o.At.After(r.SucceededAt):
		o.At, o.Cause, o.Status = r.Failures.LastAt, r.Failures.Cause, r.Failures.Status
		o.Approved = true
		return r.afterFailure(o)
	case r.continues() && !o.At.Before(r.Incident.Since): // the upstream has recovered too late for this call
		return r.count(o)
	}
	return r
}

// open begins an incident, or continues the latest. It then describes the latest failure.
func (r Record) open(since, now time.Time) Record {
	if !r.continues() {
		r.Incident = Incident{Count: r.Waiting}
		r.OpenedAt, r.Severe = now, false
	}
	r = r.forgetIfOld(now)
	f, i := r.Failures, &r.Incident
	i.Losses = i.Losses.plus(r.Uncounted)
	r.Uncounted, r.UncountedAt = Losses{}, time.Time{}
	i.Kind, i.Subject = UpstreamFailing, r.Upstream
	if f.class() == Rejected {
		i.Kind = CredentialRejected
	}
	i.Since = earlier(i.Since, since)
	i.Cause, i.Status = f.Cause, f.Status
	i.LastAt, i.RejectedAt = f.LastAt, f.RejectedAt
	i.RecoveredAt, i.Closed = time.Time{}, false
	r.Open = true
	return r
}

// continues reports whether a failure belongs to the latest incident. It does until the end of that incident is announced.
func (r Record) continues() bool { return r.Open || r.Announced || r.unannounced() }

// unannounced reports whether a severe incident has yet to be announced.
func (r Record) unannounced() bool { return r.Severe && !r.Announced && r.LastEnd.Before(r.OpenedAt) }

// Tracks reports whether the list that [Track] gets has the record's incident.
func (r Record) Tracks(now time.Time) bool {
	return r.unannounced() || r.Open && (r.Announced || now.Sub(r.OpenedAt) >= announceAfter)
}

// earlier returns the earlier of two times. A zero a is unknown.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}
