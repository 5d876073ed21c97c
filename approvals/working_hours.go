package approvals

import "time"

// Interval is a span of time that includes From and excludes To.
type Interval struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// WorkingHours are the hours of a group.
type WorkingHours interface {
	// Between returns the periods of work that overlap a span of time, in order.
	Between(from, to time.Time) []Interval
}

// NextShift returns when the hours of a group next begin or end. It looks a month ahead, and is zero if no group has hours.
func (d Directory) NextShift(after time.Time) (next time.Time) {
	if len(d.Hours) > 0 {
		next = after.AddDate(0, 1, 0)
	}
	for _, hours := range d.Hours {
		for _, period := range hours.Between(after, next) {
			for _, at := range []time.Time{period.From, period.To} {
				if at.After(after) {
					next = earlier(next, at)
				}
			}
		}
	}
	return next
}

// workingTime returns how much of the time from a to b is within hours. Without hours, all of it counts.
func workingTime(hours []Interval, a, b time.Time) time.Duration {
	if !a.Before(b) {
		return 0 // the clock may have been set back
	}
	if len(hours) == 0 {
		return b.Sub(a)
	}
	var sum time.Duration
	for _, h := range hours {
		from, to := later(h.From, a), earlier(h.To, b)
		if from.Before(to) {
			sum += to.Sub(from)
			a = to // overlapping intervals count once
		}
	}
	return sum
}

// addWorkingTime returns the moment at which after has passed within hours, counted from since. It returns false if the
// hours end first.
func addWorkingTime(hours []Interval, since time.Time, after time.Duration) (time.Time, bool) {
	if len(hours) == 0 {
		return since.Add(after), true
	}
	for _, h := range hours {
		from := later(h.From, since)
		if room := h.To.Sub(from); room >= after && room > 0 {
			return from.Add(after), true
		} else if room > 0 {
			after -= room
			since = h.To
		}
	}
	return time.Time{}, false
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
