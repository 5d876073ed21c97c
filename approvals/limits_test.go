package approvals_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestInputsAreAcceptedUpToTheirLimits(t *testing.T) {
	t.Parallel()
	type s = approvals.Submission
	type try = func(string) (approvals.Transition, error)
	plan := planOf(stage("peer", set(1, "team")))
	submits := func(edit func(*s, string)) try {
		return func(text string) (approvals.Transition, error) {
			sub := submission()
			edit(&sub, text)
			return approvals.Submit(sub, plan, office(), start)
		}
	}
	ask := func(text string) (approvals.Transition, error) {
		return submit(t, plan, office()).Ask(person("ana"), approvals.Question{Person: "ana", Text: text}, office(), start)
	}
	asked, over := must(t)(ask("why?")), succeeded(t)
	over.Call.Key = ticketKey
	for name, c := range map[string]struct {
		most int
		try  try
	}{
		"caller":         {320, submits(func(s *s, v string) { s.Caller = v })},
		"ref":            {600, submits(func(s *s, v string) { s.Ref = v })},
		"justification":  {4096, submits(func(s *s, v string) { s.Justification = v })},
		"method":         {32, submits(func(s *s, v string) { s.Call.Method = v })},
		"path":           {8192, submits(func(s *s, v string) { s.Call.Path = v })},
		"query":          {16384, submits(func(s *s, v string) { s.Call.Query = v })},
		"headers":        {100, submits(func(s *s, v string) { s.Call.Headers = make([]approvals.Header, len(v)) })},
		"header name":    {256, submits(func(s *s, v string) { s.Call.Headers[0].Name = v })},
		"header value":   {8192, submits(func(s *s, v string) { s.Call.Headers[0].Value = v })},
		"body":           {16 << 20, submits(func(s *s, v string) { s.Call.Body = []byte(v) })},
		"callback":       {2048, submits(func(s *s, v string) { s.Callback.URL = v })},
		"metadata key":   {64, submits(func(s *s, v string) { s.Metadata[v] = "" })},
		"metadata value": {512, submits(func(s *s, v string) { s.Metadata["case"] = v })},
		"metadata": {32, submits(func(s *s, v string) {
			clear(s.Metadata)
			for i := range v {
				s.Metadata[strconv.Itoa(i)] = ""
			}
		})},
		"question": {1500, ask},
		"answer":   {4096, func(v string) (approvals.Transition, error) { return asked.Answer(client(), v, start) }},
		"reason":   {1000, func(v string) (approvals.Transition, error) { return over.Shred(client(), v, start) }},
		"redeliveries": {100, func(v string) (approvals.Transition, error) {
			return over.RequestRedelivery(client(), 1, len(v), start)
		}},
	} {
		text := strings.Repeat("a", c.most+1)
		_, err := c.try(text[1:])
		require.NoError(t, err, name)
		_, err = c.try(text)
		require.Error(t, err, name)
	}
}

func TestTheSetsOfATierAreCheckedAsThoseOfItsStage(t *testing.T) {
	t.Parallel()
	for n, good := range map[int]bool{0: false, 1: true, 1000: true, 1001: false} {
		s := stage("peer", set(1, "team"))
		s.Escalate = []approvals.Tier{{After: time.Hour, Mode: approvals.ModeReplace, Need: []approvals.ApproverSet{set(n, "team")}}}
		require.Equal(t, good, planOf(s).Check(office()) == nil, n)
	}
}

func TestUnsatisfiablePlanReportsItsSmallestShortage(t *testing.T) {
	t.Parallel()
	s := stage("peer", set(3, "fay"))
	for _, need := range []approvals.ApproverSet{set(5, "team"), set(2, "fay"), set(9, "team")} {
		s.Escalate = append(s.Escalate, approvals.Tier{After: time.Hour, Mode: approvals.ModeReplace, Need: []approvals.ApproverSet{need}})
	}
	require.ErrorContains(t, planOf(s).Check(office()), "it needs 5 distinct approvals and the eligible approvers can give 4")
}

func TestTierIsDueByWorkingHoursOrWallClock(t *testing.T) {
	t.Parallel()
	const h = time.Hour
	work := []approvals.Interval{{From: after(h), To: after(2 * h)}, {From: after(5 * h), To: after(6 * h)}}
	for name, c := range map[string]struct {
		hours       []approvals.Interval
		off         bool
		after, want time.Duration
	}{
		"at the end of a span":       {work, false, h, 2 * h},
		"at the end of the only one": {work[:1], false, h, 2 * h},
		"in the next":                {work, false, h + time.Second, 5*h + time.Second},
		"never":                      {work, false, 3 * h, 24 * h},
		"off hours too":              {work, true, 3 * h, 3 * h},
	} {
		plan := reminding(0, approvals.Tier{After: c.after, To: []string{"fay"}, Mode: approvals.ModeAdd, OffHours: c.off})
		plan.Stages[0].Hours = c.hours
		require.Equal(t, after(c.want), submit(t, plan, office()).WakeAt, name)
	}
}

func TestReminderBackoffWithoutAMaximum(t *testing.T) {
	t.Parallel()
	plan := reminding(time.Hour)
	plan.Stages[0].RemindBackoff = 3
	require.Equal(t, after(4*time.Hour), must(t)(submit(t, plan, office()).Remind(0, 1, after(time.Hour))).WakeAt)
}
