package audit_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// onceOnly is an approved call that may not be made twice.
func onceOnly(t *testing.T) *story {
	t.Helper()
	sub, plan := submission()
	plan.Idempotent = false
	tr, err := approvals.Submit(sub, plan, directory, at)
	require.NoError(t, err)
	s := &story{now: at}
	s.write(tr)
	s.approve("ana")
	s.approve("bo")
	require.Equal(t, approvals.Approved, s.ticket.State)
	return s
}

// After a restore, a send is recorded late, and possibly under another worker's claim. Neither is a finding.
func TestSendRecordedAfterARestoreVerifies(t *testing.T) {
	t.Parallel()
	lives := map[string]func(*story){
		"given up after its time": func(s *story) {
			tr, err := s.ticket.Doubt(s.ticket.ApprovedAt.Add(time.Minute), s.ticket.ExecuteBy.Add(time.Hour))
			require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err))
			s.write(tr)
		},
		"a response after the deadline": func(s *story) {
			tr, err := s.ticket.FinishUntraced("w2", approvals.Outcome{Kind: approvals.Unknown}, s.ticket.ExecuteBy.Add(time.Second))
			require.NoError(t, err)
			s.write(tr)
		},
		"a response to another worker than the claiming one": func(s *story) {
			tr, err := s.ticket.Claim("w1", directory, s.ticket.Plan, at)
			require.NoError(t, err)
			s.write(tr)
			tr, err = s.ticket.FinishUntraced("w2", approvals.Outcome{Kind: approvals.Unknown}, at)
			require.NoError(t, err)
			s.write(tr)
		},
	}
	for name, live := range lives {
		s := onceOnly(t)
		live(s)
		require.Equal(t, approvals.OutcomeUnknown, s.ticket.State, name)
		require.Empty(t, worldOf(s).verify(t, audit.VerifyConfig{}).Findings, name)
	}
}
