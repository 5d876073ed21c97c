package notify_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs/notify"
	"countersign/policy"
	"countersign/slack/emulator"
	"countersign/test/settle"
)

// newBatchStation is a station whose rule has batch: true.
func newBatchStation(t *testing.T, change ...func(*emulator.Config)) *station {
	t.Helper()
	s := newStation(t, change...)
	var err error
	s.config, err = policy.Parse("station.yaml", []byte(strings.Replace(stationConfig, "{name: ask,", "{name: ask, batch: true,", 1)), stationSecrets)
	require.NoError(t, err)
	s.planner = newPlanner(t, s.store, s.config)
	return s
}

// submitMany submits n tickets, eight at a time.
func (s *station) submitMany(channel string, n int) []string {
	ids := make([]string, n)
	var all sync.WaitGroup
	for worker := range 8 {
		all.Go(func() {
			for i := worker; i < n; i += 8 {
				ids[i] = s.submit(channel).ID
			}
		})
	}
	all.Wait()
	return ids
}

// onlyMessage returns the text of a channel's one top-level message.
func (s *station) onlyMessage(channel string) string {
	s.tb.Helper()
	settle.Wait(s.tb, s.url)
	var texts []string
	for _, m := range s.cardsIn(channel) {
		texts = append(texts, m.Text)
	}
	require.Len(s.tb, texts, 1)
	return texts[0]
}

func TestE2EBatchSharesOneMessage(t *testing.T) {
	t.Parallel()
	s := newBatchStation(t)
	s.send()
	lone := s.submit("#approvals").ID
	require.Contains(t, s.onlyMessage("approvals"), "DELETE billing /customers/42", "a lone call has an ordinary card")

	ids := append(s.submitMany("#approvals", 29), lone)
	require.Contains(t, s.onlyMessage("approvals"), "30 calls from payroll-bot")
	require.NoError(t, s.planner.Notify(t.Context(), approvals.Notify{TicketID: ids[0], Seq: 1}), "a job may run twice")
	for _, id := range ids {
		dbtest.Eventually(s.tb, "the ticket records its message once", func() bool { return s.notified(id) == 1 })
		status, err := s.store.Notified(t.Context(), id, 0)
		require.NoError(t, err)
		require.Equal(t, []int{1, 0}, []int{status.Sent, status.Pending})
	}

	for _, id := range ids {
		s.advance(id, func(x approvals.Ticket, _ time.Time) (approvals.Transition, error) {
			return x.Remind(0, 1, x.CreatedAt.Add(time.Minute))
		})
	}
	settle.Wait(s.tb, s.url)
	notes := slices.DeleteFunc(slices.Clone(s.channel("approvals")), func(m emulator.Message) bool { return m.ThreadTS == "" })
	require.NotEmpty(t, notes)
	require.LessOrEqual(t, len(notes), 2, "the reminders fall in at most two periods")
	require.Contains(t, notes[0].Text, "30 calls")

	s.deny(lone)
	posted := s.calls.count("chat.postMessage")
	dbtest.Eventually(s.tb, "the message outlives its first ticket", func() bool { return strings.Contains(s.cardsIn("approvals")[0].Text, "29 calls") })
	for _, id := range ids[:29] {
		s.deny(id)
	}
	pool := dbtest.PoolOf(t, s.url)
	var outcomes, periods int
	require.NoError(t, pool.QueryRow(t.Context(), `SELECT (SELECT count(*) FROM slack_outbox WHERE kind = 'outcome'),
		(SELECT count(DISTINCT floor(extract(epoch FROM finished_at) / 20)) FROM tickets)`).Scan(&outcomes, &periods))
	require.Equal(t, periods, outcomes, "the requester gets one message for each period")
	_, err := pool.Exec(t.Context(), `UPDATE slack_outbox SET due_at = now() WHERE state = 'queued'`)
	require.NoError(t, err)
	require.Contains(t, s.onlyMessage("approvals"), "Denied: 30")
	require.LessOrEqual(t, s.calls.count("chat.postMessage"), posted+outcomes)
	require.True(t, slices.ContainsFunc(s.space.Snapshot().Channels, func(c emulator.ChannelView) bool {
		return slices.ContainsFunc(c.Messages, func(m emulator.Message) bool { return strings.Contains(m.Text, "Finished: ") })
	}))

	s.submit("#approvals")
	settle.Wait(s.tb, s.url)
	require.Len(t, s.cardsIn("approvals"), 2, "a finished batch takes no more calls")
}

