package repeat

import (
	"time"

	"countersign/approvals"
)

// decideOnRepeat is the rule for a delayed call under on_repeat. A request joins a call that has not ended. It never gets
// a stored success, so it does not matter what has happened at the upstream since.
func decideOnRepeat(r Request, e Earlier, now time.Time) Match {
	mayBeSentAgain := e.Retries && !e.State.Final()
	switch sent := !e.Sent.IsZero() && !mayBeSentAgain; {
	case e.Delivered:
		return NewCall
	case sent && r.Effect == Reads && !e.Incomplete:
		return NewCall // its response may be older than this request, and a second read does no harm
	case e.State.Final() && now.Before(e.Ended.Add(WriteWindow)):
		return Warn
	case e.State.Final():
		return NewCall
	case e.Connected:
		return TakeOver
	}
	return Join
}

// RestartsPause reports whether a request that gets an earlier ticket may be an automatic retry of the ticket's error. If
// so, [RetryPause] starts again before the same request is a new call.
func RestartsPause(r Request, v Match, e Earlier, now time.Time) bool {
	if v == Warn && r.OnRepeat {
		return now.Before(e.Ended.Add(RetrySpan - RetryPause))
	}
	return e.State == approvals.Denied
}
