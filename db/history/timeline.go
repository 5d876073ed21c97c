package history

import (
	"context"
	"slices"
	"time"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/reports"
)

// Period is a time in which one version was in force, or a time that a restore lost.
type Period struct {
	// Until is zero if the period has not ended.
	Since, Until time.Time
	// Version is "" if a restore lost the period.
	Version string
	// Cause is "start", "reload" or "stop". Host is the host of the process that did that.
	Cause, Host string
}

// Lost reports whether a restore lost the period.
func (p Period) Lost() bool { return p.Version == "" }

func (p Period) covers(at time.Time) bool { return !at.Before(p.Since) && !p.endedBy(at) }

func (p Period) endedBy(at time.Time) bool { return !p.Until.IsZero() && !p.Until.After(at) }

// use is a period in which one process had one version.
type use struct {
	Period
	policy string
	// silent is set if Until is only the process's last heartbeat.
	silent bool
}

// Timeline says which version was in force when. That is the one that was loaded last among the running processes.
type Timeline struct {
	// Periods are in order of time. There is none for a time at which no process is known to have run.
	Periods []Period
	uses    []use
}

// Read reads the timeline from the database.
func Read(ctx context.Context, from reports.ConfigHistory) (Timeline, error) {
	events, err := from.Events(ctx)
	return NewTimeline(events), err
}

// NewTimeline derives the timeline from the events of [reports.ConfigHistory.Events].
func NewTimeline(events []reports.ConfigEvent) Timeline {
	uses, lost := usesOf(events), lostPeriods(events)
	for _, p := range lost {
		endUses(uses, p)
	}
	uses = slices.DeleteFunc(uses, func(u use) bool { return u.endedBy(u.Since) })
	periods := append(inForce(uses), lost...)
	slices.SortStableFunc(periods, func(a, b Period) int { return a.Since.Compare(b.Since) })
	return Timeline{Periods: periods, uses: uses}
}

// At returns the period that has a time.
func (t Timeline) At(at time.Time) (p Period, found bool) {
	for _, p := range slices.Backward(t.Periods) {
		if p.covers(at) {
			return p, true
		}
	}
	return p, false
}

// Submitted returns the version under which a ticket was submitted at a time. recorded is what [db.Store.VersionOfTicket]
// found, which may be from a process that had stopped. A running process with the same policy digest comes first.
func (t Timeline) Submitted(recorded string, at time.Time) string {
	i := slices.IndexFunc(t.uses, func(u use) bool { return u.Version == recorded })
	for _, u := range slices.Backward(t.uses) {
		if i >= 0 && u.policy == t.uses[i].policy && u.covers(at) {
			return u.Version
		}
	}
	return recorded
}

// VersionOf returns the latest version with a policy digest, or "".
func (t Timeline) VersionOf(policy string) string {
	for _, u := range slices.Backward(t.uses) {
		if u.policy == policy {
			return u.Version
		}
	}
	return ""
}

// Changes returns the periods that differ from the one before. A restart with the same version is no change.
func (t Timeline) Changes() []Period {
	return slices.CompactFunc(slices.Clone(t.Periods), func(a, b Period) bool { return !a.Lost() && a.Version == b.Version })
}

// usesOf lists the uses by their start. Release 0.6.0 did not record its processes, so its use ends with the next load.
func usesOf(events []reports.ConfigEvent) (uses []use) {
	open := make(map[string]int) // the index in uses, by process
	end := func(process string, at time.Time, silent bool) {
		i, found := open[process]
		if !found {
			return
		}
		// A process can die before its next heartbeat. Commands print times in milliseconds.
		if earliest := uses[i].Since.Add(time.Millisecond); silent && at.Before(earliest) {
			at = earliest
		}
		uses[i].Until, uses[i].silent = at, silent
		delete(open, process)
	}
	for _, e := range events {
		switch {
		case e.Data.Version != "":
			end("", e.At, false)
			end(e.Data.Process, e.At, false)
			cause := "reload"
			if e.Type == audit.TypeConfigLoaded {
				cause = "start"
			}
			open[e.Data.Process] = len(uses)
			uses = append(uses, use{Period: Period{Since: e.At, Version: e.Data.Version, Cause: cause, Host: e.Host}, policy: e.Data.Policy})
		case e.Type != audit.TypeConfigUnloaded:
		case e.Data.LastSeen.IsZero():
			end(e.Data.Process, e.At, false)
		default:
			end(e.Data.Process, e.Data.LastSeen, true)
		}
	}
	return uses
}

