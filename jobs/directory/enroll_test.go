package directory_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

func TestGroupIsEnrolledInALargeWorkspace(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ members, pages int }{"OneByOne": {30, 0}, "FromTheUserList": {100, 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			workspace := emulator.Large(600, 0)
			group := emulator.UserGroup{ID: "S0ONCALL", Handle: "oncall"}
			for _, u := range workspace.Users[480 : 480+test.members] {
				group.Members = append(group.Members, u.ID)
			}
			workspace.UserGroups = []emulator.UserGroup{group}
			w := setup(t, func(c *emulator.Config) { c.Workspace, c.EnterpriseID = workspace, "E0ORG" })
			w.config.Store(parse(t, strings.Replace(text("", ""), "S0ONCALL", "S0ONCALL, enroll: true", 1)))
			s := w.source()
			s.Warm(t.Context())
			require.Len(t, s.Policy().Directory().Groups["oncall"], test.members)
			require.Equal(t, test.pages, w.called("users.list"))
		})
	}
}
