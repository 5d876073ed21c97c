package describe

import (
	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// OnRepeat tells approvers that their approval alone may not send a call that is sent only while a request waits.
func OnRepeat(call approvals.Call) string {
	if repeat.Unrepeatable(call) != "" {
		return "The call must be approved while the command waits, because another run makes a different call."
	}
	return "If the requester has stopped waiting, the call is sent only when they repeat it."
}
