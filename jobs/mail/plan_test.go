package mail_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/jobs/mail"
	"countersign/policy"
)

func TestPlan(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	config := &policy.Config{SMTP: policy.SMTP{Host: "smtp.example.com"}}
	event := func(typ approvals.EventType) approvals.Event { return approvals.Event{Type: typ, At: now} }
	mailed := func(ticket approvals.Ticket, typ approvals.EventType, later ...approvals.Event) bool {
		_, wanted := mail.Plan(config, ticket, event(typ), later, now)
		return wanted
	}
	ticket := approvals.Ticket{State: approvals.Pending, Plan: approvals.Plan{Stages: []approvals.Stage{{}}}}
	require.True(t, mailed(ticket, approvals.EventCreated, event(approvals.EventReminded)))
	require.False(t, mailed(ticket, approvals.EventReminded, event(approvals.EventReminded)), "only the latest reminder is sent")
	require.False(t, mailed(ticket, approvals.EventEscalated, event(approvals.EventStageCompleted)), "its stage is over")

	ticket.Plan.Preview = &approvals.PreviewRequest{}
	require.False(t, mailed(ticket, approvals.EventCreated), "the first notice waits for the preview")
	ticket.PreviewDigest = "read"
	require.False(t, mailed(ticket, approvals.EventCreated, event(approvals.EventPreviewed)), "the request is mailed once")
	require.True(t, mailed(ticket, approvals.EventPreviewed))

	ticket.State = approvals.Approved
	require.False(t, mailed(ticket, approvals.EventPreviewed))
}

func TestBatchDue(t *testing.T) {
	t.Parallel()
	oldest := time.Date(2026, 11, 23, 11, 59, 55, 0, time.UTC)
	ticket := approvals.Ticket{Plan: approvals.Plan{Stages: []approvals.Stage{{RemindEvery: time.Hour}}}}
	for _, c := range []struct {
		typ                approvals.EventType
		at, fallback, want string
	}{
		{approvals.EventCreated, "0s", "0s", "17s"},
		{approvals.EventCreated, "15s", "0s", "17s"},
		{approvals.EventCreated, "16s", "0s", "5m17s"},
		{approvals.EventCreated, "5m", "0s", "5m17s"},
		{approvals.EventCreated, "3s", "10m", "10m17s"},
		{approvals.EventReminded, "1h1s", "0s", "1h0m17s"},
		{approvals.EventReminded, "1h20m", "0s", "2h0m17s"},
		{approvals.EventStageCompleted, "40m1s", "0s", "40m17s"},
	} {
		at, _ := time.ParseDuration(c.at)
		fallback, _ := time.ParseDuration(c.fallback)
		e := approvals.Event{Type: c.typ, At: oldest.Add(at)}
		require.Equal(t, c.want, mail.BatchDue(ticket, e, mail.Route{Due: e.At.Add(fallback)}, oldest).Sub(oldest).String(), c)
	}
}
