package emulator_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

func TestAPageOfGridUsersExceedsAMegabyte(t *testing.T) {
	t.Parallel()
	b := setup(t, func(c *emulator.Config) { c.Workspace, c.EnterpriseID = emulator.Large(1010, 0), "E0ORG" })
	b.refused("limit_required", "users.list")
	_, _, body := b.do(http.MethodPost, "/api/users.list", "application/x-www-form-urlencoded", "limit=500&token="+token)
	require.Equal(t, 500, strings.Count(body, `"enterprise_user"`))
	require.InDelta(t, 2200, len(body)/500, 100, "bytes per member")
}

func TestShortPagesCanBeEmptyBeforeTheEnd(t *testing.T) {
	t.Parallel()
	b := setup(t, func(c *emulator.Config) { c.Workspace, c.ShortPages = emulator.Large(200, 150), true })
	require.Len(t, b.ok("users.list", "limit", "100")["members"], 90)
	b.refused("invalid_limit", "conversations.list", "limit", "1000")
	first := b.ok("users.conversations", "limit", "100")
	require.Empty(t, first["channels"])
	second := b.ok("users.conversations", "limit", "100", "cursor", at(first, "response_metadata", "next_cursor").(string))
	require.Contains(t, pluck(second["channels"], "id"), channel)
}
