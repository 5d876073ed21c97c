package slack_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/slack"
	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// setupSlow has the production ack budget, and triggers that do not expire under load.
func setupSlow(t *testing.T) *fixture {
	t.Helper()
	install := emulator.Config{Clock: emulator.NewClock(time.Unix(1_795_447_000, 0))}
	return setupIn(t, install, func(c *slack.Config) { c.Budget = 0 })
}

// releaseUntil lets hanging Slack calls proceed until done reports true.
func (o *fixture) releaseUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	require.Eventually(t, func() bool {
		o.emu.ReleaseHangs()
		return done()
	}, 20*time.Second, 10*time.Millisecond, what)
}

func TestE2EDialogOpensAfterTheClickIsAcknowledged(t *testing.T) {
	t.Parallel()
	o := setupSlow(t)
	c := o.ask(t, oneApproval)
	o.emu.AddFault(emulator.Fault{Method: "views.open", Kind: emulator.Hang})
	require.Nil(t, o.mustClick(t, bo, c, render.ActionView).OpenedView, "views.open is still running")
	require.Empty(t, o.ephemerals(bo))
	o.releaseUntil(t, "the view is recorded", func() bool { return len(o.events(t, c.ticket)) == 2 })
	require.Len(t, o.emu.OpenViews(bo), 1)
	o.trail(t, c.ticket, approvals.EventViewed)
	require.Empty(t, o.ephemerals(bo))
}

func TestE2EPageTurnsAfterTheClickIsAcknowledged(t *testing.T) {
	t.Parallel()
	o := setupSlow(t)
	c := o.ask(t, long(oneApproval))
	o.mustClick(t, bo, c, render.ActionView)
	o.releaseUntil(t, "the view opens", func() bool { return len(o.emu.OpenViews(bo)) == 1 })
	first := o.emu.OpenViews(bo)[0]
	o.emu.AddFault(emulator.Fault{Method: "views.update", Kind: emulator.Hang})
	require.Equal(t, first.Text, o.turn(t, bo, &first, render.ActionNext).Text, "views.update is still running")
	o.releaseUntil(t, "the page turns", func() bool { return strings.Contains(o.shownTo(t, bo), "Previous page") })
}