func TestE2EBatchSharesEscalations(t *testing.T) {
	t.Parallel()
	s := newBatchStation(t)
	s.send()
	var ids []string
	for range 5 {
		id := approvals.TicketID(uuid.Must(uuid.NewV7()))
		_, err := s.store.Submit(t.Context(), tickets.SubmitRequest{
			Submission: approvals.Submission{ID: id, Caller: "payroll-bot", Call: approvals.Call{Upstream: "billing", Method: "DELETE", Path: "/customers/42"}},
			Directory:  s.config.Directory(), Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id},
			Plan: approvals.Plan{
				Rule: "ask", Action: approvals.ActionApprove, PolicyDigest: "p", UpstreamDigest: "u", ExpiresIn: time.Hour, ExecuteWithin: time.Hour,
				Stages: []approvals.Stage{{
					Name: "peer", Denials: 1, Channel: "#approvals", Need: []approvals.ApproverSet{{From: []string{"ana"}, Approvals: 1}},
					Escalate: []approvals.Tier{{After: time.Minute, To: []string{"chen"}, Mode: approvals.ModeAdd}},
				}},
			},
		})
		require.NoError(t, err)
		require.NoError(t, s.planner.Notify(t.Context(), approvals.Notify{TicketID: id, Seq: 1}))
		ids = append(ids, id)
	}
	settle.Wait(s.tb, s.url)
	at := wallClock().Add(2 * time.Minute)
	for _, id := range ids {
		s.advance(id, func(x approvals.Ticket, _ time.Time) (approvals.Transition, error) {
			return x.Escalate(0, 1, s.config.Directory(), at)
		})
	}
	settle.Wait(s.tb, s.url)
	messages := s.channel("approvals")
	require.Len(t, messages, 2)
	require.Regexp(t, `No decision after 1 min. 5 calls.*@chen`, messages[1].Text)
}

func TestE2EBatchOf500TakesOnePost(t *testing.T) {
	t.Parallel()
	s := newBatchStation(t, func(c *emulator.Config) { c.Limits.On = true })
	s.submitMany("#approvals", 500)
	s.send(func(c *notify.SenderConfig) { c.Limits = notify.Limits{} })
	require.Contains(t, s.onlyMessage("approvals"), "500 calls")
	require.Equal(t, 1, s.calls.count("chat.postMessage"))
	require.LessOrEqual(t, s.calls.count("chat.update"), 1)
}

func TestE2EBatchSurvivesSlackFailures(t *testing.T) {
	t.Parallel()
	t.Run("the response to its post is lost", func(t *testing.T) {
		t.Parallel()
		s := newBatchStation(t)
		s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.CommitThenDrop})
		ids := s.submitMany("#approvals", 3)
		s.send()
		require.Contains(t, s.onlyMessage("approvals"), "3 calls")
		for _, id := range ids {
			dbtest.Eventually(s.tb, "the ticket records its message once", func() bool { return s.notified(id) == 1 })
		}
	})
	t.Run("its first ticket ends before the post", func(t *testing.T) {
		t.Parallel()
		s := newBatchStation(t)
		first := s.submit("#approvals").ID
		s.submitMany("#approvals", 2)
		s.deny(first)
		s.send()
		dbtest.Eventually(s.tb, "it is posted", func() bool { return len(s.cardsIn("approvals")) == 1 })
		require.Contains(t, s.cardsIn("approvals")[0].Text, "2 calls")
	})
	t.Run("its channel does not exist", func(t *testing.T) {
		t.Parallel()
		s := newBatchStation(t)
		s.submitMany("#missing", 5)
		s.send()
		require.Contains(t, s.onlyMessage("fallback"), "5 calls")
	})
	t.Run("its message cannot be edited", func(t *testing.T) {
		t.Parallel()
		s := newBatchStation(t)
		s.send()
		s.submit("#approvals")
		settle.Wait(s.tb, s.url)
		s.space.AddFault(emulator.Fault{Method: "chat.update", Kind: emulator.ErrorReply, Error: "edit_window_closed"})
		id := s.submit("#approvals").ID
		settle.Wait(s.tb, s.url)
		cards := s.cardsIn("approvals")
		require.Len(t, cards, 2)
		require.Contains(t, cards[1].Text, "2 calls")
		dbtest.Eventually(s.tb, "the ticket records the new message", func() bool { return s.notified(id) == 1 })
	})
}