// lostPeriods lists the times that restores lost. Each lasts from the last activity in the old copy of the database until
// a process records its version in the new one. A restart of Postgres looks the same, so only the last new copy before a
// restore stop counts. That stop can come much later, when an operator runs restore --in-place.
func lostPeriods(events []reports.ConfigEvent) (lost []Period) {
	var gaps []Period // one for each new copy
	var stops []time.Time
	var last auditlog.DatabaseState
	for i, e := range events {
		state := e.Data.Database
		if state == nil {
			continue
		}
		gap := Period{Since: state.LastActive}
		if e.Data.Version != "" {
			gap.Until = e.At
		}
		newStop := state.RestoreStop.After(last.RestoreStop)
		switch n := len(gaps); {
		case i == 0: // the history begins here
		case state.Copy != last.Copy:
			gaps = append(gaps, gap)
		case n > 0 && gap.Since.Before(gaps[n-1].Since): // this process looked first, and another one wrote first
			gaps[n-1].Since = gap.Since
		case newStop && e.Type == audit.TypeConfigLoaded && gap.Since.Before(state.RestoreStop): // no process ran at the stop
			lost = append(lost, gap)
		}
		if newStop {
			stops, last.RestoreStop = append(stops, state.RestoreStop), state.RestoreStop
		}
		last.Copy = state.Copy
	}
	for _, stop := range stops {
		for _, gap := range slices.Backward(gaps) {
			if gap.Since.Before(stop) {
				lost = append(lost, gap)
				break
			}
		}
	}
	slices.SortFunc(lost, func(a, b Period) int { return a.Since.Compare(b.Since) })
	return slices.Compact(lost)
}

// endUses ends the earlier uses where a lost period begins. If the last process was silent by then, it still ran, because
// the database was active.
func endUses(uses []use, lost Period) {
	var last *use
	for i := range uses {
		u := &uses[i]
		if lost.endedBy(u.Since) {
			break
		}
		if !u.endedBy(lost.Since) {
			u.Until = lost.Since
		}
		if last == nil || u.Until.After(last.Until) {
			last = u
		}
	}
	if last != nil && last.silent {
		last.Until = lost.Since
	}
}

// inForce returns the periods in which each use is the latest one that has not ended.
func inForce(uses []use) (periods []Period) {
	var times []time.Time
	for _, u := range uses {
		times = append(times, u.Since)
		if !u.Until.IsZero() {
			times = append(times, u.Until)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	var running []use
	var current Period // its Version is "" while no process runs
	for _, at := range times {
		for len(uses) > 0 && !uses[0].Since.After(at) {
			running, uses = append(running, uses[0]), uses[1:]
		}
		running = slices.DeleteFunc(running, func(u use) bool { return u.endedBy(at) })
		var next Period
		if len(running) > 0 {
			next = running[len(running)-1].Period
		}
		if next.Version != current.Version {
			if current.Version != "" {
				periods[len(periods)-1].Until = at
			}
			if next.Version != "" {
				p := Period{Since: at, Version: next.Version, Cause: next.Cause, Host: next.Host}
				if next.Since.Before(at) {
					p.Cause, p.Host = "stop", current.Host
				}
				periods = append(periods, p)
			}
		}
		current = next
	}
	return periods
}
