package directory_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/slack/webapi"
	"countersign/jobs/directory"
	"countersign/slack/emulator"
)

// manyChannels puts n channels, with these members, before the others.
func manyChannels(n int, members ...string) func(*emulator.Config) {
	return func(c *emulator.Config) {
		var channels []emulator.Channel
		for i := range n {
			channels = append(channels, emulator.Channel{ID: fmt.Sprintf("C%d", i), Name: fmt.Sprintf("c%d", i), Members: members})
		}
		c.Workspace.Channels = append(channels, c.Workspace.Channels...)
	}
}

func requireChannel(t *testing.T, s *directory.Source, name, id string) {
	t.Helper()
	got, err := s.Channel(t.Context(), name)
	require.NoError(t, err)
	require.Equal(t, id, got.ID)
}

func TestE2EChannelNameResolvesInALargeWorkspace(t *testing.T) {
	t.Parallel()
	w := setup(t, manyChannels(25_000), func(c *emulator.Config) { c.Limits.On = true })
	s := w.source()
	requireChannel(t, s, "#approvals", "C0APPR")
	_, err := s.Channel(t.Context(), "#c7")
	require.ErrorIs(t, err, directory.ErrNoChannel, "the app is not in it")
	require.Zero(t, w.called("conversations.list"))
}

func TestChannelScanHonoursRetryAfterAndResumes(t *testing.T) {
	t.Parallel()
	w := setup(t, manyChannels(2500, "U0BOT"), func(c *emulator.Config) {
		c.Clock = emulator.NewClock(time.Unix(1_795_447_000, 0))
		c.Limits = emulator.Limits{On: true, Methods: map[string]float64{"users.conversations": 2}}
	})
	s := w.source()
	for range 2 {
		_, err := s.Channel(t.Context(), "#approvals")
		var failure *webapi.Error
		require.ErrorAs(t, err, &failure)
		require.Equal(t, webapi.RateLimited, failure.Class)
		require.Equal(t, 3, w.called("users.conversations"), "two pages and one 429")
	}
	w.emu.Advance(time.Minute)
	w.clock.ahead.Add(int64(time.Minute))
	requireChannel(t, s, "#approvals", "C0APPR")
	require.Equal(t, 4, w.called("users.conversations"), "only the last page is read")
}

func TestChannelNamesWithAnOrgWideInstall(t *testing.T) {
	t.Parallel()
	w := setup(t, func(c *emulator.Config) {
		c.EnterpriseID, c.OrgInstall = "E0GRID", true
		c.Workspace.Channels = append(c.Workspace.Channels,
			emulator.Channel{ID: "C1OPS", Name: "ops", TeamID: "T0SECOND", Members: []string{"U0BOT"}},
			emulator.Channel{ID: "C1OUT", Name: "out", TeamID: "T0SECOND", Members: []string{"U0BOT"}})
	})
	w.config.Store(parse(t, strings.Replace(text("", ""), "[T0EMULATOR]", "[T0NOTADDED, T0EMULATOR, T0SECOND]", 1)))
	s := w.source()
	requireChannel(t, s, "#approvals", "C0APPR")
	requireChannel(t, s, "#ops", "C1OPS")
	_, err := s.Channel(t.Context(), "#out")
	require.ErrorIs(t, err, directory.ErrNoChannel, "two workspaces have this name")
}

func TestChannelNameResolvesWithoutMembershipGivenChatWritePublic(t *testing.T) {
	t.Parallel()
	w := setup(t, manyChannels(3), func(c *emulator.Config) { c.Scopes = append(c.Scopes, "chat:write.public") })
	requireChannel(t, w.source(), "#c1", "C1")
}
