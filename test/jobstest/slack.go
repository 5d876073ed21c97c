package jobstest

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db"
	"countersign/db/dbtest"
	"countersign/internal/egress"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
	"countersign/jobs"
	"countersign/jobs/directory"
	"countersign/jobs/notify"
	"countersign/policy"
	"countersign/slack/emulator"
)

// Workspace is the test's Slack emulator, with the people of its configuration.
type Workspace struct {
	*emulator.Server
	tb testing.TB
}

func NewWorkspace(tb testing.TB) Workspace {
	tb.Helper()
	people := []string{"U0ANA", "U0BO", "U0CHEN", "U0DORA", "U0FAY", "U0GIL", "U0HAL"}
	c := emulator.Config{Workspace: emulator.Workspace{Channels: []emulator.Channel{
		{ID: "C0APPROVALS", Name: "approvals", Members: append([]string{"U0BOT"}, people...)},
	}}}
	for _, id := range people {
		name := strings.ToLower(strings.TrimPrefix(id, "U0"))
		c.Workspace.Users = append(c.Workspace.Users, emulator.User{ID: id, Name: name, RealName: name})
	}
	s := emulator.New(c)
	_, err := s.Start(tb.Context(), "127.0.0.1:0")
	require.NoError(tb, err)
	tb.Cleanup(s.Close)
	return Workspace{Server: s, tb: tb}
}

func (s Workspace) Client() *webapi.Client {
	s.tb.Helper()
	http := egress.SlackClient(egress.SlackConfig{AllowLoopback: true, Timeout: 5 * time.Second})
	s.tb.Cleanup(http.CloseIdleConnections)
	c, err := webapi.New(webapi.Config{Token: wire.Secret(Getenv("BOT")), APIURL: s.APIURL(), HTTP: http})
	require.NoError(s.tb, err)
	return c
}

// Messages returns what is in the channel, oldest first.
func Messages(s emulator.Snapshot) []emulator.Message { return s.Channels[0].Messages }

// Await waits until the channel is as wanted, and returns its messages.
func (s Workspace) Await(what string, want func([]emulator.Message) bool) []emulator.Message {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(s.tb.Context(), Patience)
	defer cancel()
	err := s.Wait(ctx, func(now emulator.Snapshot) bool { return want(Messages(now)) })
	require.NoError(s.tb, err, "%s; in the channel: %v", what, Messages(s.Snapshot()))
	return Messages(s.Snapshot())
}

// AwaitTitles waits until the channel has one message with each of these titles.
func (s Workspace) AwaitTitles(titles ...string) []emulator.Message {
	s.tb.Helper()
	return s.Await(strings.Join(titles, ", "), func(all []emulator.Message) bool {
		if len(all) != len(titles) {
			return false
		}
		for i, title := range titles {
			if !strings.Contains(all[i].Text, title) {
				return false
			}
		}
		return true
	})
}

// WithSlack gives a runner its own planner and sender, which stop with the test.
func (w *World) WithSlack(client *webapi.Client, change ...func(*notify.PlannerConfig)) func(*jobs.Config) {
	return func(c *jobs.Config) {
		w.TB.Helper()
		notifier, run, err := InSlack(client, c.Store, w.Config.Load, change...)
		require.NoError(w.TB, err)
		c.Notifier = notifier
		ctx, cancel := context.WithCancel(context.WithoutCancel(w.TB.Context()))
		var running sync.WaitGroup
		running.Go(func() { assert.NoError(w.TB, run(ctx)) })
		w.TB.Cleanup(func() {
			cancel()
			running.Wait()
		})
	}
}

// InSlack returns a planner, and the function that runs its sender.
func InSlack(client *webapi.Client, store *db.Store, config func() *policy.Config, change ...func(*notify.PlannerConfig)) (_ jobs.Notifier, run func(context.Context) error, err error) {
	var sender *notify.Sender
	c := notify.PlannerConfig{
		Store: store, Policy: config, FingerprintKey: []byte("of the tests"), PublicURL: "https://countersign.example.com",
		Wake: func() { sender.Wake() }, Now: WallClock, Logger: Quiet(),
	}
	for _, f := range change {
		f(&c)
	}
	planner, err := notify.NewPlanner(c)
	if err != nil {
		return nil, nil, err
	}
	sender, err = notify.NewSender(notify.SenderConfig{
		Store: store, Client: client, Content: planner, Limits: notify.Limits{Off: true}, Now: WallClock, Logger: Quiet(),
		Lease: 3 * time.Second, Settle: time.Second, Pause: 300 * time.Millisecond,
	})
	return planner, sender.Run, err
}

// Leaves deactivates a user in Slack, which sends an event.
func (s Workspace) Leaves(people *directory.Source, user string) {
	s.tb.Helper()
	require.True(s.tb, s.UpdateUser(user, func(u *emulator.User) { u.Deleted = true }))
	people.UserChanged(s.tb.Context(), user)
}

// Open makes channels of which the bot and ana are members.
func (s Workspace) Open(ids ...string) {
	for _, id := range ids {
		s.PutChannel(emulator.Channel{ID: id, Name: strings.ToLower(strings.TrimPrefix(id, "C0")), Members: []string{"U0BOT", "U0ANA"}})
	}
}

func (s Workspace) Archive(id string) {
	s.UpdateChannel(id, func(c *emulator.Channel) { c.Archived = true })
}

// AwaitIn waits until a channel has one message with each of these texts.
func (s Workspace) AwaitIn(channel string, want ...string) []emulator.Message {
	s.tb.Helper()
	dbtest.Eventually(s.tb, channel+" reads "+strings.Join(want, ", "), func() bool {
		got := s.Messages(channel)
		if len(got) != len(want) {
			return false
		}
		for i := range got {
			if !strings.Contains(got[i].Text, want[i]) {
				return false
			}
		}
		return true
	})
	return s.Messages(channel)
}

// Summaries returns the notification texts of a conversation's messages, oldest first.
func Summaries(all []emulator.Message) []string {
	out := make([]string, 0, len(all))
	for _, m := range all {
		said, _, _ := strings.Cut(m.Summary, ": ")
		said, _, _ = strings.Cut(said, ". Approval needed")
		out = append(out, said)
	}
	return out
}

// Direct returns a user's direct messages.
func (s Workspace) Direct(user string) []emulator.Message { return s.Messages(s.DM(user)) }

// AwaitDirect waits until a user has exactly these direct messages.
func (s Workspace) AwaitDirect(user string, want ...string) []emulator.Message {
	s.tb.Helper()
	dbtest.Eventually(s.tb, user+" reads "+strings.Join(want, ", "), func() bool {
		got := Summaries(s.Direct(user))
		if len(got) != len(want) {
			return false
		}
		for i := range got {
			if !strings.Contains(got[i], want[i]) {
				return false
			}
		}
		return true
	})
	return s.Direct(user)
}

func (s Workspace) OpenLoud() {
	s.PutChannel(emulator.Channel{ID: "C0LOUD", Name: "loud", Members: []string{"U0BOT", "U0ANA"}})
}

// Loud returns what is in the other channel.
func (s Workspace) Loud() []emulator.Message { return s.Messages("C0LOUD") }
