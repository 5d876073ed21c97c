package actions

import (
	"countersign/approvals"
	"countersign/db"
	"countersign/policy"
)

// CheckRedelivery returns a conflict if a worker would not send a callback to an endpoint, however often it is asked to.
func CheckRedelivery(config *policy.Config, e db.Endpoint) error {
	caller, _ := config.Caller(e.Caller)
	switch settings, listed := caller.Endpoint(e.Origin); {
	case !listed:
		return &approvals.Error{Code: approvals.CodeConflict, Message: "this endpoint was removed from the configuration, so it gets no callbacks"}
	case e.Verification != db.Verified && !settings.Waived:
		return &approvals.Error{Code: approvals.CodeConflict, Message: "this endpoint is not verified, so it gets no callbacks; verify it first"}
	}
	return nil
}
