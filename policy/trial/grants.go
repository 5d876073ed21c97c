package trial

import (
	"time"

	"countersign/approvals"
)

// Key is the key of a simulated ticket that needs one, as the owner of a grant does.
var Key = approvals.NewKey([32]byte{1}, false)

// UseGrant submits another call, and reports whether the grant of the simulated ticket covers it. A covered call counts.
func (x *Trial) UseGrant(s approvals.Submission, plan approvals.Plan, at time.Time) bool {
	accepted, err := approvals.Accept(s, plan, x.dir.At(at))
	if err != nil {
		return false
	}
	tr, _, err := x.Ticket.UseGrant(accepted, at)
	if err == nil {
		x.Ticket = tr.Ticket
	}
	return err == nil
}
