package approvals

// Hold is the reason why no upstream call is sent, even an approved one. It is unrelated to a held request.
type Hold string

const (
	// HoldNone means that calls are sent.
	HoldNone Hold = ""
	// HoldHalted means that an operator has used the kill switch.
	HoldHalted Hold = "halted"
	// HoldLog means that the audit log contradicts a published checkpoint. An operator must investigate.
	HoldLog Hold = "log_held"
	// HoldUnseen means that the database was started, promoted or restored, and the log signer has not checked it yet.
	// The check takes seconds.
	HoldUnseen Hold = "log_unseen"
)

// Holds lists every hold except HoldNone.
var Holds = []Hold{HoldHalted, HoldLog, HoldUnseen}

// Why explains the hold to users, without a final period.
func (h Hold) Why() string {
	switch h {
	case HoldNone:
		return ""
	case HoldHalted:
		return "an operator has halted all calls until they are resumed"
	case HoldLog:
		return "the database was restored or has lost data, and an operator must end the restore stop"
	case HoldUnseen:
		return "the database was restarted, and the audit log's signer has not checked it yet; if this lasts more than a minute, an " +
			"operator must start the signer"
	}
	return string(h)
}

// OnHold returns the hold that delays this ticket's approved call. It returns HoldNone if there is no hold or no call
// to send.
func (t Ticket) OnHold(h Hold) Hold {
	if !t.AwaitsSend() {
		return HoldNone
	}
	return h
}
