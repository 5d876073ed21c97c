package console

import (
	"log/slog"

	"countersign/approvals"
	"countersign/internal/refusal"
	"countersign/policy"
)

// configForDecision returns the configuration with current PagerDuty data for a decision on the visited ticket. If
// PagerDuty fails, it returns the refusal to record instead.
func (v *visit) configForDecision() (*policy.Config, *approvals.Error, error) {
	t, err := v.ticketOf()
	if err != nil {
		return nil, nil, err
	}
	config, unchecked := v.refreshOnCall(t)
	return config, unchecked, nil
}

// refreshOnCall is configForDecision for a given ticket.
func (v *visit) refreshOnCall(t approvals.Ticket) (*policy.Config, *approvals.Error) {
	if v.c.OnCall == nil || !t.State.Open() || len(v.config.Schedules()) == 0 {
		return v.config, nil
	}
	fresh, err := v.c.OnCall(v.ctx(), t, v.name)
	if err != nil {
		v.c.Logger.WarnContext(v.ctx(), "cannot look up who is on call", slog.String("ticket_id", t.ID), slog.Any("error", err))
		return v.config, &approvals.Error{Code: approvals.CodeUnchecked, Message: refusal.OnCallUnknown}
	}
	return fresh, nil
}
