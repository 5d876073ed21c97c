package notify_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/jobs/notify"
	"countersign/slack/emulator"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// operatorLog keeps the lines that an operator must see.
type operatorLog struct {
	slog.Handler
	mu    *sync.Mutex
	lines *[]string
}

func newOperatorLog() operatorLog {
	return operatorLog{slog.DiscardHandler, &sync.Mutex{}, &[]string{}}
}

func (o operatorLog) Enabled(context.Context, slog.Level) bool { return true }

func (o operatorLog) WithAttrs([]slog.Attr) slog.Handler { return o }

func (o operatorLog) WithGroup(string) slog.Handler { return o }

func (o operatorLog) Handle(_ context.Context, r slog.Record) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if r.Level >= slog.LevelError {
		*o.lines = append(*o.lines, r.Message)
	}
	return nil
}

func (o operatorLog) alarms() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return append([]string{}, *o.lines...)
}

func TestE2ERejectedCardGoesToTheFallbackChannel(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, func(s *jobstest.Shape) { s.Slack = `, fallback_channel: "#last"` }), jobstest.NewWorkspace(t)
	space.Open("C0SECOND", "C0LAST")
	space.Archive("C0APPROVALS")
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.Stages[0].Fallback = "#second" }}).ID
	card := space.AwaitIn("C0SECOND", "Approval needed")[0]
	require.NotEmpty(t, card.Buttons)
	settle.Wait(w.TB, w.URL)
	require.Empty(t, space.Messages("C0LAST"), "one place is enough")
	w.Ask(id, "bo", "Which customer?")
	space.AwaitIn("C0SECOND", "Question open", "asked @dora") // the stage lives there now
	w.Answer(id, "Number 42")
	space.AwaitIn("C0SECOND", "Approval needed", "asked @dora", "has an answer")
	w.Decide(id, "ana", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	space.AwaitIn("C0SECOND", "Succeeded", "asked @dora", "has an answer")
	w.RequireWhole(id)
}

func TestE2ECardWithoutAChannelGoesToTheApprovers(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, func(s *jobstest.Shape) { s.Slack = `, fallback_channel: "#last"` }), jobstest.NewWorkspace(t)
	space.Open("C0LAST")
	space.Archive("C0APPROVALS")
	space.Archive("C0LAST")
	alarms := newOperatorLog()
	w.Run(w.WithSlack(space.Client(), logging(alarms)))
	id := w.Submit(jobstest.Call{}).ID
	for _, user := range []string{"U0ANA", "U0BO", "U0CHEN"} {
		space.AwaitDirect(user, "Approval needed")
	}
	settle.Wait(w.TB, w.URL)
	require.Empty(t, alarms.alarms(), "somebody is asked")
	w.Decide(id, "chen", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	space.AwaitDirect("U0BO", "Succeeded")
	w.RequireWhole(id)
}

func TestE2EUndeliverableCardIsLoggedOnce(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.ErrorReply, Error: "restricted_action", Times: 50})
	alarms := newOperatorLog()
	w.Run(w.WithSlack(space.Client(), logging(alarms)))
	id := w.Submit(jobstest.Call{}).ID
	dbtest.Eventually(t, "the alarm", func() bool { return len(alarms.alarms()) > 0 })
	settle.Wait(w.TB, w.URL)
	require.Equal(t, []string{"no approver can be reached in Slack; check the stage's channel and the approvers' Slack ids"}, alarms.alarms())
	notified, err := w.Store.Notified(t.Context(), id, 0)
	require.NoError(t, err)
	require.Equal(t, []any{0, 0, 4, "restricted_action"}, []any{notified.Sent, notified.Pending, notified.Dead, notified.Reason})
	w.Decide(id, "ana", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
}

func TestAChannelSharedWithOthersIsNotPostedTo(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, func(s *jobstest.Shape) { s.Slack = `, fallback_channel: "#last"` }), jobstest.NewWorkspace(t)
	space.Open("C0LAST")
	w.Run(w.WithSlack(space.Client(), func(c *notify.PlannerConfig) {
		c.Channels = func(_ context.Context, name string) (bool, error) {
			return name == "#approvals" || name == "C0APPROVALS", nil
		}
	}))
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitIn("C0LAST", "Approval needed")
	settle.Wait(w.TB, w.URL)
	require.Empty(t, jobstest.Messages(space.Snapshot()))
	require.Equal(t, 1, w.Number(`SELECT count(*) FROM slack_outbox WHERE ticket_id = $1 AND state = 'dead' AND reason = 'externally_shared'`, id))
}

