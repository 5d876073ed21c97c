package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// Berlin works from 08:00 to 16:00 UTC, and San Francisco from 17:00 to 01:00.
const twoOffices = `people: [{name: bo, slack: U0BO}, {name: ben, slack: U0BEN}, {name: sue, slack: U0SUE}, {name: sid, slack: U0SID}, {name: eva, slack: U0EVA}]
groups:
  - {name: berlin, members: [bo, ben], hours: {timezone: Europe/Berlin, from: "09:00", to: "17:00"}}
  - {name: sf, members: [sue, sid], hours: {timezone: America/Los_Angeles, from: "09:00", to: "17:00"}}
callers: [{name: bot, key_sha256: 7f3c9a1e5b2d48f6a0c4e8b1d7395f2a6c0e4b8d1f5a9c3e7b2d6f0a4c8e1b53, upstreams: [billing]}]
upstreams: [{name: billing, base_url: "https://billing.example.com"}]
rules:
  - name: it
    match: {}
`

func TestAttendance(t *testing.T) {
	t.Parallel()
	const either, both = "need: [{from: [berlin, sf], approvals: 1}]", "need: [{from: [berlin], approvals: 1}, {from: [sf], approvals: 1}]"
	monday := time.Date(2026, 12, 7, 0, 0, 0, 0, time.UTC)
	berlin, sf, all := []string{"ben", "bo"}, []string{"sid", "sue"}, []string{"ben", "bo", "sid", "sue"}
	for name, c := range map[string]struct {
		stage, expires                       string
		submitted, now                       time.Duration
		approved                             string
		untold, resting, unreminded, arrived []string
		unattended                           bool
	}{
		"Berlin can do it":         {stage: either, submitted: 10, now: 11, untold: sf, resting: sf, unreminded: sf},
		"between the two days":     {stage: either, submitted: 10, now: 16, untold: sf, unreminded: all},
		"their hours begin":        {stage: either, submitted: 10, now: 17, resting: berlin, unreminded: berlin, arrived: sf},
		"submitted at night":       {stage: either, submitted: 3, now: 3, unreminded: all},
		"too few in Berlin":        {stage: "need: [{from: [berlin, sf], approvals: 3}]", submitted: 10, now: 11},
		"an approval counts":       {stage: "need: [{from: [berlin, sf], approvals: 2}]", submitted: 10, now: 11, approved: "bo", untold: sf, resting: sf, unreminded: sf},
		"both are needed":          {stage: both, submitted: 10, now: 11, unreminded: sf},
		"Berlin's set is complete": {stage: both, submitted: 10, now: 11, approved: "bo", unreminded: sf},
		"a person has no hours":    {stage: "need: [{from: [eva, sf], approvals: 1}]", submitted: 3, now: 3, untold: sf, resting: sf, unreminded: sf},
		"no one before the end":    {stage: either, expires: "4h", submitted: 3, now: 3, unreminded: all, unattended: true},
		"one set before the end":   {stage: both, expires: "4h", submitted: 10, now: 10, unreminded: sf, unattended: true},
		"an escalation will help":  {stage: either + ", escalate: [{after: 1h, to: [eva], off_hours: true}]", expires: "4h", submitted: 3, now: 3, unreminded: all},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if c.expires == "" {
				c.expires = "24h"
			}
			config := loadText(t, twoOffices+"    expires_in: "+c.expires+"\n    stages: [{name: one, "+c.stage+"}]\n")
			bot, _ := config.Caller("bot")
			at, dir := monday.Add(c.submitted*time.Hour), config.Directory()
			call := approvals.Call{Upstream: "billing", Method: "POST", Path: "/a"}
			tr, err := approvals.Submit(approvals.Submission{ID: approvals.TicketID([16]byte{1}), Caller: "bot", Call: call}, config.Plan(bot, "", call, at), dir, at)
			require.NoError(t, err)
			if c.approved != "" {
				tr, err = tr.Ticket.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: c.approved, Via: "api"},
					approvals.Decision{Person: c.approved, Verdict: approvals.Approve, Digest: tr.Ticket.Digest}, dir, at)
				require.NoError(t, err)
			}
			got := tr.Ticket.Attendance(dir.At(monday.Add(c.now * time.Hour)))
			require.ElementsMatch(t, c.untold, approvals.Names(got.Untold), "untold")
			require.ElementsMatch(t, c.resting, approvals.Names(got.Resting), "resting")
			require.ElementsMatch(t, c.unreminded, approvals.Names(got.Unreminded), "unreminded")
			require.Len(t, got.Arrived, len(c.arrived))
			for _, person := range c.arrived {
				require.Equal(t, monday.Add(17*time.Hour), got.Arrived[person])
			}
			require.Equal(t, c.unattended, got.Unattended)
		})
	}
}
