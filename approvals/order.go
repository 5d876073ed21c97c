package approvals

import (
	"time"
)

// Ordered reports whether the call has a place in the order of its upstream's calls. It has one if people approved it
// singly or in a batch, until it ends or reopens.
func (t Ticket) Ordered() bool {
	approved := t.State == Approved || t.State == Executing
	return approved && len(t.Decisions) > 0 && t.Plan.Run == nil
}

// ReadyAt returns the time that gives an approved call its place in a queue: its approval, or its scheduled time.
func (t Ticket) ReadyAt() time.Time { return later(t.ApprovedAt, t.NotBefore) }

// Target returns a text that is equal for calls that must be sent one after another, or "" if the call overwrites
// nothing. It has no redacted value.
func (t Ticket) Target() string {
	switch call := t.Folded().Call; call.Method {
	case "PUT", "PATCH", "DELETE":
		return call.Upstream + " " + call.Path + "?" + call.Query
	}
	return ""
}