func TestE2ECardIsHiddenWhenItsChannelBecomesShared(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	var shared atomic.Bool
	w.Run(w.WithSlack(space.Client(), func(c *notify.PlannerConfig) {
		c.Channels = func(context.Context, string) (bool, error) { return shared.Load(), nil }
	}))
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	settle.Wait(w.TB, w.URL)
	shared.Store(true)
	w.Decide(id, "bo", approvals.Deny)
	space.AwaitIn("C0APPROVALS", "This request is hidden here")
	settle.Wait(w.TB, w.URL)
	require.NotContains(t, space.Messages("C0APPROVALS")[0].Text, "/customers")
	require.Empty(t, space.Messages("C0APPROVALS")[0].Buttons)
}

// One failed direct message among several is no reason to show the request to more people.
func TestOneFailedDirectMessageCausesNoFallback(t *testing.T) {
	t.Parallel()
	w := jobstest.Setup(t, func(s *jobstest.Shape) {
		s.Slack, s.Stage = `, fallback_channel: "#last"`, `, notify: {channel: "#approvals", direct: true}`
	})
	space := jobstest.NewWorkspace(t)
	space.Open("C0LAST")
	space.UpdateUser("U0CHEN", func(u *emulator.User) { u.Deleted = true })
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	dbtest.Eventually(t, "one message has died", func() bool {
		return w.Number(`SELECT count(*) FROM slack_outbox WHERE ticket_id = $1 AND state = 'dead'`, id) == 1
	})
	settle.Wait(w.TB, w.URL)
	require.Empty(t, space.Messages("C0LAST"))
}

func TestE2EPostWaitsForTheChannelLookup(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	asked := make(chan struct{}, 100)
	known := make(chan struct{})
	w.Run(w.WithSlack(space.Client(), func(c *notify.PlannerConfig) {
		c.Channels = func(context.Context, string) (bool, error) {
			asked <- struct{}{}
			select {
			case <-known:
				return false, nil
			default:
				return false, errors.New("slack was not asked")
			}
		}
	}))
	w.Submit(jobstest.Call{})
	jobstest.Receive(t, "the first look", asked)
	jobstest.Receive(t, "the second look", asked)
	require.Empty(t, jobstest.Messages(space.Snapshot()))
	close(known)
	space.AwaitTitles("Approval needed")
}

func TestE2EOpenTicketsAreShownElsewhereWhenTheirChannelIsGone(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, func(s *jobstest.Shape) { s.Slack = `, fallback_channel: "#last"` }), jobstest.NewWorkspace(t)
	space.Open("C0LAST")
	var planner *notify.Planner
	w.Run(w.WithSlack(space.Client()), func(c *jobs.Config) { planner, _ = c.Notifier.(*notify.Planner) })
	open, over := w.Submit(jobstest.Call{}).ID, w.Submit(jobstest.Call{Quiet: true}).ID
	space.AwaitTitles("Approval needed", "Approval needed")
	w.Decide(over, "bo", approvals.Deny)
	settle.Wait(w.TB, w.URL)
	space.Archive("C0APPROVALS")
	for range 2 { // Slack says everything at least once
		require.NoError(t, planner.ChannelGone(t.Context(), "C0APPROVALS", "is_archived"))
	}
	space.AwaitIn("C0LAST", "Approval needed")
	w.Decide(open, "ana", approvals.Approve)
	w.AwaitTold(open, approvals.Succeeded, approvals.CallbackDelivered)
	space.AwaitIn("C0LAST", "Succeeded")
	settle.Wait(w.TB, w.URL)
	require.Len(t, space.Messages("C0LAST"), 1)
}

func TestCardsFollowAChannelThatGetsAnotherID(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	var planner *notify.Planner
	w.Run(w.WithSlack(space.Client()), func(c *jobs.Config) { planner, _ = c.Notifier.(*notify.Planner) })
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	require.NoError(t, planner.ChannelRenamed(t.Context(), "C0APPROVALS", "C0MOVED"))
	cards, err := dbtest.Cards(t.Context(), w.Store, id)
	require.NoError(t, err)
	require.Equal(t, "C0MOVED", cards[0].PostedTo)
}

func TestE2EFailedBreakGlassAnnouncementFallsBackAndIsLogged(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, withGlass, func(s *jobstest.Shape) { s.Slack = `, fallback_channel: "#last"` }), jobstest.NewWorkspace(t) // no channel "loud"
	space.Open("C0LAST")
	alarms := newOperatorLog()
	w.Run(w.WithSlack(space.Client(), logging(alarms)))
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	w.BreakGlass(id, "Production is down")
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	space.AwaitIn("C0LAST", "Glass broken")
	space.AwaitTitles("Succeeded (glass broken)", "@chen approved this call alone")
	require.Equal(t, []string{"cannot announce a break-glass approval in its channel"}, alarms.alarms())
}

// logging sets a planner's log handler.
func logging(h slog.Handler) func(*notify.PlannerConfig) {
	return func(c *notify.PlannerConfig) { c.Logger = slog.New(h) }
}
